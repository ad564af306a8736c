# From your labeled images to your unlabeled ones, in your own classes.
#
# Written by crossfade init with --budget $budget; that of a laptop gives a first table on two CPU cores. Lines marked
# "for real" say what to change after it. docs/params.md in crossfade's repository explains the keys.

seeds: [0]             # for real: [0, 1, 2], which shows how much a result varies

pairs:
  own: {source: source, target: target, label_space: own, size: $size$scored}   # height, width; DINOv2 needs about 480×640, so smaller frames are enlarged

data_sets:             # paths.yaml says where they are
  source: {kind: folder, frames: $source_images, sequences: false$source}   # for real: without `frames`; a temporal module needs `sequences: true`
  target: {kind: folder, frames: $frames$target}   # for real: without `frames`; without `score_all`, an oracle gets 80 % of the labels

optical_flow:
  source: {estimator: none}            # these recipes read single frames of the source
  target: {estimator: dis, preset: fast, spans: [1]}

networks:
  lite0: $network
  $network_name:       # a head on DINOv2 and a branch on the pixels: slower than lite0, and far more accurate
    preset: $detail_network   # with its own pretraining$head
    shrink: $shrink   # DINOv2 reads frames so many times smaller than `size`
    pretraining: {training: {steps: $detail_steps, crop: $detail_crop}}   # for real: 5000 steps
    optional: true     # if it cannot be downloaded, its recipes are left out

teachers:              # teachers write pseudo-labels for the target before a recipe is trained
  dinov2:
    preset: dinov2_names   # a head on a frozen DINOv2, which learns from the source and the names of the classes
    source_frames: $source_frames  # for real: 400
    towns: $towns
    frames: $teacher_frames   # number of target frames to pseudo-label, chosen for diversity; for real: 300$islands$teacher$train_labels

pretraining:           # trains the source model on the augmented source; the report lists it as source_only
  method: {name: supervised, domain: source$method}
  training:
    steps: $steps   # for real: 3000
    batch: 8
    crop: $crop   # the size of the random training crops; evaluation uses whole frames
    optimizer: {name: adamw, lr: $lr, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

adaptation:            # default training settings, which each recipe below may override
  steps: 150           # for real: 1000
  batch: 4
  crop: $crop
  optimizer: {name: adamw, lr: 6.0e-4, head_multiplier: 4.0, frozen_stride: 4, weight_decay: 0.01, warmup: 20}

recipes:
  source_only:         # the source model, without adaptation
    network: lite0
    method: {name: supervised, domain: source}
    training: {steps: 0}
  dinov2_stcl:         # STCL on the teacher's pseudo-labels; mixing in source patches prevents forgetting
    preset: dinov2_stcl   # its settings are in crossfade/config/presets.yaml; keys written here override them
    network: lite0
    method:
      guards: {start_share: $start_share}   # the final weights are interpolated with the source model's
    training:
      steps: 300       # for real: $student_steps
      optimizer: {lr: $student_lr}
  detail_stcl:         # the default recipe: the same teacher adapts the network with the detail branch
    preset: $detail_recipe$train_labels
    network: $network_name
    training: {steps: $detail_steps, crop: $detail_crop}   # for real: 5000 steps
  detail_source:       # its control: as many further steps on the source alone
    preset: detail_source
    network: $network_name
    training: {steps: $detail_steps, crop: $detail_crop$batch}
  adabn_half:          # AdaBN that blends source and target BatchNorm statistics equally
    network: lite0
    method: {name: adabn, batch_norm: {statistics: blend}}
  self_training:       # online self-training on the pseudo-labels of an EMA teacher
    network: lite0
    method: {name: self_training, teacher: {decay: 0.97}}
$oracle
# Recipes that start from the model of another recipe. For video, `dinov2_memory` runs `detail_stcl` on key frames only.
continued: $continued

label_spaces:          # `crossfade labels own` shows them
  own:
    classes:           # id: in label images; also: synonyms; description: what the teacher reads in place of the name
$classes
    ignored: $ignored
