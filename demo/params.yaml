# The experiment of `make demo`: fruit on a conveyor belt, from a plain simulator to footage with textures and shadows.
#
# The frames are small and the trainings short, so that two CPU cores finish in minutes.

seeds: [0]

pairs:
  belt: {source: source, target: target, label_space: fruit, size: [240, 320]}   # height, width

data_sets:             # paths.yaml says where they are
  source: {kind: folder}
  target: {kind: folder}

optical_flow:
  source: {estimator: none}
  target: {estimator: dis, preset: fast, spans: [1]}

networks:
  lite0: {kind: deeplab, encoder: tf_efficientnet_lite0, pretrained: true, output_stride: 32, skips: [16, 8, 4], channels: 96}
  dinov2_small:        # a head on a frozen DINOv2, and a branch on the pixels
    preset: dinov2_detail
    pretraining: {training: &short {steps: 120, crop: [128, 128]}}

teachers:              # it learns from the source and the names of the classes, and labels the regions that SAM outlines
  dinov2: {preset: dinov2_names, towns: 0, size: [288, 384], frames: 12, source_frames: 12}

pretraining:
  method: {name: supervised, domain: source}
  training:
    steps: 120
    batch: 8
    crop: [96, 128]
    optimizer: &adamw {name: adamw, lr: 1.0e-3, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation:
  steps: 120
  batch: 4
  crop: [128, 160]
  optimizer: *adamw

recipes:               # all are scored with temporal smoothing (`steady`), which the presets switch on
  source_only: {network: lite0, steady: true, method: {name: supervised, domain: source}, training: {steps: 0}}
  stcl:                # a reduced STCL on single frames, with its own EMA teacher
    network: lite0
    steady: true
    method:
      name: stcl
      teacher: {decay: 0.97}
      source_weight: 0.0
      mixing: {long_tail: 0, tail_always: false}
      feature_blend: {level: "off"}
      alignment: {spans: [1]}
    training: {batch: 2}
  detail_stcl: {preset: detail_stcl, network: dinov2_small, training: *short, control: detail_source}   # the default recipe
  detail_source: {preset: detail_source, network: dinov2_small, training: *short}   # its control, without adaptation
  oracle:              # the only one that reads the footage's labels, with the loss of the default recipe
    network: lite0
    steady: true
    method: {name: supervised, domain: target, class_balance: 0.25, dice_weight: 1.0}

continued:             # the default recipe's model, in which DINOv2 then reads only what has changed
  - {name: dinov2_memory, preset: dinov2_memory, start: detail_stcl, network: dinov2_small}

label_spaces:
  fruit:
    classes:
      - {name: conveyor, id: 0, color: [52, 58, 70]}
      - {name: apple, id: 1, color: [229, 56, 59]}
      - {name: orange, id: 2, color: [251, 139, 36]}
      - {name: banana, id: 3, color: [255, 225, 77]}
      - {name: leaf, id: 4, color: [67, 170, 91]}
