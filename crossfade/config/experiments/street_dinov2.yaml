# The experiment `street` with the default recipe and its control. It needs no data, but downloads the teacher.
# crossfade use street_dinov2
#
# This file holds all hyperparameters. Everything that it names is run; `crossfade use street` leaves out DINOv2.

seeds: [0]

pairs: !from street

data_sets: !from street

optical_flow: !from street

networks: !from street
  dinov2_small:        # a head on a frozen DINOv2, and a branch on the pixels
    preset: dinov2_detail
    start: street-dinov2
    shrink: 1.0
    pretraining: {training: {crop: [144, 192]}}
    optional: true     # if it cannot be downloaded, its recipes are left out

teachers:              # they write pseudo-labels for the target before a recipe is trained
  dinov2: {preset: dinov2_names, propagate: 0}

pretraining: !from street

adaptation: !from street

recipes: !from street
  detail_stcl: {preset: detail_stcl, network: dinov2_small, training: {crop: [144, 192]}, control: detail_source}   # the default recipe
  detail_source: {preset: detail_source, network: dinov2_small, training: {crop: [144, 192]}}

continued: !from street
