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

networks: !from viper_cityscapes_dinov2

teachers: !from viper_cityscapes_dinov2

pretraining: !from viper_cityscapes_dinov2

adaptation: !from viper_cityscapes_dinov2

recipes: !from viper_cityscapes_dinov2

continued: []          # recipes that start from another recipe's model; they also have the keys `name` and `start`
