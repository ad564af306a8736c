# Named settings. An entry of `networks`, `teachers`, `recipes` or `continued` in params.yaml takes them with `preset: NAME`,
# and then lists only what differs. A preset can build on another one of its section in the same way.
#
# DVC does not read this file. After changing a value of a preset, raise PRESETS in crossfade/core/versions.py.

networks:
  dinov2_tuned:        # DINOv2 with a head and a branch on the pixels; params.yaml adds `shrink` for large frames
    kind: detailed_vit
    encoder: vit_small_patch14_dinov2
    trained_blocks: 12
    pretraining:
      method: &averaged
        name: mean_teacher
        new_head: true
        rare_classes: {temperature: 0.1, uniform: 0.5}
        photometric: {brightness: 0.5, contrast: 0.5, saturation: 0.6, gamma: 0.5, noise: 0.02, blur_sigma: [0.3, 1.2]}
      training: &tuning
        steps: 240
        batch: 2
        crop: [192, 192]
        keep_aspect: true
        precision: fastest
        optimizer: &rates {name: muon_adamw, lr: 1.0e-3, encoder_multiplier: 0.02, layer_decay: 0.9, head_multiplier: 1.0, detail_multiplier: 10.0, frozen_stride: 0, warmup: 10, clip_norm: 1.0}
    adaptation:        # every recipe goes on with that training, on other crops, and more slowly where it has learned
      optimizer: &later {head_multiplier: 0.5, detail_multiplier: 4.0}
      seed_offset: 1000
  dinov2_base_tuned:   # the same for a GPU
    preset: dinov2_tuned
    encoder: vit_base_patch14_dinov2
    pretraining:
      training: &gpu_tuning {steps: 4000, batch: 8, optimizer: {warmup: 150}}
  mobilenet:           # the small network that `distilled` trains
    kind: deeplab
    encoder: mobilenetv4_conv_small
    output_stride: 32
    skips: [16, 8, 4]
    channels: 48
    skip_channels: 24
    dilations: []

teachers:
  dinov2:
    kind: foundation   # a frozen encoder, and a head that is trained on the source and adapts to the target
    encoder: dinov2-base
    source_frames: 16
    frames: 40         # number of target frames to pseudo-label, chosen for diversity
    refine: {edges: 5, start_weight: 0.25, surfaces_only: true}
    propagate: 2       # warp each pseudo-label to this many frames before and after, by optical flow
  dinov2_names:        # for any classes: it also reads their names, and is not ensembled with the source model
    preset: dinov2
    encoder: dinov2    # the small one, whose features the student reuses; the base model if rendered streets join
    names: siglip2-base
    regions: sam2.1-tiny
    source_frames: 24
    refine: {start_weight: 0.0, spatial_prior: 0.0, surfaces_only: false, islands: 0.0}

recipes:               # params.yaml adds the `network`
  dinov2_stcl:         # STCL on the pseudo-labels of the entry `dinov2` of `teachers`; source patches prevent forgetting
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
      guards: {start_share: 0.5}   # the final weights are interpolated with the source model's
    training:          # these override `adaptation`, which has the crop and the rest of the optimizer
      steps: 300
      batch: 2
      balanced_crop: true   # class-balanced crops: as many around a sign as around the road
      optimizer: {lr: 4.0e-4, head_multiplier: 3.0, clip_norm: 1.0}
  dinov2_head:         # a head on a frozen transformer learns from the same pseudo-labels and the source, in seconds
    steady: true
    method: {name: frozen_head, teacher: {kind: pseudo_labels, name: dinov2}}
  tuned_source:        # the control of the next one, on the source alone
    steady: true
    method: {<<: *averaged, new_head: false}
    training:
      <<: *tuning
      steps: 480
      optimizer: {<<: [*later, *rates]}
      seed_offset: 1000
  tuned_mean_teacher:  # `dinov2_tuned` learns the pseudo-labels, and relabels its crops
    preset: tuned_source
    start_from: best_student
    method: {teacher: {kind: pseudo_labels, name: dinov2}, recolor: 0.5, whole_frames: 0.6}
    fine_tuning: 0.5   # the share of its steps that follows on a few labeled frames, if there are any
    training:
      steps: 240
      optimizer: {head_schedule: constant}   # the head has much to learn from the whole frames at the end
  base_mean_teacher:   # the same for `dinov2_base_tuned`
    preset: tuned_mean_teacher
    training: *gpu_tuning
  dinov2_memory:       # continues a network on DINOv2: it reads what has changed now and then, and a memory learns the rest
    steady: true
    temporal: {kind: memory, patches: true}
    method: {name: memory}
  distilled:           # the model of the recipe `start` labels the target once, and a small network learns these masks
    steady: true
    method:
      name: etc
      clips: target
      weight: 0.0
      source_weight: 0.0
      dice_weight: 1.0
      distillation:
        teacher: {kind: recipe, offline: {frames: 120, scales: [1.0], flip: false, spatial_prior: 0.0, islands: 0.0}}
      batch_norm: {statistics: moving, student: head}
      geometric: {scale: [0.8, 1.25]}
      photometric: {brightness: 0.15, contrast: 0.15, saturation: 0.15, hue: 0.01, gamma: 0.0, grayscale: 0.0, blur: 0.0, noise: 0.0}
    training:
      steps: 1200
      batch: 4
      crop: [192, 192]
      balanced_crop: true
      keep_aspect: true
      precision: fastest
      optimizer: {name: adamw, lr: 2.0e-4, encoder_multiplier: 1.0, head_multiplier: 40.0, frozen_stride: 0, warmup: 20, power: 1.0, clip_norm: 1.0}
