"""The keys that earlier releases wrote into params.yaml and model.json, and their translation to the present ones."""

import copy
import json
from collections.abc import Iterable, Mapping
from typing import Any, TypeVar

from crossfade.core.errors import UserError
from crossfade.core.migrations.retired import RETIRED

KEYS = {
    "colour_transfer": "color_transfer",
    "colour_transfer_probability": "color_transfer_probability",
    "colours": "colors",
    "labelled": "labeled",
    "labeller": "labeler",
    "mix_motion": "mix_optical_flow",
    "motion": "optical_flow",
    "motion_mask": "optical_flow_mask",
    "motion_share": "optical_flow_share",
    "optimiser": "optimizer",
    "over_motion": "over_optical_flow",
}
"""Renamed keys, as {old: new}, at any depth of params.yaml and model.json."""

VALUES = {("label_form", "colours"): "colors", ("stage", "motion"): "optical_flow"}
"""Renamed values in params.yaml, as {(current key, old value): new value}."""

OPTIONS: tuple[tuple[str, Any, dict[str, Any]], ...] = (
    ("target_statistics", False, {"batch_norm.statistics": "moving"}),
    ("target_statistics", True, {}),
    ("teacher.statistics", "student", {"batch_norm.statistics": "moving"}),
    ("teacher.statistics", "fixed", {"batch_norm.statistics": "source"}),
    ("teacher.statistics", "target", {}),
    ("teacher.start_from_target_statistics", False, {"batch_norm.statistics": "moving"}),
    ("teacher.start_from_target_statistics", True, {}),
    ("teacher.final_target_statistics", False, {"batch_norm.statistics": "moving"}),
    ("teacher.final_target_statistics", True, {}),
    ("source_share", 0, {"batch_norm.statistics": "target"}),
    ("source_share", ..., {"batch_norm.statistics": "blend", "batch_norm.source_share": ...}),
    ("teacher.source_share", 0, {"batch_norm.statistics": "target"}),
    ("teacher.source_share", ..., {"batch_norm.statistics": "blend", "batch_norm.source_share": ...}),
    ("statistics_batches", ..., {"batch_norm.batches": ...}),
    ("teacher.statistics_batches", ..., {"batch_norm.batches": ...}),
    ("teacher.statistics_momentum", ..., {"batch_norm.momentum": ...}),
    ("student_statistics", ..., {"batch_norm.student": ...}),
    ("color_transfer", "histogram", {}),
    ("color_transfer", "off", {"color_transfer_probability": 0.0}),
    ("strong_aug", "correct", {}),
    ("strong_aug", "legacy_wrap", {"augment": "legacy_wrap"}),
    ("masked.weight", 0, {"masked": None}),
    ("feature_distance.weight", 0, {"feature_distance": None}),
    ("rare_classes.on", False, {"rare_classes": None}),
    ("rare_classes.on", True, {}),
)
"""Replaced options of methods, as (old option, its value, the equivalent current options).

`...` matches any value and passes it on. If several entries set the same current option, the first one wins.
"""

CONSTANTS = {
    "alignment.margin": 0.2,
    "alignment.memory": 0.9,
    "alignment.min_pixels": 5,
    "alignment.separation": 0.5,
    "consistency_of": "own",
    "discriminator_clip": 1.0,
    "feature_distance.ratio": 0.75,
    "labels.rare_below": 0.02,
    "masked.frames": "all",
    "mixing.tail_below": 0.02,
    "mixing.tail_capacity": 8,
    "mixing.target_classes": 2,
    "source_classes": 2,
    "tail_below": 0.02,
    "tail_capacity": 8,
    "target_classes": 2,
    "templates": "previous",
}
"""Removed options of methods, with the only value that is still accepted for each."""

MODEL_PARTS = {"network": "frame"}
"""Renamed keys in the entry `model` of model.json."""

WEIGHTS = {"temporal.motion.": "temporal.optical_flow."}
"""Renamed prefixes of state dict keys."""

NAMED = ("pairs", "data_sets", "optical_flow", "networks", "recipes", "continued", "teachers", "label_spaces")
"""Sections of params.yaml whose own keys are names that the user has chosen."""

KINDS = (
    *("street", "camvid", "cityscapes", "synthia", "viper", "vspw", "bdd", "footage"),
    *("deeplab", "deeplab_v2", "deeplab_xception", "psp", "correction", "segformer", "daformer", "fcn", "hrda"),
    *("none", "fusion", "tmanet", "dtern", "davss"),
    *("supervised", "adabn", "self_training", "stcl", "tps", "advent", "da_vsn", "pixmatch", "mic", "quadmix", "etc"),
)
"""The kinds and methods that had keys of `KEYS` or `OPTIONS`; those of a user's own classes are left alone."""

BUILT_IN = (
    *KINDS,
    *("synthia_rand", "gta5", "folder", "frozen_vit", "detailed_vit", "own", "residual", "foundation", "model"),
    *("mean_teacher", "frozen_head", "temporal_only", "memory"),
)
"""The kinds and methods to which `RETIRED` applies."""

