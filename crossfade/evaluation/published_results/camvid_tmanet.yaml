source: TMANet's README
rule: not stated
results:
  tmanet: {miou: 76.5, note: "ResNet-50; mean over 12 classes, void among them"}
