# From the built-in rendered source to CamVid.
# crossfade use street_camvid camvid=PATH/TO/SegNet/CamVid

seeds: [0]

pairs:
  street_camvid: {source: street_varied, target: camvid, label_space: camvid11, size: [480, 640]}

data_sets:
  street_varied:       # two frames of every street, ten meters apart, so that no two are alike
    kind: street
    look: varied
    size: [384, 512]   # height, width
    rate: 0.7          # frames per second
    seed: 1
    splits: {train: {videos: 120, frames: 2}}
    spans: []          # no optical flow: the frames are too far apart
  camvid: {kind: camvid}

optical_flow:                # the optical flow estimator for each data set
  street_varied: {estimator: dis, spans: [1], max_gap: 0.25}   # estimates nothing: no two frames are within max_gap
  camvid: {estimator: dis, preset: medium, spans: [1], max_gap: 0.25}

networks:
  street: {start: street-lite0}   # the small model that comes with crossfade; `crossfade models` lists others

teachers:              # teachers write pseudo-labels for the target before a recipe is trained
  dinov2:
    preset: dinov2     # a head on a frozen DINOv2, which is trained on the source and adapts to the target
    street_head: true  # it starts from the head that has learned rendered streets, like the source
    frames: 100        # number of target frames to pseudo-label
  street_dinov2:       # a trained model that stays as it is, ensembled with the source model by `start_weight`
    kind: model
    folder: street-dinov2-base
    frames: 100
    refine: {edges: 5, start_weight: 0.25, surfaces_only: true}
    propagate: 0

pretraining:           # none: the model is trained already, and its 19 classes are merged into CamVid's
  method: {name: supervised, domain: source}
  training: {steps: 0}

adaptation:            # default training settings, which each recipe below may override
  steps: 600
  batch: 2
  crop: [256, 320]     # the size of the random training crops; evaluation uses whole frames
  balanced_crop: true  # class-balanced crops: as many around a sign as around the road
  optimizer: {name: adamw, lr: 1.0e-3, head_multiplier: 3.0, frozen_stride: 8, weight_decay: 0.01, warmup: 20, clip_norm: 1.0}

recipes:
  source_only:         # the source model, without adaptation
    network: street
    method: {name: supervised, domain: source}
    training: {steps: 0}
  dinov2_stcl:         # STCL on the teacher's pseudo-labels; mixing in source patches prevents forgetting
    preset: dinov2_stcl   # its settings are in crossfade/pipeline/config/presets.yaml; keys written here override them
    network: street
    training: {steps: 600}
  adabn_half:          # AdaBN that blends source and target BatchNorm statistics equally
    network: street
    method: {name: adabn, batch_norm: {statistics: blend}}
  self_training:       # distillation: the source model is fine-tuned on pseudo-labels that are written once
    network: street
    method: &self_training
      name: self_training
      teacher: {kind: pseudo_labels, name: street_dinov2, class_balance: 0.25, deploy: student}   # EMA weights lag behind in a training this short
      dice_weight: 1.0
      mix_photometric: {brightness: 0.2, contrast: 0.2, saturation: 0.2, hue: 0.02, gamma: 0.1, grayscale: 0.0, blur: 0.0, noise: 0.0}
      weighting: none
      classes: 0           # no source classes are pasted onto target frames (ClassMix),
      source_weight: 0.0   # and there is no source loss: these pseudo-labels work better alone
      batch_norm: {statistics: source, student: fixed}
  oracle:
    network: street
    method: {name: supervised, domain: target, class_balance: 0.25, dice_weight: 1.0, batch_norm: {statistics: source, student: fixed}}

continued:             # recipes that start from the model of another recipe
  second_round: {start: self_training, network: street, method: *self_training}   # trains on, with the same pseudo-labels
