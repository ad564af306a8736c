# The experiment `street` with the default recipe and its control. It needs no data, but downloads the teacher.
# crossfade use street_dinov2
#
# This file holds all hyperparameters. Everything that it names is run; `crossfade use street` leaves out DINOv2.

seeds: [0]

pairs:
  street: {source: street_plain, target: street_camera, label_space: camvid11, size: [144, 192]}

data_sets:
  street_plain:
    kind: street
    look: plain
    size: [144, 192]   # height, width
    rate: 12.0         # frames per second
    seed: 1
    splits: {train: {videos: 24, frames: 6}}
    spans: [1, 2]      # frame distances for which ground-truth optical flow is stored
  street_camera:
    kind: street
    look: camera
    size: [144, 192]
    rate: 12.0
    seed: 2
    splits: {train: {videos: 24, frames: 6}, val: {videos: 8, frames: 10}}
    spans: [1, 2]

optical_flow:                # the optical flow estimator for each data set
  street_plain: {estimator: exact, spans: [1, 2]}   # ground truth from the renderer
  street_camera: {estimator: dis, preset: medium, spans: [1, 2]}

networks:
  lite0:
    kind: deeplab
    encoder: tf_efficientnet_lite0
    pretrained: true
    output_stride: 32
    skips: [16, 8, 4]
    channels: 96
  dinov2_small:        # DINOv2 with a head, and a branch on the pixels
    preset: dinov2_tuned
    start: street-dinov2
    shrink: 1.0
    pretraining: {method: {new_head: 0.5}, training: {steps: 480, crop: [144, 192], optimizer: {encoder_multiplier: 0.04}}}
    adaptation: {steps: 240, optimizer: {encoder_multiplier: 0.02}}

teachers:              # they write pseudo-labels for the target before a recipe is trained
  dinov2:
    preset: dinov2_names
    street_head: true  # it starts from the head that has learned rendered streets, like the source
    propagate: null    # as far as the optical flow carries the labels
    vote:
      candidates: [teacher, refined_teacher, source_model, color_matched]
      scored_frames: 40
      prior_powers: [0.0, 0.25, 0.5, 0.75, 1.0]
    rules: {patch_weight: 1.0}

pretraining:           # trains the source model on the augmented source; the report lists it as source_only
  method: {name: supervised, domain: source}
  training:
    steps: 120
    batch: 8
    optimizer: {name: adamw, lr: 1.0e-3, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation:            # default training settings, which each recipe below may override
  steps: 90
  batch: 4
  optimizer: {name: adamw, lr: 6.0e-4, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

recipes:
  source_only:
    network: lite0
    method: {name: supervised, domain: source}
    training: {steps: 0}
  self_training:
    network: lite0
    method: {name: self_training, teacher: {decay: 0.97}}
  stcl:
    network: lite0
    temporal: fusion
    method:              # a reduced STCL, without the parts that add time or lower mIoU in short trainings; see docs/methods/stcl.md
      name: stcl
      teacher: {decay: 0.97}
      clips_every: 4
      source_weight: 0.0
      mixing: {directions: [S->S, S->T, T->T], long_tail: 0, tail_always: false}
      feature_blend: {level: "off"}
      alignment: {spans: [1]}
      color_transfer_probability: 1.0
  oracle:
    network: lite0
    method: {name: supervised, domain: target}
  adapted: {preset: tuned_mean_teacher, network: dinov2_small, training: {crop: [144, 192]}, control: control}   # the default recipe
  control: {preset: tuned_source, network: dinov2_small, training: {steps: 240, crop: [144, 192]}}

continued: {}          # recipes that start from another recipe's model, which they name as `start`
