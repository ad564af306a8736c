source: the tables of UDASS's README, where the method is called QuadMix (ViT); 15 classes
rule: best of up to 400 checkpoints on the evaluation set
classes: [road, sidewalk, building, fence, traffic light, traffic sign, vegetation, terrain, sky, person, car, truck, bus, motorcycle, bicycle]
results:
  stcl:
    miou: 58.2
    iou: [87.3, 43.8, 87.3, 25.2, 40.0, 36.9, 86.7, 20.8, 90.3, 65.8, 86.8, 48.6, 65.6, 37.6, 49.7]
