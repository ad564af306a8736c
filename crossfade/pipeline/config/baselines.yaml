# What `crossfade init` compares the default recipe with: simpler methods on the faster network lite0.

pretraining:
  method: {name: supervised, domain: source}
  training:
    steps: 200
    batch: 8
    crop: [192, 256]   # for 4:3 frames; others get as many pixels
    optimizer: {name: adamw, lr: 1.0e-3, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation:
  steps: 150
  batch: 4
  crop: [192, 256]
  optimizer: {name: adamw, lr: 6.0e-4, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

recipes:
  source_only: {network: lite0, method: {name: supervised, domain: source}, training: {steps: 0}}
  dinov2_stcl: {preset: dinov2_stcl, network: lite0, method: {guards: {start_share: 0.0}}, training: {steps: 300, optimizer: {lr: 1.0e-3}}}
  detail_stcl:         # the plan fills in these two
  detail_source:
  adabn_half: {network: lite0, method: {name: adabn, batch_norm: {statistics: blend}}}
  self_training: {network: lite0, method: {name: self_training, teacher: {decay: 0.97}}}

with_labels:
  oracle: {network: lite0, method: {name: supervised, domain: target}}

for_streets:           # street-lite0 knows every class, and is fine-tuned at a low learning rate, so that it stays general
  networks: {lite0: {start: street-lite0}}
  pretraining: {method: {batch_norm: {statistics: source, student: fixed}}, training: {steps: 60, optimizer: {lr: 2.0e-4}}}
  recipes: {dinov2_stcl: {method: {guards: {start_share: 0.3}}, training: {optimizer: {lr: 4.0e-4}}}}
