"""Translate the content of a params.yaml of an earlier release, so that it describes the same trainings."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.migrations.keys import NAMED, renamed, without_retired
from crossfade.core.yaml_files import parse, read_text

PRESETS = Path(__file__).with_name("presets.yaml")
FOLDER_KEYS, FOOTAGE_KEYS = ("root", "archives", "fetch", "more_roots"), ("videos", "found", "labels_root")
"""The keys of a data set that belong in paths.yaml: those of the kind `footage`, and of all others."""
FROM_THE_VOTE = ("tuned_mean_teacher", "base_mean_teacher")
"""The presets that say `start_from: best_student`."""
WITH_RATES = (*FROM_THE_VOTE, "tuned_source", "dinov2_memory", "distilled")
"""The presets of recipes that take no setting from the networks for which they are made."""

Entry = dict[str, Any]


def is_of_old_release(content: Mapping[str, Any]) -> bool:
    """Tell whether the content was written for release 0.8.0 or earlier, in which `continued` was a list."""
    return "motion" in content or isinstance(content.get("continued"), list)


def upgraded_params(content: Mapping[str, Any], has_old_files: bool = False) -> Entry:
    """Return the content with the keys of this release; that of this release is returned unchanged.

    Defaults that have changed since release 0.8.0 are written out if the project `has_old_files`, or if the content
    `is_of_old_release`. Malformed entries are left for the validation to report.

    Raises:
        UserError: a key is present under two names, or a retired option has a value that is not supported.
    """
    is_old = has_old_files or is_of_old_release(content)
    params: Entry = renamed(content, named=NAMED)
    if is_old:
        for section, default in (("seeds", [0]), ("adaptation", {}), ("continued", {})):
            params.setdefault(section, default)
    for section in ("published", "budget"):
        params.pop(section, None)
    if isinstance(params.get("continued"), list):
        params["continued"] = _by_name(params["continued"])
    presets = parse(read_text(PRESETS))
    for section, kind in (("networks", "networks"), ("recipes", "recipes"), ("continued", "recipes")):
        for name, entry in _entries(params, section):
            params[section][name] = _written_out(entry, presets[kind])
    _retire(params)
    if is_old:
        _keep_defaults(params)
    return params


def without_places(params: Mapping[str, Any]) -> tuple[Entry, dict[str, Entry]]:
    """Split off where the data sets are; returns the rest, and the entries for paths.yaml."""
    rest, places = dict(params), {}
    for name, entry in _entries(params, "data_sets"):
        keys = FOOTAGE_KEYS if entry.get("kind") == "footage" else FOLDER_KEYS
        if place := {key: value for key, value in entry.items() if key in keys}:
            places[name] = place
            rest["data_sets"] = rest["data_sets"] | {name: {k: v for k, v in entry.items() if k not in place}}
    return rest, places


def is_outdated(content: Mapping[str, Any]) -> bool:
    """Tell whether `upgraded_params` has something to do or to say."""
    try:
        return upgraded_params(content) != content
    except UserError:  # `crossfade update` reports it
        return True


def _entries(params: Mapping[str, Any], section: str) -> Iterator[tuple[str, Entry]]:
    entries = params.get(section)
    for name, entry in [*entries.items()] if isinstance(entries, dict) else ():
        if isinstance(entry, dict):
            yield name, entry


def _by_name(recipes: list[Any]) -> dict[str, Entry]:
    named = {each["name"]: each for each in recipes if isinstance(each, dict) and isinstance(each.get("name"), str)}
    if len(named) < len(recipes):
        raise UserError("continued: give every recipe a `name` of its own")
    return {name: {key: value for key, value in each.items() if key != "name"} for name, each in named.items()}


def _written_out(entry: Entry, presets: Mapping[str, Entry]) -> Entry:
    """Return an entry with the values of its preset, if that is one of `presets`."""
    if str(entry.get("preset")) not in presets:
        return entry
    own = {key: value for key, value in entry.items() if key != "preset"}
    return _filled(own, _written_out(presets[entry["preset"]], presets))


def _filled(own: Any, preset: Any) -> Any:
    if not (isinstance(own, dict) and isinstance(preset, dict)):
        return own
    return {key: _filled(own[key], preset.get(key)) if key in own else preset[key] for key in own | preset}


def _retire(params: Entry) -> None:
    """Remove the retired options, in place."""
    trainings: list[tuple[str, Any]] = [("pretraining", params.get("pretraining"))]
    for section in ("pairs", "data_sets", "optical_flow", "networks", "teachers"):
        for name, entry in _entries(params, section):
            if section in ("networks", "teachers"):
                entry.pop("optional", None)  # the user's own kinds had it, too
            params[section][name] = without_retired(entry, f"{section}.*", f"{section}.{name}.")
    for name, network in _entries(params, "networks"):
        trainings.append((f"networks.{name}.pretraining", network.get("pretraining")))
    for section in ("recipes", "continued"):
        trainings += [(f"{section}.{name}", recipe) for name, recipe in _entries(params, section)]
    parts = {"method": "method", "training": "training", "temporal": "networks.*.temporal"}
    for place, owner in trainings:
        for key in parts.keys() & owner.keys() if isinstance(owner, dict) else ():
            owner[key] = without_retired(owner[key], parts[key], f"{place}.{key}.")
    if "adaptation" in params:
        params["adaptation"] = without_retired(params["adaptation"], "training", "adaptation.")


def _keep_defaults(params: Entry) -> None:
    """Write out what release 0.8.0 did without being told, in place."""
    for _, teacher in _entries(params, "teachers"):
        if teacher.get("kind", "foundation") == "foundation":
            teacher.setdefault("towns", 12 if teacher.get("preset") == "dinov2_names" else 16)
            teacher.setdefault("street_head", True)
    networks = dict(_entries(params, "networks"))
    for section in ("recipes", "continued"):
        for _, recipe in _entries(params, section):
            network = networks.get(str(recipe.get("network")), {})
            if recipe.get("preset") not in WITH_RATES and network.keys() & {"preset", "pretraining"}:
                network.setdefault("adaptation", None)  # the recipe did not train it as it was pretrained
            if recipe.get("control") == "detail_source" and "detail_source" not in dict(_entries(params, "recipes")):
                del recipe["control"]  # the user has removed the control that `init` wrote
            method = recipe["method"] if isinstance(recipe.get("method"), dict) else {}
            by_preset = recipe.get("preset") in FROM_THE_VOTE
            name = method.get("name", "mean_teacher" if by_preset or recipe.get("preset") == "tuned_source" else None)
            from_vote = section == "recipes" and name == "mean_teacher" and bool(method.get("teacher", by_preset))
            if from_vote != by_preset:
                recipe.setdefault("start_from", "best_student" if from_vote else "source_model")
