# What `make demo` changes in the plan of `crossfade init --lean`: frames are small and trainings short, so that two CPU
# cores finish in minutes, and a convolutional network joins.

pairs:
  belt: {size: [240, 320]}   # height, width

networks:
  mobilenet: {preset: mobilenet}
  dinov2_small: {shrink: 1.0, pretraining: {training: {steps: 240, crop: &crop [128, 128]}}, adaptation: {steps: 120}}

teachers:
  dinov2: {size: [288, 384], frames: 12, source_frames: 12}

pretraining:           # this section and the next are for mobilenet
  method: {name: supervised, domain: source}
  training:
    steps: 120
    batch: 8
    crop: [96, 128]
    optimizer: &rates {name: adamw, lr: 1.0e-3, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation: {steps: 120, batch: 4, crop: [128, 160], optimizer: *rates}

recipes:               # all are scored with temporal smoothing (`steady`), which the presets switch on
  source_only: {network: mobilenet, steady: true, method: {name: supervised, domain: source}, training: {steps: 0}}
  stcl:                # a reduced STCL on single frames, with its own EMA teacher
    network: mobilenet
    steady: true
    method:
      name: stcl
      teacher: {decay: 0.97}
      source_weight: 0.0
      mixing: {long_tail: 0, tail_always: false}
      feature_blend: {level: "off"}
      alignment: {spans: [1]}
    training: {batch: 2}
  adapted: {training: &short {steps: 120, crop: *crop}}
  control: {training: *short}
  oracle:              # the only one that reads the footage's labels, with the loss of the default recipe
    network: mobilenet
    steady: true
    method: {name: supervised, domain: target, class_balance: 0.25, dice_weight: 1.0}
