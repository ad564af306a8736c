# SYNTHIA-Seq to Cityscapes-Seq by STCL, on DINOv2 with a detail branch; it needs a GPU.
# crossfade use synthia_cityscapes_dinov2 synthia=PATH cityscapes=PATH
#
# The recipe of `crossfade adapt --source` on a GPU, with a temporal module, and lite0 beside it. It has not run on a GPU,
# nor on the real data sets.

seeds: [0]

pairs:
  synthia_cityscapes_dinov2: {source: synthia, target: cityscapes, label_space: synthia12, size: [512, 1024]}

data_sets:
  synthia: {kind: synthia}   # SEQS-04-DAWN/
  cityscapes: {kind: cityscapes}   # leftImg8bit_sequence/, gtFine/

optical_flow:                # the optical flow estimator for each data set
  synthia: {estimator: dis, preset: medium, spans: [1], size: [512, 1024], max_gap: 0.5}   # 5 frames a second
  cityscapes: {estimator: dis, preset: medium, spans: [1], size: [512, 1024]}

networks:
  dinov2_detail:
    preset: dinov2_base_detail   # its settings, with its pretraining, are in crossfade/pipeline/config/presets.yaml
    pretraining: {training: {steps: 10000, batch: 4, crop: [512, 512]}}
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
    optional: false    # a result must not come from a smaller teacher
    towns: 0           # no other data than the pair's source, as in the published settings,
    street_head: false # and no head that was trained on other data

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
    preset: base_detail_stcl
    network: dinov2_detail
    temporal: fusion   # both domains are videos, and the published results use two frames
    training: {steps: 10000, batch: 4, crop: [512, 512]}
  detail_source:       # its control: as many further steps on the source alone
    preset: detail_source
    network: dinov2_detail
    temporal: fusion
    training: {steps: 10000, batch: 4, crop: [512, 512]}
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

continued: []          # recipes that start from another recipe's model; they also have the keys `name` and `start`
