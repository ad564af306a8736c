# From your labeled images to your unlabeled ones, in your own classes.
#
# Written by crossfade init, small enough for a first table in a quarter of an hour on two CPU cores. Lines marked
# "for real" say what to change after it. docs/params.md in crossfade's repository explains the keys.

seeds: [0]             # for real: [0, 1, 2], which shows how much a result varies

pairs:
  own: {source: source, target: target, label_space: own, size: $size$scored}   # height, width

data_sets:             # paths.yaml says where they are
  source: {kind: folder, frames: 300$source}   # for real: without `frames`
  target: {kind: folder, frames: $frames$target}   # for real: without `frames`

optical_flow:
  source: {estimator: none}            # these recipes read single frames of the source
  target: {estimator: dis, preset: fast, spans: [1]}

networks:
  lite0: $network

teachers:              # teachers write pseudo-labels for the target before a recipe is trained
  dinov2:
    kind: foundation   # a frozen encoder, and a head that is trained on the source and adapts to the target
    encoder: dinov2-base   # on a GPU, with the values "for real" below: dinov2-large
    optional: true     # if it cannot be downloaded, fall back to dinov2-small, then to the source model
    source_frames: 12  # for real: 400
    towns: 12          # synthetic street scenes, used if your classes occur in them; for real: 400
    frames: 32         # number of target frames to pseudo-label, chosen for diversity; for real: 300
    refine: {edges: 5, spatial_prior: 0.0}

pretraining:           # trains the source model on the augmented source; the report lists it as source_only
  method: {name: supervised, domain: source$method}
  training:
    steps: $steps   # for real: 3000
    batch: 8
    crop: $crop   # the size of the random training crops; evaluation uses whole frames
    optimizer: {name: adamw, lr: $lr, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation:            # default training settings, which each recipe below may override
  steps: 150           # for real: 1000
  batch: 4
  crop: $crop
  optimizer: {name: adamw, lr: 6.0e-4, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

recipes:
  source_only:         # the source model, without adaptation
    network: lite0
    method: {name: supervised, domain: source}
    training: {steps: 0}
  dinov2_stcl:         # STCL on the teacher's pseudo-labels; mixing in source patches prevents forgetting
    network: lite0
    steady: true       # at inference, blend each prediction with the previous one, warped by optical flow
    method:
      name: stcl
      teacher: {kind: pseudo_labels, name: dinov2, class_balance: 0.25, deploy: student}
      labels: {weighting: none}
      self_training: 1.0   # every step trains on unmixed target frames,
      alternate: true      # and on one of the two mixed domains in turn,
      source_weight: 0.0   # but there is no loss on unmixed source frames
      dice_weight: 1.0
      class_balance: 0.25
      mixing: {long_tail: 0}
      feature_blend: {level: "off"}
      alignment: {spans: [1]}
      color_transfer_probability: 0.0
      augment: by_domain   # strong color augmentation for the source, mild for the target
      source_geometric: {scale: [1.0, 1.0]}
      source_photometric: {brightness: 0.6, contrast: 0.5, saturation: 0.6, gamma: 0.6, noise: 0.02}
      mix_photometric: {brightness: 0.2, contrast: 0.2, saturation: 0.2, hue: 0.02, gamma: 0.1, grayscale: 0.0, blur: 0.0, noise: 0.0}
      batch_norm: {statistics: source, student: fixed}
      guards: {start_share: $start_share}   # the final weights are interpolated with the source model's
    training:
      steps: 300       # for real: 3000
      batch: 2
      balanced_crop: true
      optimizer: {lr: $student_lr, head_multiplier: 3.0, clip_norm: 1.0}
  adabn_half:          # AdaBN that blends source and target BatchNorm statistics equally
    network: lite0
    method: {name: adabn, batch_norm: {statistics: blend}}
  self_training:       # online self-training on the pseudo-labels of an EMA teacher
    network: lite0
    method: {name: self_training, teacher: {decay: 0.97}}
$oracle
continued: []          # recipes that start from the model of another recipe

label_spaces:          # `crossfade labels own` shows them
  own:
    classes:           # id: in label images; also: names that other data sets have for a class
$classes
    ignored: $ignored
