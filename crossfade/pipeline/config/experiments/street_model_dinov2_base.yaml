# The training of street-dinov2-base, the most accurate model that comes with crossfade: a head on DINOv2-base.
# crossfade use street_model_dinov2_base
#
# `make model` runs this experiment after those of street-lite0.

seeds: [0]

pairs:                 # frames are enlarged, because a patch of the transformer covers 16 pixels
  street_model_dinov2_base:
    {source: street_base_towns, target: street_base_towns, label_space: cityscapes19, size: [480, 640], adapt_on: [val]}

data_sets:
  street_base_towns:
    kind: street
    look: varied
    size: [384, 512]   # height, width
    rate: 0.7          # frames per second
    seed: 61
    splits: {train: {videos: 540, frames: 1}, val: {videos: 10, frames: 2}}
    spans: []          # no optical flow: the frames are too far apart

optical_flow:
  street_base_towns: {estimator: none}   # the recipes use single frames

networks:
  dinov2: {kind: frozen_vit, encoder: vit_base_patch14_dinov2, pretrained: true, dropout: 0.25}

pretraining:           # trains the source model on the augmented source; the report lists it as source_only
  method:
    name: supervised
    domain: source
    class_balance: 0.3
    dice_weight: 1.0
    geometric: {scale: [0.8, 1.15]}
    photometric: {brightness: 0.5, contrast: 0.5, saturation: 0.6, gamma: 0.5, noise: 0.02}
  training:
    steps: 360
    batch: 3
    crop: [288, 384]
    balanced_crop: true
    optimizer: {name: adamw, lr: 2.0e-3, head_multiplier: 1.0, weight_decay: 0.01, warmup: 20}

adaptation:
  steps: 0
  batch: 4
  optimizer: {name: adamw, lr: 2.0e-3, head_multiplier: 1.0, weight_decay: 0.01, warmup: 20}

recipes:
  source_only:
    network: dinov2
    method: {name: supervised, domain: source}

continued: {}          # recipes that start from another recipe's model, which they name as `start`
