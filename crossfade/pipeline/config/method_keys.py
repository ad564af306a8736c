"""Scripts for release 0.7.0 give the default entries of a new project keys of the methods `stcl` and `supervised`."""

import logging
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

from crossfade.core.errors import UserError
from crossfade.methods import method_config
from crossfade.pipeline.config.presets import KEY, merged, preset, with_presets
from crossfade.pipeline.config.students import ADAPTED, CONTROL, ON_GPU, STUDENTS, TUNED, TUNED_CONTROL

_log = logging.getLogger(__name__)

WITHOUT_CACHE = {"whole_frames": 0.0, "self_training": 1.0}
"""What `stcl` needs on an encoder that learns."""

Entry = dict[str, Any]


def with_fitting_methods(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Do what `with_presets` does, but give an entry its earlier method if only that accepts the entry's own keys."""
    resolved = with_presets(raw)
    for where, own, entry, earlier in _default_entries(raw, resolved):
        if isinstance(keys := own.get("method", {}), dict) and ("temporal" in own or not _is_valid(entry["method"])):
            method = merged(earlier, keys)
            if _is_valid(method):
                entry["method"] = method
                _say_once(where, method["name"])
    return resolved


def _default_entries(raw: Mapping[str, Any], resolved: Mapping[str, Any]) -> Iterator[tuple[str, Entry, Entry, Entry]]:
    """Yield the place of each, its own keys, the resolved ones, and its earlier method."""
    students = STUDENTS[TUNED], ON_GPU[TUNED]
    for name, own in _naming(raw.get("recipes"), TUNED_CONTROL, *(each.recipe for each in students)):
        if name in (ADAPTED, CONTROL) and own.keys() & {"method", "temporal"}:
            earlier = preset("recipes", name)["method"] | (WITHOUT_CACHE if name == ADAPTED else {})
            yield f"recipes.{name}", own, resolved["recipes"][name], earlier
    for name, own in _naming(raw.get("networks"), *(each.network[KEY] for each in students)):
        if isinstance(first := own.get("pretraining"), dict) and "method" in first:
            earlier = preset("networks", "dinov2_detail")["pretraining"]["method"]
            yield f"networks.{name}.pretraining", first, resolved["networks"][name]["pretraining"], earlier


def _naming(section: object, *presets: str) -> list[tuple[str, Entry]]:
    entries = section.items() if isinstance(section, dict) else ()
    return [(name, each) for name, each in entries if isinstance(each, dict) and each.get(KEY) in presets]


def _is_valid(method: Entry) -> bool:
    try:
        method_config(method)
    except (UserError, ValueError):  # the validation of the whole file reports it
        return False
    return True


@cache
def _say_once(where: str, method: str) -> None:
    _log.warning("%s has keys that the method mean_teacher does not take, so it trains with %s", where, method)
