"""The retired options of networks, methods and trainings."""

RETIRED: dict[str, object] = {
    "method.batch_norm.momentum": 0.05,
    "method.batch_norm.source_share": 0.5,
    "method.class_decay": 0.0,
    "method.class_power": 0.3,
    "method.cross_domain": True,
    "method.discrepancy": 1.0,
    "method.distillation.decay": ...,
    "method.guards.collapse.action": "stop",
    "method.guards.collapse.drop": 0.1,
    "method.guards.collapse.every": 25,
    "method.guards.collapse.min_share": 0.01,
    "method.intra_domain": True,
    "method.labels.class_decay": 0.0,
    "method.mixed_weight": 1.0,
    "method.spatial": 1.0,
    "method.stage": "all",
    "method.teacher.flip": False,
    "networks.*.freeze_bn": ...,  # it changes no prediction, so a model that was trained without it still loads
}
