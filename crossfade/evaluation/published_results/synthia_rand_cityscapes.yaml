source: the tables of UDASS's README; 16 classes
rule: not stated
classes: [road, sidewalk, building, wall, fence, pole, traffic light, traffic sign, vegetation, sky, person, rider, car, bus, motorcycle, bicycle]
results:
  source_only:
    miou: 29.5
    note: "printed as the mean over 13 classes, and the other way round"
    iou: [36.3, 14.6, 68.8, 9.2, 0.2, 24.4, 5.6, 9.7, 69.0, 79.4, 52.5, 11.3, 49.8, 9.5, 11.0, 20.7]
  quadmix:
    miou: 62.6
    iou: [88.5, 52.9, 87.1, 3.7, 1.4, 56.2, 62.7, 59.2, 87.2, 89.0, 79.1, 55.8, 87.9, 61.7, 58.1, 71.2]
  quadmix_mit_b5:
    miou: 67.5
    iou: [88.1, 51.2, 88.9, 46.7, 7.9, 58.6, 64.7, 63.7, 88.1, 93.9, 81.3, 56.6, 90.3, 66.9, 66.8, 66.0]
