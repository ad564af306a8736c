# Ten recipes with three seeds each: the params.yaml of docs/clusters.md, for the data of render_belt.py.
#
# The frames are small and the trainings short, so that two CPU cores can finish all of them.

seeds: [0, 1, 2]

pairs:
  belt: {source: source, target: target, label_space: fruit, size: [192, 256]}

data_sets:             # crossfade init writes their locations to paths.yaml
  source: {kind: folder}
  target: {kind: folder}

optical_flow:
  source: {estimator: none}
  target: {estimator: dis, preset: fast, spans: [1]}

networks:
  lite0: {kind: deeplab, encoder: tf_efficientnet_lite0, pretrained: true, output_stride: 32, skips: [16, 8, 4], channels: 96}
  dinov2_small:        # a head on a frozen DINOv2, and a branch on the pixels
    preset: dinov2_detail
    pretraining: {training: &short {steps: 150, crop: [128, 128]}}

teachers:
  dinov2: {preset: dinov2_names, towns: 0, size: [288, 384], frames: 12, source_frames: 12}

pretraining:
  method: {name: supervised, domain: source}
  training:
    steps: 200
    batch: 8
    crop: [96, 128]
    optimizer: &adamw {name: adamw, lr: 1.0e-3, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation:
  steps: 150
  batch: 4
  crop: [96, 128]
  optimizer: {<<: *adamw, lr: 6.0e-4}

recipes:
  source_only: {network: lite0, method: {name: supervised, domain: source}, training: {steps: 0}}
  source_longer: {network: lite0, method: {name: supervised, domain: source}}   # a control: more steps, and no footage
  adabn: {network: lite0, method: {name: adabn}}   # trains no weights, so its control is source_only
  advent: {network: lite0, control: source_longer, method: {name: advent}}
  self_training: {network: lite0, control: source_longer, method: {name: self_training, teacher: &ema {decay: 0.97}}}
  mic:
    network: lite0
    control: source_longer
    method: {name: mic, teacher: *ema, threshold: 0.9, class_balance: 0.5, feature_distance: {things: [apple, orange, banana, leaf]}}
  stcl:                # on single frames, with its own EMA teacher
    network: lite0
    control: source_longer
    method: {name: stcl, teacher: *ema, alignment: {spans: [1]}}
    training: {batch: 2}
  dinov2_stcl:         # twice the steps of the others, with half the batch
    preset: dinov2_stcl
    network: lite0
    control: source_longer
    method: {guards: {start_share: 0.0}}
    training: {optimizer: {lr: 1.0e-3}}
  detail_source: {preset: detail_source, network: dinov2_small, training: *short}   # the control of the next one
  detail_stcl: {preset: detail_stcl, network: dinov2_small, training: *short}       # the student with a frozen encoder

continued: []

label_spaces:
  fruit:
    classes:
      - {name: conveyor, id: 0, color: [52, 58, 70]}
      - {name: apple, id: 1, color: [229, 56, 59]}
      - {name: orange, id: 2, color: [251, 139, 36]}
      - {name: banana, id: 3, color: [255, 225, 77]}
      - {name: leaf, id: 4, color: [67, 170, 91]}
