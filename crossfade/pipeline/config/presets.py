"""Named settings of networks, teachers and recipes, which an entry of params.yaml takes with `preset: NAME`."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from crossfade.core.errors import unknown_name
from crossfade.core.yaml_files import parse

FILE = Path(__file__).with_name("presets.yaml")
KEY = "preset"
SECTIONS = {"networks": "networks", "teachers": "teachers", "recipes": "recipes", "continued": "recipes"}
"""The sections of params.yaml whose entries may name a preset, each with the section of `FILE` that has it."""


def read_presets() -> dict[str, dict[str, Any]]:
    """Return the sections of presets.yaml as they are written; the caller may modify them."""
    presets: dict[str, dict[str, Any]] = parse(FILE.read_text(encoding="utf-8"), FILE.name)
    return presets


def with_presets(raw: Mapping[str, Any]) -> dict[str, Any]:
    """Return the content of a params.yaml with every entry merged over the preset that it names.

    Malformed sections and entries are left for the validation to report.

    Raises:
        UserError: there is no such preset.
    """
    result = dict(raw)
    for section, kind in SECTIONS.items():
        entries = raw.get(section)
        if isinstance(entries, dict):
            result[section] = {name: _resolved(entry, kind, f"{section}.{name}") for name, entry in entries.items()}
    for name, entry in result["continued"].items() if isinstance(result.get("continued"), dict) else ():
        if isinstance(entry, dict) and "network" in entry:
            network = _resolved(entry["network"], "networks", f"continued.{name}.network")
            result["continued"][name] = entry | {"network": network}
    return result


def preset(section: str, name: str) -> dict[str, Any]:
    """Return the settings of a preset of a section, such as `teachers`, with those of the presets that it builds on."""
    settings: dict[str, Any] = _resolved({KEY: name}, section, section)
    return settings


def resolved_network(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Return an entry of `networks`, with its preset written out."""
    settings: dict[str, Any] = _resolved(dict(entry), "networks", "networks")
    return settings


def shortened(entry: Mapping[str, Any], section: str, name: str, kept: Collection[str]) -> dict[str, Any]:
    """Write an entry as the preset that it extends, with the values that differ and those whose keys are `kept`."""
    return {KEY: name, **beyond(entry, preset(section, name), kept)}


def beyond(own: Mapping[str, Any], base: Mapping[str, Any], kept: Collection[str] = ()) -> dict[str, Any]:
    """Return the values of `own` that differ from those of `base`, at any depth, and those whose keys are `kept`."""
    found: dict[str, Any] = {}
    for key, value in own.items():
        if isinstance(value, Mapping) and isinstance(base.get(key), Mapping):
            if inner := beyond(value, base[key], kept):
                found[key] = inner
        elif key in kept or key not in base or value != base[key]:
            found[key] = value
    return found


def uses_presets(raw: Any) -> bool:
    """Return whether an entry in the content of a params.yaml names a preset; errors as in `with_presets`."""
    return isinstance(raw, dict) and with_presets(raw) != raw


def merged(base: Mapping[str, Any], over: Mapping[str, Any]) -> dict[str, Any]:
    """Merge `over` into a copy of `base`, recursing into nested mappings; lists and other values are replaced."""
    result = dict(base)
    for key, value in over.items():
        both = isinstance(value, Mapping) and isinstance(result.get(key), Mapping)
        result[key] = merged(result[key], value) if both else value
    return result


def _resolved(entry: Any, kind: str, where: str) -> Any:
    """Merge an entry over its preset from the section `kind` of presets.yaml, which may name a preset itself."""
    if not isinstance(entry, dict) or KEY not in entry:
        return entry
    known, name = read_presets()[kind], str(entry[KEY])
    if name not in known:
        raise unknown_name(f"preset ({where}.{KEY})", name, known)
    return merged(_resolved(known[name], kind, where), {key: value for key, value in entry.items() if key != KEY})
