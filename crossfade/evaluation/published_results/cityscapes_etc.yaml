source: ETC's README; TC is its own measure (FlowNet2, labels warped bilinearly), not this report's
rule: not stated
results:
  source_only: {miou: 69.79, note: "TC 68.50"}
  etc: {miou: 71.72, note: "TC 69.99"}
  etc_distilled: {miou: 73.06, note: "TC 70.56"}
