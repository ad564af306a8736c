# What `crossfade init` and `crossfade adapt` plan. No stage reads this file: the planner merges the parts that apply, in
# the order in which they stand here, fits sizes and steps to the data, and writes the outcome as params.yaml.

always:
  size: [480, 640]     # height, width; fitted to the footage's aspect ratio
  footage:             # many short clips; those of short footage are joined, because votes and labels travel within one
    {clips: 150, clip_frames: 4, joined_frames: 48, height: 480, validation: 0.08, validation_of_each: true}
  optical_flow: {estimator: dis, preset: medium, spans: [1]}
  streets:             # the source `rendered-streets`: one frame of every street, without optical flow
    {kind: street, look: varied, size: [384, 512], rate: 0.7, seed: 1, splits: {train: {videos: 48, frames: 1}}, spans: []}
  teacher: {preset: dinov2_names, size: [480, 640]}
  network_name: student
  memory: {preset: dinov2_memory, method: {steps: 300}, training: {batch: 2}}
  distilled: {preset: distilled, network: {preset: mobilenet}}

# One of three recipes. `street_model` is what its new network starts from, if streets are asked for.
recipes:
  source:              # DINOv2 learns the user's source, votes beside the teacher, and then learns the target
    network_name: dinov2_small
    network:           # the head learns alone for half of the steps, in which the rates fall to half
      preset: dinov2_tuned
      pretraining: {method: {new_head: 0.5}, training: {optimizer: {encoder_multiplier: 0.04}}}
      adaptation: {optimizer: {encoder_multiplier: 0.02}}
    street_model: street-dinov2
    adapted: {preset: tuned_mean_teacher}
    control: {preset: tuned_source}
    teacher:
      propagate: null  # as far as the optical flow carries them
      rules: {patch_weight: 1.0}   # where regions fail, the detail branch draws the outlines
      vote:
        candidates: [teacher, refined_teacher, source_model, color_matched]
        scored_frames: 40   # with 8, the choice of frames can decide a close vote
        prior_powers: [0.0, 0.25, 0.5, 0.75, 1.0]
  names:               # a head on a frozen DINOv2 learns the teacher's pseudo-labels
    network: {kind: frozen_vit, encoder: vit_small_patch14_dinov2}
    street_model: street-dinov2
    adapted: {preset: dinov2_head, method: {steps: 400, frames: 80}, training: {batch: 2}}
    teacher: {propagate: 0}
  model:               # a given model, or a new lite0, learns them with STCL's mixing
    network: {kind: deeplab, encoder: tf_efficientnet_lite0, pretrained: true, output_stride: 32, skips: [16, 8, 4], channels: 96}
    street_model: street-lite0
    adapted:
      preset: dinov2_stcl
      training: {crop: [256, 320], optimizer: {name: adamw, frozen_stride: 8, weight_decay: 0.01, warmup: 20}}

cases:
  street_model:        # the source model is one for streets, and takes part in the pseudo-labels
    teacher: {preset: dinov2}
  street_names:        # rendered streets are not its source
    teacher: {names: siglip2-base}
  street_head:
    teacher: {street_head: true}
  joined_streets:      # they are named beside another source, or lack some of the classes
    teacher: {towns: 12}
  trained_head:        # it has learned from many frames before
    adapted: {method: {lr: 3.0e-4, keep_statistics: true}}
  target_alone:        # there are no labels to mix in
    adapted: {method: {source_weight: 0.0}}
  new_lite0:           # it has no source model to stay close to
    adapted:
      method: {guards: {start_share: 0.0}, batch_norm: {statistics: target, student: batch}}
      training: {optimizer: {lr: 1.0e-3, frozen_stride: 4}}
  other_model:         # the faster head was chosen for street-lite0 alone
    adapted: {training: {optimizer: {head_multiplier: 1.0}}}
  transformer:
    adapted: {training: {optimizer: {encoder_multiplier: 0.1}}}
  other_library:       # such a model has more to learn than one of crossfade's
    adapted: {training: {steps: 800}}
  distilled_source:    # the user's source shows more scenes than a little footage does; it doubles the time of a step
    distilled: {method: {source_weight: 0.5}}
  distilled_objects:   # there is no source, so a few scenes are all that the small network would know as background
    distilled:
      method: {shapes: 0.6, start_share: 0.25}
      training: {optimizer: {encoder_multiplier: 0.2}}   # at the full rate, it forgets what else objects look like
  distilled_street:    # minutes are too short for a new network to learn a street's poles, signs and people
    distilled:
      method: {batch_norm: {statistics: source, student: fixed}}
      training: {optimizer: {encoder_multiplier: 1.0, head_multiplier: 3.0, frozen_stride: 8}}

gpu:                   # `--budget gpu`
  always:
    footage: {clips: 600}
    streets: {splits: {train: {videos: 400}}}
    teacher:
      frames: 300
      label_every: 4   # a frame of every clip
      source_frames: 400
      size: [640, 848]
      head: {source_steps: 2000, target_steps: 400, patches: 192000}
    memory: {method: {steps: 1200, clips: 96}, training: {batch: 8}}
    distilled: {method: {distillation: {teacher: {offline: {frames: 2400}}}}, training: {steps: 8000, batch: 16}}
  source:
    size: [640, 848]   # wide frames are then as high as a crop
    network_name: dinov2_base
    network: {preset: dinov2_base_tuned, pretraining: {training: {crop: &crop [448, 448]}}}
    street_model: street-dinov2-base
    adapted: {preset: base_mean_teacher, training: {crop: *crop}}
  names:
    adapted: {method: {steps: 3000, frames: 600, source_frames: 400}, training: {batch: 8}}
  model:               # as many crops as in the longest training that was measured on a CPU
    adapted: {training: {steps: 1200, batch: 8}}

# What `init` compares the default with: `stcl` unless it is `--lean`, and those that `--recipe` names. Each has the
# network, the source model and the steps of the control, and is scored with the same temporal smoothing.
others:
  single_frames:
    stcl: {method: {name: stcl}}
    mic: {method: {name: mic}}
    quadmix: {method: {name: quadmix}}
    self_training: {method: {name: self_training}}
    pixmatch: {method: {name: pixmatch}}
    advent: {method: {name: advent}}
    adabn: {method: {name: adabn}}
    oracle:            # it reads the target's labels
      method: {name: supervised, domain: target, class_balance: 0.25, dice_weight: 1.0, batch_norm: {statistics: source, student: fixed}}
  target_video:        # these take the place of the above if the target is video
    stcl: {temporal: fusion, method: {name: stcl, labels: {over_optical_flow: warped}}}
  both_video:          # and these need a source of frames in order too
    tps: {temporal: fusion, method: {name: tps}}
    da_vsn: {temporal: fusion, method: {name: da_vsn}}
    etc: {method: {name: etc}}
  spans: [1, 2]        # of the target's optical flow, if one of them reads clips
  source: {sequences: true, clip_frames: 3}   # short clips, so that a part of a large source still has many scenes
