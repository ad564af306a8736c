"""The project on which a GPU is checked: the recipe of its budget, with short trainings on rendered streets."""

import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from crossfade.core.yaml_files import dump, parse
from crossfade.models.frame.encoder_weights import HUB
from crossfade.models.frozen.encoder import ENCODERS
from crossfade.models.hub import cached_files
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.presets import merged
from crossfade.teachers.names.siglip import SIGLIP
from crossfade.teachers.published import WEIGHTS, Helper
from crossfade.teachers.regions.sam import SAM

PAIR, NETWORK = "street", "dinov2_base"
TESTS = Path(__file__).parents[3] / "tests"


@dataclass(frozen=True)
class Scale:
    """How large the checks are.

    Attributes:
        size, crop: (H, W) of the frames and of the crops.
        steps: of each training in the pipeline, and of each other method.
        compiled_steps: of the training that is compiled.
        frames: that the teacher labels.
        encoders: the changes to the default recipe's network, to the teacher's, and to the convolutional one.
    """

    size: tuple[int, int] = (640, 848)
    crop: tuple[int, int] = (448, 448)
    batch: int = 8
    steps: int = 30
    compiled_steps: int = 300
    frames: int = 8
    encoders: Mapping[str, Mapping[str, Any]] = field(default_factory=lambda: {"student": {}, "teacher": {}, "cnn": {}})


_VIT = {"encoder": "test_vit", "pretrained": False}
FULL = Scale()
TOY = Scale(
    (64, 128), (32, 64), 2, 2, 5, 2, {"student": _VIT, "teacher": _VIT, "cnn": {"encoder": "test_efficientnet"}}
)


def params_text(scale: Scale) -> tuple[str, list[str]]:
    """Return a params.yaml, and the names of the models in it that have random weights, for lack of published ones."""
    params, streets = (parse(experiment_text(name)) for name in ("viper_cityscapes_dinov2", "street"))
    clips, training = {"videos": 2, "frames": 6}, {"steps": scale.steps, "batch": scale.batch, "crop": [*scale.crop]}
    rendered = {"size": [min(144, scale.size[0]), min(192, scale.size[1])], "splits": {"train": clips}}
    data_sets = {name: each | rendered for name, each in streets["data_sets"].items()}
    data_sets["street_camera"]["splits"] = {"train": clips, "val": clips | {"videos": 1}}
    network = merged(params["networks"][NETWORK], {"pretraining": {"training": training}, **scale.encoders["student"]})
    head = {"source_steps": 10 * scale.steps, "target_steps": scale.steps}
    shorter = {"size": [*scale.size], "frames": scale.frames, "source_frames": scale.frames, "label_every": None}
    teacher = merged(params["teachers"]["dinov2"], shorter | {"head": head, **scale.encoders["teacher"]})
    missing = []
    for name, entry in (("dinov2-base", network), ("dinov2-small", teacher)):
        if not entry.get("pretrained", True) or not cached_files(HUB[ENCODERS[name]].repository, [WEIGHTS]):
            entry["pretrained"] = False
            missing.append(name)
    for helper in (SIGLIP, SAM):
        if scale is TOY or not all(cached_files(each.repository, helper.files) for each in helper.models.values()):
            teacher[helper.option] = str(_tiny(helper))
            missing.append(f"a tiny {helper.title}")
    sections = params | {
        "pairs": {PAIR: streets["pairs"][PAIR] | {"size": [*scale.size]}},
        "data_sets": data_sets,
        "optical_flow": streets["optical_flow"],
        "networks": {NETWORK: network},
        "teachers": {"dinov2": teacher},
        "recipes": {name: merged(params["recipes"][name], {"training": training}) for name in ("control", "adapted")},
        "continued": {},
    }
    return dump(sections, sort_keys=False), missing


def _tiny(helper: Helper) -> Path:
    """Return the folder of the random model that stands in for SigLIP or SAM in the tests."""
    sys.path.append(str(TESTS))
    from helpers.tiny_sam import tiny_sam
    from helpers.tiny_siglip import tiny_siglip

    return tiny_siglip() if helper is SIGLIP else tiny_sam()
