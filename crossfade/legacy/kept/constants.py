"""Constants of earlier releases that crossfade does not use, kept for programs that import them."""

RENAMED = {"motion": "optical_flow"}
"""Former names of sections."""

LONG = 500
"""Number of frames above which ONNX Runtime saves more time than the export of the network takes (10 to 40 s)."""

MOVED_OPTIONS = {
    "student_statistics": "batch_norm.student",
    "target_statistics": "batch_norm.statistics (false is now `moving`)",
    "statistics_batches": "batch_norm.batches",
    "source_share": "batch_norm: {statistics: blend, source_share: …}",
    "teacher.statistics": "batch_norm.statistics (`student` is now `moving`, `fixed` is now `source`)",
    "teacher.statistics_momentum": "batch_norm.momentum",
    "teacher.statistics_batches": "batch_norm.batches",
    "teacher.source_share": "batch_norm: {statistics: blend, source_share: …}",
    "teacher.start_from_target_statistics": "batch_norm.statistics (false is now `moving` or `source`)",
    "teacher.final_target_statistics": "batch_norm.statistics (false is now `moving` or `source`)",
    "motion_share": "optical_flow_share",
    "labels.over_motion": "labels.over_optical_flow",
    "mixing.mix_motion": "mixing.mix_optical_flow",
    "mixing.motion_mask": "mixing.optical_flow_mask",
    "color_transfer": "color_transfer_probability (0: off)",
    "strong_aug": "augment: legacy_wrap",
    "rare_classes.on": "rare_classes: null (off) or rare_classes: {} (on)",
}
"""Options that have a new name, as `key` or `section.key`, and that name."""

PAUSES = (1.0, 60.0)
"""The first and the longest pause between retries, in seconds; the pause doubles each time."""

INIT_SIZE = (480, 640)
"""(H, W) at which a new project reads 4:3 frames."""
