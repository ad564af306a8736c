source: the tables of TPS (ECCV 2022) and of STCL's and UDASS's READMEs; 11 classes, fence trained but not scored
rule: best of up to 400 checkpoints on the evaluation set
classes: [road, sidewalk, building, pole, traffic light, traffic sign, vegetation, sky, person, rider, car]
results:
  source_only:
    miou: 38.3
    note: "with its temporal fusion"
    iou: [56.3, 26.6, 75.6, 25.5, 5.7, 15.6, 71.0, 58.5, 41.7, 17.1, 27.9]
  advent:
    miou: 42.7
    note: "recalled, not verified"
  pixmatch:
    miou: 51.0
    note: "as re-implemented for video by TPS"
    iou: [90.2, 49.9, 75.1, 23.1, 17.4, 34.2, 67.1, 49.9, 55.8, 14.0, 84.3]
  da_vsn:
    miou: 49.5
    iou: [89.4, 31.0, 77.4, 26.1, 9.1, 20.4, 75.4, 74.6, 42.9, 16.1, 82.4]
  tps:
    miou: 53.8
    iou: [91.2, 53.7, 74.9, 24.6, 17.9, 39.3, 68.1, 59.7, 57.2, 20.3, 84.5]
  stcl:
    miou: 61.5
    note: "started from a trained TPS"
    iou: [90.8, 39.9, 83.2, 33.2, 30.1, 50.7, 84.8, 82.3, 61.2, 32.7, 87.4]
  QuadMix ViT:
    miou: 67.2
    note: "MiT-B5, DAFormer head"
