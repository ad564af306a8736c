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
    kind: detailed_vit
    encoder: vit_small_patch14_dinov2
    pretraining:
      method: &on_source
        name: supervised
        rare_classes: {temperature: 0.1, uniform: 0.5}
        class_balance: 0.25
        aux_weight: 0.5
        dice_weight: 1.0
        geometric: {scale: [0.9, 1.4]}
        photometric: &source_colors {brightness: 0.5, contrast: 0.5, saturation: 0.6, gamma: 0.5, noise: 0.02, blur_sigma: [0.3, 1.2]}
      training: &detail_training
        steps: 150
        batch: 2
        crop: [128, 128]
        balanced_crop: true
        keep_aspect: true
        precision: fastest
        optimizer: &muon {name: muon, lr: 2.0e-3, encoder_multiplier: 0.005, head_multiplier: 1.0, frozen_stride: 0, warmup: 10, clip_norm: 0.0}

teachers:
  dinov2: {preset: dinov2_names, size: [288, 384], frames: 12, source_frames: 12}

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
  detail_stcl:         # the student with a frozen encoder
    network: dinov2_small
    steady: true
    method:
      name: stcl
      teacher: {kind: pseudo_labels, name: dinov2, class_balance: 0.25, deploy: student}
      labels: {weighting: none}
      whole_frames: 1.0  # every step trains on the unmixed target,
      alternate: true    # and on one of the two mixed domains in turn
      source_weight: 0.0
      rare_classes: {temperature: 0.1, uniform: 0.5}
      class_balance: 0.25
      aux_weight: 0.5
      dice_weight: 1.0
      mixing: {directions: [S->S, S->T], long_tail: 0}
      feature_blend: {level: "off"}
      alignment: {kind: "off"}
      color_transfer_probability: 0.0
      augment: by_domain
      source_geometric: {scale: [0.9, 1.4]}
      source_photometric: *source_colors
      mix_photometric: {brightness: 0.2, contrast: 0.2, saturation: 0.2, hue: 0.02, gamma: 0.1, grayscale: 0.0, blur: 0.0, noise: 0.0}
      batch_norm: &fixed {statistics: source, student: fixed}
    training:
      <<: *detail_training
      optimizer: &slower {<<: *muon, lr: 1.0e-3, encoder_multiplier: 0.01}
  detail_source:       # its control
    network: dinov2_small
    steady: true
    method: {<<: *on_source, batch_norm: *fixed}
    training: {<<: *detail_training, optimizer: *slower, seed_offset: 1000}   # other crops than those of the pretraining

continued: {}

label_spaces:
  fruit:
    classes:
      - {name: conveyor, id: 0, color: [52, 58, 70]}
      - {name: apple, id: 1, color: [229, 56, 59]}
      - {name: orange, id: 2, color: [251, 139, 36]}
      - {name: banana, id: 3, color: [255, 225, 77]}
      - {name: leaf, id: 4, color: [67, 170, 91]}
