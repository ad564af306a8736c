"""Renamed keys and options in files and on command lines. An old name keeps working, with a warning.

The tables come first: keys of params.yaml and of models, options of methods, and commands. Code that reads such names
passes them through the functions below.
"""

import json
import logging
import os
import shlex
from argparse import ArgumentTypeError
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any, TypeVar

from crossfade.core.errors import UserError, error_context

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

LEFT_OUT = {"seeds": [0], "adaptation": {}}
"""Defaults for the sections that an old params.yaml, recognized by its key `motion`, may lack."""

MODEL_PARTS = {"network": "frame"}
"""Renamed keys in the entry `model` of model.json."""

WEIGHTS = {"temporal.motion.": "temporal.optical_flow."}
"""Renamed prefixes of state dict keys."""

COMMAND_OPTIONS = {"--motion": "--optical-flow", "--optical_flow": "--optical-flow"}
"""Renamed command-line options."""

STAGES = {"motion": "optical_flow"}
"""Renamed stages of dvc.yaml."""

SRUN = {"-A": "account", "-c": "cpus-per-task", "-p": "partition", "-q": "qos", "-t": "time"}
"""Short options of srun, which `--launch` may have, and the long ones that `--on slurm:` takes."""

NAMED = ("pairs", "data_sets", "optical_flow", "networks", "recipes", "continued")
"""Sections of params.yaml whose own keys are names that the user has chosen."""

KINDS = (
    *("street", "camvid", "cityscapes", "synthia", "viper", "vspw", "bdd", "footage"),
    *("deeplab", "deeplab_v2", "deeplab_xception", "psp", "correction", "segformer", "daformer", "fcn", "hrda"),
    *("none", "fusion", "tmanet", "dtern", "davss"),
    *("supervised", "adabn", "self_training", "stcl", "tps", "advent", "da_vsn", "pixmatch", "mic", "quadmix", "etc"),
)
"""The built-in kinds and methods whose options are translated; those of a user's own classes are left alone."""

Weight = TypeVar("Weight")

_log = logging.getLogger(__name__)


def present_params(content: Mapping[str, Any]) -> dict[str, Any]:
    """Translate the content of a params.yaml to the current names, with one warning that lists the old ones.

    Raises:
        UserError: a key is present under both names, or a removed option has a value that is no longer supported.
    """
    changes: dict[str, str] = {}
    with error_context("params.yaml"):
        result: dict[str, Any] = _present(content, "", changes, NAMED)
    if "motion" in content:
        result = LEFT_OUT | result
    if result.pop("published", None):
        changes["published"] = "the results that a pair names come with crossfade"
    _warn("params.yaml", changes)
    return result


def present_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Translate a method's options to the current names; warnings and errors are those of `present_params`."""
    changes: dict[str, str] = {}
    result = _present_method(options, "", changes)
    _warn(f"method {options.get('name')}", changes)
    return result


