"""The networks that `crossfade adapt` and `crossfade init` offer as students."""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Student(NamedTuple):
    """A network that learns from a teacher.

    Attributes:
        recipe: the preset that trains it.
        network: its entry of `networks` in params.yaml, with a new head.
        for_streets: the model that comes with crossfade, from which it starts if that one knows all classes.
    """

    recipe: str
    network: Mapping[str, Any]
    for_streets: str


DETAILED, FROZEN, LITE = "dinov2-detail", "dinov2-small", "lite0"
TUNED = "dinov2-tuned"
WITH_DETAIL = DETAILED, TUNED
"""The students with a detail branch, which need a source. The second one is the default, and its encoder learns."""
STUDENTS = {
    DETAILED: Student("detail_stcl", {"preset": "dinov2_detail"}, "street-dinov2"),
    TUNED: Student("tuned_mean_teacher", {"preset": "dinov2_tuned"}, "street-dinov2"),
    FROZEN: Student("dinov2_head", {"kind": "frozen_vit", "encoder": "vit_small_patch14_dinov2"}, "street-dinov2"),
    LITE: Student(
        "dinov2_stcl",
        {
            "kind": "deeplab",
            "encoder": "tf_efficientnet_lite0",
            "pretrained": True,
            "output_stride": 32,
            "skips": [16, 8, 4],
            "channels": 96,
        },
        "street-lite0",
    ),
}
"""The students by the values of `--student`."""
ON_GPU = {
    DETAILED: Student("base_detail_stcl", {"preset": "dinov2_base_detail"}, "street-dinov2-base"),
    TUNED: Student("base_mean_teacher", {"preset": "dinov2_base_tuned"}, "street-dinov2-base"),
}
"""What takes their place with the budget of a GPU."""
BUDGETS = ("laptop", "gpu")
"""The values of `--budget`. The second applies the preset of that name."""
MEMORY_RECIPE = "dinov2_memory"
"""The preset that adds a memory of key frames to those on DINOv2."""
ADAPTED, CONTROL = "detail_stcl", "detail_source"
"""What a new project calls the default recipe and its control. Scripts use these names, whichever presets they have."""
TUNED_CONTROL = "tuned_source"
"""The preset that trains the default student on the source alone."""
DISTILLED, SMALL_NETWORK = "distilled", "small"
"""The names in params.yaml of the recipe and the network that `--distill` adds."""
SMALL = Student(DISTILLED, {"preset": "mobilenet"}, "street-lite0")
"""That network. Minutes are too short for a new one to learn a street's poles, signs and people."""
