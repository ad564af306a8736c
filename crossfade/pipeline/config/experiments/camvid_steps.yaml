# What a longer training buys: the recipe `dinov2_stcl` with 300, 1,200 and 4,800 steps, on one drive of CamVid.
# crossfade use camvid_steps camvid=PATH/TO/SegNet/CamVid

seeds: [0, 1, 2]

pairs:
  camvid_steps: {source: towns, target: camvid, label_space: camvid11, size: [480, 640]}

data_sets:
  towns:               # one frame of every street
    kind: street
    look: varied
    size: [384, 512]   # height, width
    rate: 0.7          # frames per second
    seed: 1
    splits: {train: {videos: 48, frames: 1}}
    spans: []          # no optical flow
  camvid:
    kind: camvid
    parts:             # [sequence, first frame, last frame]; one frame a second
      train: [["0016E5", 0, 4830]]
      tune: [["0016E5", 4860, 5340]]                         # settings are chosen on `tune` and `tune_dusk`
      val: [["0016E5", 5370, 7920], ["0016E5", 8190, 8640]]    # the second half of the drive
      tune_dusk: [[0001TP, 0, 7590]]
      dusk: [[0001TP, 7620, 8520]]

optical_flow:
  towns: {estimator: none}
  camvid: {estimator: none}

networks:
  street: {start: street-lite0}
  dinov2_small: {start: street-dinov2}

teachers:
  dinov2: {preset: dinov2, street_head: true, propagate: 0}
  every_frame: {preset: dinov2, street_head: true, propagate: 0, frames: 85}

pretraining:           # none: the model is trained already, and its 19 classes are merged into CamVid's
  method: {name: supervised, domain: source}
  training: {steps: 0}

adaptation:
  crop: [256, 320]
  optimizer: {name: adamw, frozen_stride: 8, weight_decay: 0.01, warmup: 20}

recipes:
  source_only:
    network: street
    method: {name: supervised, domain: source}
    training: {steps: 0}
  steps_300: {preset: dinov2_stcl, network: street, steady: false}
  steps_1200: &longer
    preset: dinov2_stcl
    network: street
    steady: false
    method: {teacher: {name: every_frame}}
    training: {steps: 1200}
  steps_4800: {<<: *longer, training: {steps: 4800}}
  dinov2_head:         # the other student, a head on a frozen DINOv2-small
    preset: dinov2_head
    network: dinov2_small
    steady: false
    method: {lr: 3.0e-4, keep_statistics: true}   # as in `crossfade adapt --student dinov2-small`

continued: {}
