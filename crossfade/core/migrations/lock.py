"""Carry dvc.lock along with params.yaml and dvc.yaml, so that what was up to date stays so, and nothing else."""

import copy
import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from crossfade.core.files import atomic_path, read_json
from crossfade.core.yaml_files import FILE, parse, read_text

LOCK, VERSIONS = "dvc.lock", "artifacts/versions.json"
MODEL = re.compile(r"artifacts/(?:models|evaluations)/([^/]+)/([^/]+)/seed-(\d+)")
"""The output of a recipe's stage, with its pair, the recipe and the seed."""
LABELS = re.compile(r"artifacts/pretrained/[^/]+/[^/]+/([^/]+)\.(?:candidates|labels)")
"""The output of `candidates` or `label`, with "<teacher>.<network>"."""

Stage = dict[str, Any]
Note = Callable[[str, str, int], Path]


def carry_lock(root: Path, old: Mapping[str, Any], new: Mapping[str, Any], note: Note) -> bool:
    """Rewrite dvc.lock for a params.yaml whose content changes from `old` to `new`; returns whether it has changed.

    `note` writes the note on the model of a pair, a recipe and a seed, and returns its path.
    """
    with _edited(root) as stages:
        before = copy.deepcopy(stages)
        for name, stage in before.items():
            if name.startswith("pretrain@") and (root / stage["outs"][0]["path"] / "left_out.json").is_file():
                del stages[name]  # its download had failed, and no recipe can go on without it
            elif name.startswith("adapt@") and len(stage["outs"]) == 1 and (names := _names(stage)):
                stages[name]["outs"].append(_entry(root, note(*names)))
        models = {out["path"]: out.get("md5") for stage in before.values() for out in stage.get("outs", ())}
        for name in [name for name in stages if re.fullmatch(r"(continue|evaluate_continued)@.*-recipe\d+-\d+", name)]:
            if isinstance(old.get("continued"), list) and (names := _names(stages[name])):
                _follow_notes(root, stages[name], names, old["continued"], new, models)
                stages[f"{name.partition('@')[0]}@{'-'.join(map(str, names))}"] = stages.pop(name)
        for stage in stages.values():
            _carry_values(stage.get("params", {}), old, new)
        return bool(stages != before)


def add_versions(root: Path, versions: Path) -> None:
    """Give the stages of dvc.lock the keys of versions.json that dvc.yaml did not declare up to release 0.8.0."""
    with _edited(root) as stages:
        for name, stage in stages.items():
            if name.startswith("continue@") and (names := _names(stage)):
                key = f"continued.{names[1]}"
            elif found := LABELS.fullmatch(stage["outs"][0]["path"] if stage.get("outs") else ""):
                key = f"learned.{found[1]}"
            else:
                continue
            if (value := _at(read_json(versions), key)) is not None:
                stage["params"].setdefault(VERSIONS, {}).setdefault(key, value)


@contextmanager
def _edited(root: Path) -> Iterator[dict[str, Stage]]:
    """Yield the stages of dvc.lock, if there is one, and write them if they have changed."""
    file, editor = root / LOCK, YAML()
    text = read_text(file) if file.is_file() else ""
    content = parse(text, LOCK) or {}
    before = copy.deepcopy(content)
    yield content.get("stages") or {}
    if content != before:
        with atomic_path(file) as temporary:
            editor.dump(content, temporary)


def _names(stage: Stage) -> tuple[str, str, int] | None:
    """Return the pair, the recipe and the seed of a stage that trains or scores a recipe."""
    found = next(filter(None, (MODEL.fullmatch(out["path"]) for out in stage.get("outs", ()))), None)
    return None if found is None else (found[1], found[2], int(found[3]))


def _follow_notes(
    root: Path,
    stage: Stage,
    names: tuple[str, str, int],
    old: list[Any],
    new: Mapping[str, Any],
    models: Mapping[str, str],
) -> None:
    """Let a continued recipe's stage depend on its own entry and on the notes, if it has read the present ones."""
    (pair, name, seed), values = names, stage["params"][FILE.name]
    recipe = next((each for each in old if each["name"] == name), None)
    if recipe is None:
        return
    if recipe in values.get("continued", ()):
        del values["continued"]
        values[f"continued.{name}"] = copy.deepcopy(new["continued"][name])
    start = f"artifacts/models/{pair}/{recipe['start']}/seed-{seed}"
    for k, dependency in enumerate(stage["deps"]):
        if dependency["path"] == start and dependency.get("md5") == models.get(start):
            stage["deps"][k] = _entry(root, root / f"artifacts/trained/{pair}/seed-{seed}")


def _carry_values(recorded: dict[str, Any], old: Mapping[str, Any], new: Mapping[str, Any]) -> None:
    """Replace the recorded values that are the old ones, and drop the count of downloads from the versions."""
    for key, value in recorded.get(FILE.name, {}).items():
        if value == _at(old, key):
            recorded[FILE.name][key] = copy.deepcopy(_at(new, key))
    for key, value in recorded.get(VERSIONS, {}).items():
        if isinstance(value, str):
            recorded[VERSIONS][key] = re.sub(r" attempt \d+$", "", value)


def _at(content: Any, key: str) -> Any:
    """Return the value under a dotted key, or None."""
    for part in key.split("."):
        content = content.get(part) if isinstance(content, Mapping) else None
    return content


def _entry(root: Path, path: Path) -> dict[str, str]:
    """Describe a small file, or a folder of such, as DVC does."""
    if path.is_file():
        digest = _md5(path.read_bytes())
    else:
        files = [{"md5": _md5(file.read_bytes()), "relpath": file.name} for file in sorted(path.glob("*.json"))]
        digest = f"{_md5(json.dumps(files).encode())}.dir"
    return {"path": path.relative_to(root).as_posix(), "hash": "md5", "md5": digest}


def _md5(content: bytes) -> str:
    return hashlib.md5(content, usedforsecurity=False).hexdigest()
