"""Move the intermediate files of a result that `crossfade adapt` wrote up to 0.8.0 to their places in a project."""

import shutil
from pathlib import Path
from typing import Any

from crossfade.core.files import read_note, write_json
from crossfade.core.results import locked

WORK = ".work"
REPLACED = (
    "source", "optical_flow", "pairs", "checkpoints", "pretrained", "candidates", "student", "student_without_labels",
    "memory", "small", "distilled",
)  # fmt: skip
"""The folders in `WORK` that an adaptation makes anew among the project's artifacts."""


def upgrade_result(result: Path) -> None:
    """Move what lessons, `pick` and the next adaptation read; an interrupted call can be repeated.

    The students and the candidates stay where they are: their copies in `models/` are what the result delivers, and the
    next adaptation trains its own.
    """
    work, artifacts = result / WORK, result / "artifacts"
    arguments = read_note(work / "arguments.json") or {}
    seed = arguments.get("values", {}).get("seed", 0)
    pretrained = artifacts / f"pretrained/own/seed-{seed}"
    places = {
        "teacher": pretrained / "dinov2.teacher",
        "labels": pretrained / "dinov2.student.labels",
        "uncorrected_teacher": artifacts / f"checkpoints/uncorrected/own/dinov2-{seed}",
        "cache": artifacts / "checkpoints/predictions",
        "source_model": result / "source_model",
        "paths.yaml": result / "paths.yaml",
        "footage": artifacts / "data/footage",
    }
    if not any((work / name).exists() for name in places):
        return
    with locked(result):
        if (work / "footage").is_dir():
            _note_videos(work)
            # Without a record, the clips would count as those of any videos.
            write_json(artifacts / "data/.footage.made_of.json", {"inputs": None, "result": None})
        for name, place in places.items():
            if (work / name).exists() and not place.exists():
                place.parent.mkdir(parents=True, exist_ok=True)
                (work / name).rename(place)


def upgraded_arguments(values: dict[str, Any]) -> dict[str, Any]:
    """Return the recorded arguments of an adaptation, with the default student in the place of a retired one."""
    return values | {"student": None} if values.get("student") == "dinov2-detail" else values


def remove_replaced(result: Path) -> None:
    """Delete the files that `upgrade_result` has left, once a later adaptation has delivered its models."""
    for name in REPLACED:
        if (folder := result / WORK / name).is_dir():
            shutil.rmtree(folder)


def _note_videos(work: Path) -> None:
    """Say which videos the clips are from. Up to 0.3.0, only the patterns that were typed are known."""
    inputs = (read_note(work / "footage/inputs.json") or {}).get("inputs")
    paths = (read_note(work / "footage/videos.json") or {}).get("paths")
    if inputs is None or (paths is None and "contents" in inputs):  # the reader reports the damage
        return
    options = inputs["options"]
    if paths is None:
        known = {"patterns": options["videos"], "names": [name for name, *_ in inputs["files"]]}
    else:
        batches = options.get("batches") or [0] * len(paths)
        known = {"videos": [*map(list, zip(paths, inputs["contents"], batches, strict=True))]}
    write_json(work / "videos.json", known | {"rate": options["rate"]}, checked=True)
