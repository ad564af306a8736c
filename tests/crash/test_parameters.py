"""Every key of a params.yaml with every kind of wrong value: one sentence, or an entry in the list of what is accepted.

accepted_parameters.txt is that list, to be read by whoever changes it: what is accepted is trained. After a change,
``python tests/crash/test_parameters.py`` writes it again.
"""

import copy
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params

pytestmark = pytest.mark.slow

ACCEPTED = Path(__file__).with_name("accepted_parameters.txt")
VALUES = {
    "null": None, "true": True, "-1": -1, "0": 0, "0.5": 0.5, "-0.5": -0.5, "3": 3, "1e9": 10**9, "1e30": 10**30,
    "1e300": 1e300, "infinity": float("inf"), "nan": float("nan"), "no text": "", "text": "nonsense",
    "command": "$(touch x); a", "path": "../../etc", "empty list": [], "list": [1], "empty mapping": {},
    "mapping": {"x": 1},
}  # fmt: skip
Key = tuple[str | int, ...]


def base() -> dict[str, Any]:
    """The default experiment with two of its recipes, and an entry of every further form."""
    raw: dict[str, Any] = yaml.safe_load(experiment_text("street"))
    raw["recipes"] = {name: raw["recipes"][name] for name in ("source_only", "stcl")}
    raw["data_sets"]["footage"] = {"kind": "footage", "rate": 12.0, "clip_frames": 12, "clips": 40}
    raw["optical_flow"]["footage"] = {"estimator": "dis", "preset": "medium", "spans": [1, 2], "max_gap": 0.25}
    teacher = {"decay": 0.9}
    longer = {"start": "stcl", "network": "lite0", "method": {"name": "mic", "teacher": teacher}}
    return raw | {"continued": {"longer": longer | {"training": {"steps": 5, "accumulate": 2, "precision": "bf16"}}}}


def keys(value: Any, above: Key = ()) -> Iterator[Key]:
    """The path of every entry in nested mappings and lists."""
    entries = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for name, entry in entries:
        yield (*above, name)
        yield from keys(entry, (*above, name))


def changed(raw: dict[str, Any], key: Key, what: str) -> dict[str, Any] | None:
    """A copy with another value at a key, or without the key; None if that changes nothing."""
    copied = copy.deepcopy(raw)
    place: Any = copied
    for name in key[:-1]:
        place = place[name]
    if what == "missing":
        del place[key[-1]]
    elif (before := place[key[-1]]) == VALUES[what] and type(before) is type(VALUES[what]):
        return None
    else:
        place[key[-1]] = VALUES[what]
    return copied


def is_accepted(raw: dict[str, Any], key: Key, what: str) -> bool:
    """Whether a changed file is valid; if not, the message must be one sentence in one line."""
    text = yaml.dump(changed(raw, key, what), Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper))
    try:
        check_params(text)
    except UserError as error:
        message = str(error)
    else:
        return True
    assert "\n" not in message
    assert len(message) < 600
    return False


def changes(raw: dict[str, Any]) -> list[tuple[Key, str]]:
    """Every change of every key."""
    return [(key, what) for key in keys(raw) for what in ("missing", *VALUES) if changed(raw, key, what) is not None]


def test_what_is_accepted_is_listed(points):
    raw = base()
    known = dict(line.split(": ", 1) for line in ACCEPTED.read_text("utf-8").splitlines())
    listed = {(key, what) for key, values in known.items() for what in values.split(", ")}
    for key, what in points(changes(raw), 20):
        name = ".".join(map(str, key))
        assert is_accepted(raw, key, what) == ((name, what) in listed), f"{name} with {what}"


def main() -> None:
    raw, found = base(), defaultdict(list)
    for key, what in changes(raw):
        if is_accepted(raw, key, what):
            found[".".join(map(str, key))].append(what)
    ACCEPTED.write_text("".join(f"{name}: {', '.join(values)}\n" for name, values in found.items()), "utf-8")


if __name__ == "__main__":
    main()
