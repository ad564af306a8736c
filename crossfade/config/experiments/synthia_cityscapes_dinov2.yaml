# SYNTHIA-Seq to Cityscapes-Seq by STCL, with a teacher on DINOv2-large; it needs a GPU.
# crossfade use synthia_cityscapes_dinov2 synthia=PATH cityscapes=PATH
#
# The recipe of `crossfade adapt` with a temporal module. These hyperparameters have not been tried on the real data sets.

seeds: [0]

pairs:
  synthia_cityscapes_dinov2: {source: synthia, target: cityscapes, label_space: synthia12, size: [512, 1024]}

data_sets:
  synthia: {kind: synthia}   # SEQS-04-DAWN/
  cityscapes: {kind: cityscapes}   # leftImg8bit_sequence/, gtFine/

optical_flow:                # the optical flow estimator for each data set
  synthia: {estimator: dis, preset: medium, spans: [1, 2], max_gap: 0.5}   # 5 frames a second
  cityscapes: {estimator: dis, preset: medium, spans: [1, 2]}

networks:
  lite0:
    kind: deeplab
    encoder: tf_efficientnet_lite0
    pretrained: true
    output_stride: 16
    channels: 96

teachers:              # teachers write pseudo-labels for the target before a recipe is trained
  dinov2:
    kind: foundation   # a frozen encoder, and a head that is trained on the source and adapts to the target
    encoder: dinov2-large
    size: [512, 1024]
    source_frames: 1000
    towns: 0           # no other data than the pair's source, as in the published settings
    street_head: false
    frames: 1000       # number of target frames to pseudo-label, chosen for diversity
    head: {source_steps: 3000, target_steps: 400}
    refine: {edges: 5, start_weight: 0.25, surfaces_only: true}
    propagate: 2       # warp each pseudo-label to this many frames before and after, by optical flow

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
  dinov2_stcl:         # STCL on the teacher's pseudo-labels, with clips and optical flow of both domains mixed
    network: lite0
    temporal: fusion
    steady: true
    method:
      name: stcl
      teacher: {kind: pseudo_labels, name: dinov2, class_balance: 0.25, deploy: student}
      labels: {weighting: none}
      self_training: 1.0
      alternate: true
      source_weight: 0.0
      dice_weight: 1.0
      class_balance: 0.25
      feature_blend: {level: "off"}
      guards: {start_share: 0.1}   # the source model's weight in the final interpolation; small, because a long training moves far from it
  oracle:
    network: lite0
    method: {name: supervised, domain: target}

continued: []          # recipes that start from another recipe's model; they also have the keys `name` and `start`
