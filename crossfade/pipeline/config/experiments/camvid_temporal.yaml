# TMANet, DTERN and score fusion on a frozen DINOv2 head: trained on rendered clips, scored on CamVid's consecutive frames.
# crossfade use camvid_temporal camvid=PATH/TO/SegNet/CamVid
#
# With CROSSFADE_FEATURES set to a folder, all trainings share the encoder's features, which take 2 GB.

seeds: [0, 1, 2]

pairs:
  camvid_temporal: {source: town_clips, target: camvid, label_space: camvid11, size: [384, 512]}

data_sets:
  town_clips:          # other streets than those that the head was trained on
    kind: street
    look: varied
    size: [384, 512]   # height, width
    rate: 15.0         # frames per second, as in CamVid's clip
    seed: 1
    splits: {train: {videos: 96, frames: 6}}
    spans: [1]
  camvid:
    kind: camvid
    parts:             # [sequence, first frame, last frame]
      train: [["0016E5", 0, 480]]        # no recipe reads it
      val: [["0016E5", 7959, 8059]]      # 51 consecutive frames

optical_flow:
  town_clips: {estimator: exact, spans: [1]}   # ground truth from the renderer
  camvid: {estimator: dis, preset: medium, spans: [1], max_gap: 0.25}

networks:
  dinov2: {start: street-dinov2}   # a head on DINOv2-small that comes with crossfade

pretraining:           # none: the head is trained already, and its 19 classes are merged into CamVid's
  method: {name: supervised, domain: source}
  training: {steps: 0}

adaptation:
  steps: 3000
  batch: 2
  optimizer: {name: adamw, lr: 1.0e-3, head_multiplier: 1.0, weight_decay: 0.01, warmup: 50, clip_norm: 1.0}

recipes:
  source_only:
    network: dinov2
    method: {name: supervised, domain: source}
    training: {steps: 0}
  steady:
    network: dinov2
    method: {name: supervised, domain: source}
    training: {steps: 0}
    steady: true
  fusion:
    network: dinov2
    temporal: fusion
    method: {name: temporal_only}
  tmanet:
    network: dinov2
    temporal: {kind: residual, inner: {kind: tmanet, frames: 3, key_channels: 32, value_channels: 64}}
    method: {name: temporal_only}
  dtern:
    network: dinov2
    temporal: {kind: residual, inner: {kind: dtern, exemplars: 50, channels: 64, offsets: [-3, -2, -1]}}
    method: {name: temporal_only}

continued: {}
