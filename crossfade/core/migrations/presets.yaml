# The presets that release 0.8.0 was the last to have. `crossfade update` writes them out where params.yaml names them.

networks:
  dinov2_detail:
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
        steps: 240
        batch: 2
        crop: [224, 224]
        balanced_crop: true
        keep_aspect: true
        precision: fastest
        optimizer: {name: muon, lr: 2.0e-3, encoder_multiplier: 0.005, head_multiplier: 1.0, frozen_stride: 0, warmup: 10, clip_norm: 0.0}
  dinov2_base_detail:
    preset: dinov2_detail
    encoder: vit_base_patch14_dinov2
    trained_blocks: 6
    pretraining:
      training: &gpu_training {steps: 4000, batch: 8, crop: [448, 448], optimizer: {warmup: 150}}

recipes:
  detail_source:
    steady: true
    method:
      <<: *on_source
      batch_norm: {statistics: source, student: fixed}
    training:
      <<: *detail_training
      optimizer: &slower {name: muon, lr: 1.0e-3, encoder_multiplier: 0.01, head_multiplier: 1.0, frozen_stride: 0, warmup: 10, clip_norm: 0.0}
      seed_offset: 1000
  detail_stcl:
    steady: true
    method:
      name: stcl
      teacher: {kind: pseudo_labels, name: dinov2, class_balance: 0.25, deploy: student}
      labels: {weighting: none}
      whole_frames: 1.0
      alternate: true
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
      batch_norm: {statistics: source, student: fixed}
    training:
      <<: *detail_training
      optimizer: *slower
  base_detail_stcl:
    preset: detail_stcl
    method: {whole_frames: 0.0, self_training: 1.0, alignment: {kind: mmd, spans: [1]}}
    training: *gpu_training
