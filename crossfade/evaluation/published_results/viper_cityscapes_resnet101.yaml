source: the tables of TPS (ECCV 2022) and of STCL's and UDASS's READMEs; 15 classes
rule: best of up to 400 checkpoints on the evaluation set
classes: [road, sidewalk, building, fence, traffic light, traffic sign, vegetation, terrain, sky, person, car, truck, bus, motorcycle, bicycle]
results:
  source_only:
    miou: 37.1
    note: "with its temporal fusion"
    iou: [56.7, 18.7, 78.7, 6.0, 22.0, 15.6, 81.6, 18.3, 80.4, 59.9, 66.3, 4.5, 16.8, 20.4, 10.3]
  advent:
    miou: 41.2
    note: "recalled, not verified"
  pixmatch:
    miou: 46.7
    note: "as re-implemented for video by TPS"
    iou: [79.4, 26.1, 84.6, 16.6, 28.7, 23.0, 85.0, 30.1, 83.7, 58.6, 75.8, 34.2, 45.7, 16.6, 12.4]
  da_vsn:
    miou: 47.8
    iou: [86.8, 36.7, 83.5, 22.9, 30.2, 27.7, 83.6, 26.7, 80.3, 60.0, 79.1, 20.3, 47.2, 21.2, 11.4]
  tps:
    miou: 48.9
    iou: [82.4, 36.9, 79.5, 9.0, 26.3, 29.4, 78.5, 28.2, 81.8, 61.2, 80.2, 39.8, 40.3, 28.5, 31.7]
  stcl:
    miou: 56.2
    note: "started from a trained TPS"
    iou: [91.6, 51.4, 87.0, 24.1, 32.3, 37.2, 84.1, 28.4, 84.8, 64.4, 85.7, 41.4, 46.5, 34.0, 49.6]
  QuadMix ViT:
    miou: 58.2
    note: "MiT-B5, DAFormer head"