def upgraded_description(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Translate the content of a model.json to the current keys."""
    description = {KEYS.get(key, key): value for key, value in raw.items()}
    if isinstance(description.get("model"), Mapping):
        parts = {MODEL_PARTS.get(key, key): value for key, value in description["model"].items()}
        description["model"] = _present(parts, "model.", {})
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


def present_words(words: Sequence[str]) -> list[str]:
    """Translate a command line's options to the current names; raises UserError if one is given under both names."""
    end = words.index("--") if "--" in words else len(words)
    given = [word.partition("=") for word in words[:end]]
    changes = {name: COMMAND_OPTIONS[name] for name, _, _ in given if name in COMMAND_OPTIONS}
    for earlier, present in changes.items():
        if any(name == present for name, _, _ in given):
            raise UserError(f"{earlier} has been renamed to {present}, and both are given: leave out {earlier}")
    _warn("options", changes)
    return [*(changes.get(name, name) + equals + value for name, equals, value in given), *words[end:]]


@cache
def warn_once(line: str) -> None:
    """Log a warning once per process; under DVC, only the first stage, `versions`, logs it."""
    if os.environ.get("DVC_STAGE", "versions") == "versions":
        _log.warning(line)


def present_target(target: str) -> str:
    """Translate a DVC target such as `motion@street_plain` to the current stage name; used as an argparse type."""
    stage, at, entry = target.partition("@")
    if stage in STAGES:
        warn_once(f"the stage {stage} has been renamed to {STAGES[stage]}")
    return STAGES.get(stage, stage) + at + entry


def present_launch(command: str) -> str:
    """Translate the srun command of the old option `--launch` to a value for `--on`; used as an argparse type.

    >>> present_launch("srun --gpus={gpus} -p gpu --time=4:00:00")
    'slurm:partition=gpu,time=4:00:00'

    Raises:
        ArgumentTypeError: it is another command than Slurm's, or an option of it has no value.
    """
    program, *words = shlex.split(command) or [""]
    parts = [part for word in words for part in word.split("=", 1)]
    names, values = parts[::2], parts[1::2]
    if program != "srun" or len(names) != len(values) or not all(name.startswith("-") for name in names):
        raise ArgumentTypeError(
            f"'{command}' is not a supported srun command: use --on slurm:partition=NAME to run each stage as a Slurm "
            "job, or --on ray:ADDRESS for a Ray cluster"
        )
    given = zip(names, values, strict=True)  # without the number of GPUs, which every stage has in dvc.yaml
    options = [f"{SRUN.get(name, name.lstrip('-'))}={value}" for name, value in given if "{gpus}" not in value]
    present = f"slurm:{','.join(options)}" if options else "slurm"
    warn_once(f"--launch is deprecated but still works: use --on {present}")
    return present


def _warn(subject: str, changes: Mapping[str, str]) -> None:
    """Log one warning that lists the old names and their replacements, if there are any."""
    if changes:
        listed = ", ".join(f"{earlier} → {present}" for earlier, present in changes.items())
        warn_once(f"{subject}: these deprecated names still work, but have been replaced: {listed}")


def _present(value: Any, place: str, changes: dict[str, str], named: Iterable[str] = ()) -> Any:
    """Translate the keys, values and method options in nested mappings and lists to the current names.

    Args:
        place: the dotted path of `value`, for errors.
        changes: receives each old name that was found, with its replacement.
        named: keys of `value` whose own keys are names chosen by the user.
    """
    if isinstance(value, list):
        return [_present(entry, place, changes) for entry in value]
    if not isinstance(value, Mapping):
        return value
    if value.get("kind", KINDS[0]) not in KINDS:
        return dict(value)
    result: dict[str, Any] = {}
    for key, entry in value.items():
        present: Any = KEYS.get(key, key)
        where = f"{place}{present}."
        if present != key:
            if present in value:
                raise UserError(f"{place}{key} has been renamed to {present}, and both are given: remove {place}{key}")
            changes[key] = present
        if isinstance(entry, str) and (present, entry) in VALUES:
            result[present] = VALUES[present, entry]
            changes[f"{present}: {entry}"] = result[present]
        elif present in named and isinstance(entry, Mapping):
            result[present] = {name: _present(each, f"{where}{name}.", changes) for name, each in entry.items()}
        elif present == "method" and isinstance(entry, Mapping):
            result[present] = _present_method(entry, where, changes)
        else:
            result[present] = _present(entry, where, changes)
    return result


def _present_method(given: Mapping[str, Any], place: str, changes: dict[str, str]) -> dict[str, Any]:
    """Translate a method's options: apply `OPTIONS` and drop `CONSTANTS`. The arguments are those of `_present`."""
    if given.get("name") not in KINDS:
        return dict(given)
    options: dict[str, Any] = _present(given, place, changes)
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
        changes[f"{option}: {_yaml(found)}"] = ", ".join(f"{n}: {_yaml(v)}" for n, v in same.items()) or "now built in"
        if not same.keys() & new.keys():
            new |= same
    for option, value in CONSTANTS.items():
        holder, key = _holder(options, option)
        if key in holder:
            if holder.pop(key) != value:
                raise UserError(f"{place}{option} is no longer an option, and is always {_yaml(value)}: remove it")
            changes[f"{option}: {_yaml(value)}"] = "now built in"
    for option, value in new.items():
        section, _, key = option.rpartition(".")
        (options.setdefault(section, {}) if section else options)[key] = value
    return options


def _holder(options: dict[str, Any], option: str) -> tuple[dict[str, Any], str]:
    """Return the mapping that would hold a dotted option such as `teacher.decay`, and the option's key in it."""
    section, _, key = option.rpartition(".")
    holder = options.get(section) if section else options
    return (holder if isinstance(holder, dict) else {}), key


def _yaml(value: Any) -> str:
    """Format a value as it is written in params.yaml."""
    return value if isinstance(value, str) else json.dumps(value, default=str)