Weight = TypeVar("Weight")


def upgraded_description(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Translate the content of a model.json to the current keys."""
    description = {KEYS.get(key, key): value for key, value in raw.items()}
    if isinstance(description.get("model"), Mapping):
        parts = renamed({MODEL_PARTS.get(key, key): value for key, value in description["model"].items()}, "model.")
        for part, section in (("frame", "networks.*"), ("temporal", "networks.*.temporal")):
            if part in parts:
                parts[part] = without_retired(parts[part], section, f"model.{part}.")
        if isinstance(frame := parts.get("frame"), dict) and "inner" in frame:
            frame["inner"] = without_retired(frame["inner"], "networks.*", "model.frame.inner.")
        description["model"] = parts
    return description


def upgraded_weights(weights: Mapping[str, Weight]) -> dict[str, Weight]:
    """Translate the keys of a model's state dict to the current names."""
    result = {}
    for name, weight in weights.items():
        for earlier, present in WEIGHTS.items():
            if name.startswith(earlier):
                name = present + name.removeprefix(earlier)
        result[name] = weight
    return result


def without_retired(options: Any, section: str, place: str = "") -> Any:
    """Return a copy of stored options without those of `RETIRED`; anything but a mapping is returned as it is.

    Args:
        section: how the keys of these options begin in `RETIRED`, such as "method" or "teachers.*".
        place: what an error writes before the option.

    Raises:
        UserError: a retired option has another value than the one that remains.
    """
    if not isinstance(options, Mapping):
        return options
    result, kind = copy.deepcopy(dict(options)), options.get("name" if section == "method" else "kind")
    if kind is None or kind in BUILT_IN:
        starts = f"{section}.", f"{section.replace('*', f'<{kind}>')}."
        for option, value in RETIRED.items():
            for start in starts:
                if option.startswith(start):
                    _drop(result, option.removeprefix(start), value, place)
    return result


def renamed(value: Any, place: str = "", named: Iterable[str] = ()) -> Any:
    """Translate the keys, values and method options in nested mappings and lists to the current names.

    Args:
        place: the dotted path of `value`, for errors.
        named: keys of `value` whose own keys are names chosen by the user.

    Raises:
        UserError: a key is present under both names, or a removed option has a value that is not supported.
    """
    if isinstance(value, list):
        return [renamed(entry, place) for entry in value]
    if not isinstance(value, Mapping):
        return value
    if not named and value.get("kind", KINDS[0]) not in KINDS:
        return copy.deepcopy(value)
    result: dict[str, Any] = {}
    for key, entry in value.items():
        present: Any = KEYS.get(key, key)
        where = f"{place}{present}."
        if present != key and present in value:
            raise UserError(f"{place}{key} has been renamed to {present}, and both are given: remove {place}{key}")
        if isinstance(entry, str) and (present, entry) in VALUES:
            result[present] = VALUES[present, entry]
        elif present in named and isinstance(entry, Mapping):
            result[present] = {name: renamed(each, f"{where}{name}.") for name, each in entry.items()}
        elif present == "method" and isinstance(entry, Mapping):
            result[present] = _renamed_method(entry, where)
        else:
            result[present] = renamed(entry, where)
    return result


def _renamed_method(given: Mapping[str, Any], place: str) -> dict[str, Any]:
    """Translate a method's options: apply `OPTIONS` and drop `CONSTANTS`."""
    if given.get("name") not in KINDS:
        return copy.deepcopy(dict(given))
    options: dict[str, Any] = renamed(given, place)
    new: dict[str, Any] = {}
    for option, value, present in OPTIONS:
        holder, key = _holder(options, option)
        if key not in holder or (value is not ... and holder[key] != value):
            continue
        if "batch_norm" in options and any(name.startswith("batch_norm.") for name in present):
            raise UserError(
                f"{place}{option} has moved into {place}batch_norm, and both are given: remove {place}{option}"
            )
        found = holder.pop(key)
        same = {name: found if known is ... else known for name, known in present.items()}
        if not same.keys() & new.keys():
            new |= same
    for option, value in CONSTANTS.items():
        _drop(options, option, value, place)
    for option, value in new.items():
        section, _, key = option.rpartition(".")
        (options.setdefault(section, {}) if section else options)[key] = value
    return options


def _drop(options: dict[str, Any], option: str, value: object, place: str) -> None:
    """Remove a dotted option, which must have this value, unless that is `...`."""
    holder, key = _holder(options, option)
    if key in holder and holder.pop(key) != value and value is not ...:
        written = value if isinstance(value, str) else json.dumps(value)
        raise UserError(f"{place}{option} is no longer an option, and is always {written}: remove it")


def _holder(options: dict[str, Any], option: str) -> tuple[dict[str, Any], str]:
    """Return the mapping that would hold a dotted option such as `teacher.decay`, and the option's key in it."""
    *sections, key = option.split(".")
    for section in sections:
        options = inner if isinstance(inner := options.get(section), dict) else {}
    return options, key
