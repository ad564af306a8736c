# STCL against ClassMix, from rendered clips to CamVid's consecutive frames, on the same pseudo-labels.
# crossfade use camvid_stcl camvid=PATH/TO/SegNet/CamVid

seeds: [0, 1, 2]

pairs:
  camvid_stcl: {source: town_clips, target: camvid, label_space: camvid11, size: [384, 512]}

data_sets:
  town_clips:
    kind: street
    look: varied
    size: [384, 512]   # height, width
    rate: 15.0         # frames per second, as in CamVid's clip
    seed: 1
    splits: {train: {videos: 48, frames: 2}}
    spans: [1]
  camvid:
    kind: camvid
    parts:             # [sequence, first frame, last frame]
      train: [["0016E5", 7959, 8007]]    # 25 consecutive frames
      val: [["0016E5", 8009, 8059]]      # the next 26
      drive: [["0016E5", 0, 5340]]       # other streets of that drive, one frame a second
      dusk: [[0001TP, 0, 8520]]

optical_flow:
  town_clips: {estimator: exact, spans: [1]}   # ground truth from the renderer
  camvid: {estimator: dis, preset: medium, spans: [1, 2], max_gap: 0.25}

networks:
  street: {start: street-lite0}

teachers:
  dinov2: {preset: dinov2, street_head: true, frames: 25}

pretraining:           # none: the model is trained already, and its 19 classes are merged into CamVid's
  method: {name: supervised, domain: source}
  training: {steps: 0}

adaptation:
  steps: 1200
  batch: 2
  crop: [192, 256]
  balanced_crop: true
  optimizer: {name: adamw, lr: 4.0e-4, head_multiplier: 3.0, frozen_stride: 8, weight_decay: 0.01, warmup: 20, clip_norm: 1.0}

recipes:
  source_only:
    network: street
    method: {name: supervised, domain: source}
    training: {steps: 0}
  no_mixing:           # a loss on the source and one on the target; all else is as in `dinov2_stcl`
    network: street
    method: &self_training
      name: self_training
      classes: 0
      teacher: {kind: pseudo_labels, name: dinov2, class_balance: 0.25, deploy: student}
      weighting: none
      dice_weight: 1.0
      class_balance: 0.25
      source_geometric: {scale: [1.0, 1.0]}
      source_photometric: {brightness: 0.6, contrast: 0.5, saturation: 0.6, gamma: 0.6, noise: 0.02}
      mix_photometric: {brightness: 0.2, contrast: 0.2, saturation: 0.2, hue: 0.02, gamma: 0.1, grayscale: 0.0, blur: 0.0, noise: 0.0}
      batch_norm: {statistics: source, student: fixed}
      guards: {start_share: 0.5}
  class_mix:           # half of a source frame's classes are pasted onto the target frame, as in DACS
    network: street
    method: {<<: *self_training, classes: half}
  reduced_stcl: {preset: dinov2_stcl, network: street, steady: false, training: {steps: 1200}}
  without_alignment:   # two of the paper's ablations, on the reduced STCL
    {preset: dinov2_stcl, network: street, steady: false, method: {alignment: {kind: "off"}}, training: {steps: 1200}}
  source_patches_only:
    {preset: dinov2_stcl, network: street, steady: false, method: {mixing: {directions: [S->S, S->T]}}, training: {steps: 1200}}
  etc:                 # the reduced STCL with ETC's temporal loss on the target, at its published weight
    {preset: dinov2_stcl, network: street, steady: false, method: {temporal_weight: 0.1}, training: {steps: 1200}}
  etc_strong:
    {preset: dinov2_stcl, network: street, steady: false, method: {temporal_weight: 1.0}, training: {steps: 1200}}
  whole_stcl:          # clips, a source loss, both mixed domains in every step, rare classes, blended features, two spans
    preset: dinov2_stcl
    network: street
    temporal: fusion
    steady: false
    method:
      alternate: false
      source_weight: 1.0
      mixing: {long_tail: 2}
      feature_blend: {level: shallow}
      alignment: {spans: [1, 2]}
      color_transfer_probability: 0.5
    training: {steps: 1200}

continued: {}
