# SYNTHIA-Seq to Cityscapes-Seq by the default recipe, beside STCL in its published setting; it needs a GPU.
# crossfade use synthia_cityscapes_dinov2 synthia=PATH cityscapes=PATH
#
# `adapted` and `control` have the budget of a GPU. `stcl` and `tps_deep` are those of synthia_cityscapes_resnet101, which
# lists how they differ from the published training. It has not run on a GPU, nor on the real data sets.

seeds: [0]

pairs:
  synthia_cityscapes_dinov2: {source: synthia, target: cityscapes, label_space: synthia12, size: [512, 1024], published: synthia_cityscapes_resnet101}

data_sets:
  synthia: {kind: synthia}   # SEQS-04-DAWN/
  cityscapes: {kind: cityscapes}   # leftImg8bit_sequence/, gtFine/

optical_flow:
  synthia: {estimator: raft, preset: large, spans: [1], max_gap: 0.25}
  cityscapes: {estimator: raft, preset: large, spans: [1, 2]}

networks:
  dinov2_base:
    preset: dinov2_base_tuned
    pretraining: {method: {new_head: 0.5}, training: {steps: 8000, crop: &crop [448, 448], optimizer: {encoder_multiplier: 0.04}}}
    adaptation: {steps: 4000, optimizer: {encoder_multiplier: 0.02}}
  resnet101_deep:      # with STCL's head
    kind: deeplab_v2
    head: layer7
    pretrained: true
    align_corners: true
    pretraining:   # source only: both losses, no augmentation, no color transfer from the target
      method:
        name: supervised
        domain: source
        geometric: &still {flip: 0.0, scale: [1.0, 1.0]}
        photometric: &plain {probability: 0.0, grayscale: 0.0, blur: 0.0, noise: 0.0}
        class_balance: 0.0
        aux_weight: 0.1
      training:
        steps: 40000
        batch: 1
        optimizer: {name: sgd, lr: 7.5e-4, head_multiplier: 3.3333, weight_decay: 5.0e-4, warmup: 0, power: 0.9, horizon: 250000, head_schedule: constant}
    adaptation: {}     # its recipes train like that too

teachers:
  dinov2:
    preset: dinov2_names
    size: [512, 1024]
    source_frames: 400
    frames: 300
    label_every: 3     # the last frame of every snippet
    head: {source_steps: 2000, target_steps: 400, patches: 192000}
    propagate: null    # as far as the optical flow carries the labels
    rules: {patch_weight: 1.0}
    vote:
      candidates: [teacher, refined_teacher, source_model, color_matched]
      scored_frames: 40
      prior_powers: [0.0, 0.25, 0.5, 0.75, 1.0]

pretraining: {}
adaptation: {}

recipes:
  control:
    preset: tuned_source
    network: dinov2_base
    training: {steps: 4000, batch: 8, crop: *crop, optimizer: {warmup: 150}}
  adapted: {preset: base_mean_teacher, network: dinov2_base, training: {crop: *crop}, control: control}
  tps_deep:            # stcl starts from it
    network: resnet101_deep
    temporal: {kind: fusion, validity: false}
    method:
      name: tps
      target_weight: 1.0   # lambda_T
      labels: {labeler: self, over_optical_flow: warped, fill: none, mirror: 0.5, mirror_warp: legacy, weighting: none}
      teacher: &student {deploy: student}
      batch_norm: &moving {statistics: moving}
      class_balance: 0.0
      aux_weight: 0.1
      color_transfer_probability: 1.0
      source_geometric: *still
      target_geometric: {flip: 0.0, scale: [0.8, 1.19]}
      source_photometric: *plain
      target_photometric: &strong
        probability: 0.8
        brightness: 0.8
        contrast: 0.8
        saturation: 0.8
        hue: 0.2
        gamma: 0.0
        grayscale: 0.2
        blur: 0.6
        blur_sigma: [5.0, 9.0]   # published: one of 5, 7, 9
        noise: 0.0

continued:
  stcl:
    start: tps_deep
    network: resnet101_deep
    method:
      name: stcl
      target_weight: 1.0   # lambda_T
      self_training: 1.0
      labels: {labeler: frozen_then_self, switch: 0.2, over_optical_flow: warped, fill: none, mirror: 0.5, mirror_warp: legacy, conf_previous: raw_logit, threshold: 0.9, weighting: none}
      teacher: *student
      batch_norm: *moving
      mixing:
        templates: previous
        source_classes: 2
        tail_always: true
        tail_classes: [fence, pole, traffic light, traffic sign, rider]
        long_tail: 2
        tail_min_pixels: 6
        target_threshold: 0.9
        optical_flow_mask: previous
        check_origin: false
        tail_mask: sum
      feature_blend: {level: last, weight: 0.3, mask: current, start: 0.2}
      alignment: {kind: mmd, weight: 0.01, spans: [1, 2], centroid_weights: equal, absent: zeros}
      class_balance: 0.0
      aux_weight: 0.1
      color_transfer_probability: 1.0
      augment: legacy_wrap
      source_geometric: *still
      target_geometric: *still
      source_photometric: *plain
      mix_photometric: *strong
