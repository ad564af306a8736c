source: the tables of UDASS's README, where the method is called QuadMix (ViT); 11 classes, fence trained but not scored
rule: best of up to 400 checkpoints on the evaluation set
classes: [road, sidewalk, building, pole, traffic light, traffic sign, vegetation, sky, person, rider, car]
results:
  stcl:
    miou: 67.2
    iou: [94.1, 61.9, 82.9, 36.9, 41.0, 59.1, 85.2, 85.6, 64.3, 37.8, 90.3]
