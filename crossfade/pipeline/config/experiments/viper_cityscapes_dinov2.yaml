# VIPER to Cityscapes-Seq by STCL, on DINOv2 with a detail branch; it needs a GPU.
# crossfade use viper_cityscapes_dinov2 viper=PATH cityscapes=PATH
#
# STCL on a teacher's pseudo-labels, with a temporal module, and lite0 beside it. It has not run on a GPU, nor on the real
# data sets.

seeds: [0]

pairs:
  viper_cityscapes_dinov2: {source: viper, target: cityscapes, label_space: viper15, size: [512, 1024]}

data_sets:
  viper: {kind: viper}   # train/img/, train/cls/
  cityscapes: {kind: cityscapes}   # leftImg8bit_sequence/, gtFine/

optical_flow:                # the optical flow estimator for each data set
  viper: {estimator: dis, preset: medium, spans: [1], size: [512, 1024]}
  cityscapes: {estimator: dis, preset: medium, spans: [1], size: [512, 1024]}

networks:
  dinov2_detail:
    kind: detailed_vit
    encoder: vit_base_patch14_dinov2
    trained_blocks: 6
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
        steps: 10000
        batch: 4
        crop: [512, 512]
        balanced_crop: true
        keep_aspect: true
        precision: fastest
        optimizer: &muon {name: muon, lr: 2.0e-3, encoder_multiplier: 0.005, head_multiplier: 1.0, frozen_stride: 0, warmup: 150, clip_norm: 0.0}
  lite0:
    kind: deeplab
    encoder: tf_efficientnet_lite0
    pretrained: true
    output_stride: 16
    channels: 96

teachers:              # teachers write pseudo-labels for the target before a recipe is trained
  dinov2:
    preset: dinov2     # a head on a frozen DINOv2, which is trained on the source and adapts to the target
    encoder: dinov2-large   # this and the next five keys: the budget of a GPU
    size: [512, 1024]
    source_frames: 1000
    frames: 300
    label_every: 3     # the last frame of every snippet; optical flow labels the two before it
    head: {source_steps: 3000, target_steps: 400, patches: 192000}

pretraining:           # trains the source model on the augmented source; the report lists it as source_only
  method: {name: supervised, domain: source}
  training:
    steps: 10000
    batch: 8
    optimizer: {name: adamw, lr: 1.0e-3, head_multiplier: 4.0, weight_decay: 0.01, warmup: 20}

adaptation:            # default training settings, which each recipe below may override
  steps: 10000
  batch: 4
  optimizer: {name: adamw, lr: 6.0e-4, head_multiplier: 4.0, weight_decay: 0.01, warmup: 20}

recipes:
  source_only:
    network: lite0
    method: {name: supervised, domain: source}
    training: {steps: 0}
  detail_stcl:         # STCL on the teacher's pseudo-labels, with clips and optical flow of both domains mixed
    network: dinov2_detail
    temporal: fusion   # both domains are videos, and the published results use two frames
    steady: true
    method:
      name: stcl
      teacher: {kind: pseudo_labels, name: dinov2, class_balance: 0.25, deploy: student}
      labels: {weighting: none}
      self_training: 1.0 # every step trains on the unmixed target,
      alternate: true    # and on one of the two mixed domains in turn
      source_weight: 0.0
      rare_classes: {temperature: 0.1, uniform: 0.5}
      class_balance: 0.25
      aux_weight: 0.5
      dice_weight: 1.0
      mixing: {directions: [S->S, S->T], long_tail: 0}
      feature_blend: {level: "off"}
      alignment: {kind: mmd, spans: [1]}
      color_transfer_probability: 0.0
      augment: by_domain
      source_geometric: {scale: [0.9, 1.4]}
      source_photometric: *source_colors
      mix_photometric: {brightness: 0.2, contrast: 0.2, saturation: 0.2, hue: 0.02, gamma: 0.1, grayscale: 0.0, blur: 0.0, noise: 0.0}
      batch_norm: &fixed {statistics: source, student: fixed}
    training:
      <<: *detail_training
      optimizer: &slower {<<: *muon, lr: 1.0e-3, encoder_multiplier: 0.01}
  detail_source:       # its control: as many further steps on the source alone
    network: dinov2_detail
    temporal: fusion
    steady: true
    method: {<<: *on_source, batch_norm: *fixed}
    training: {<<: *detail_training, optimizer: {<<: *slower, warmup: 10}, seed_offset: 1000}   # other crops than those of the pretraining
  dinov2_stcl:         # the same for lite0
    preset: dinov2_stcl   # its settings are in crossfade/pipeline/config/presets.yaml; keys written here override them
    network: lite0
    temporal: fusion
    method:
      guards: {start_share: 0.1}   # the source model's weight in the final interpolation; small, because a long training moves far from it
    training: {steps: 10000, batch: 4}   # the budget of the oracle
  oracle:
    network: lite0
    method: {name: supervised, domain: target}

continued: {}          # recipes that start from another recipe's model, which they name as `start`
