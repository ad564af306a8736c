source: the tables of UDASS's README
rule: not stated
classes: [road, sidewalk, building, wall, fence, pole, traffic light, traffic sign, vegetation, terrain, sky, person, rider, car, truck, bus, train, motorcycle, bicycle]
results:
  source_only:
    miou: 32.9
    iou: [63.3, 15.7, 59.4, 8.6, 15.2, 18.3, 26.9, 15.0, 80.5, 15.3, 73.0, 51.0, 17.7, 59.7, 28.2, 33.1, 3.5, 23.2, 16.7]
  quadmix:
    miou: 66.8
    iou: [97.1, 78.0, 90.4, 49.7, 40.3, 53.4, 61.7, 70.9, 90.7, 49.7, 92.9, 77.9, 53.9, 93.5, 72.4, 65.9, 0.7, 60.5, 68.5]
  quadmix_mit_b5:
    miou: 76.1
    iou: [97.5, 80.9, 91.6, 62.3, 57.6, 58.2, 64.5, 71.2, 91.7, 52.3, 94.3, 80.0, 55.9, 94.6, 86.3, 90.5, 82.3, 65.1, 68.1]
