source: TMANet's README
rule: not stated
results:
  tmanet: {miou: 80.3, note: "ResNet-50, whole val set"}
