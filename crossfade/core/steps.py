"""Skip a step whose folder holds its whole result for the same inputs."""

import logging
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from crossfade.core.files import read_json, read_note, write_json
from crossfade.core.readable import discard_unreadable
from crossfade.core.results import checksums, first_damaged
from crossfade.core.versions import up_to_date

NOTE, FORMAT = "inputs.json", 2
"""The file that says what a folder was made from, and its version. In version 1 it has no checksums."""

_log = logging.getLogger(__name__)


def make_once(folder: Path, inputs: Mapping[str, Any], make: Callable[[], object]) -> None:
    """Call `make` to fill a folder, unless the folder already holds the undamaged result for the same inputs.

    `inputs` are JSON values that determine the result. The readable files of an interrupted call with the same inputs
    are kept, so that `make` can resume; files from other inputs, and a damaged result, are deleted first.
    """
    known = read_note(folder / NOTE) or {}
    is_same, is_done = up_to_date(known.get("inputs"), inputs), known.get("done", False)
    damaged = find_damage(folder) if is_same and is_done else None
    if damaged is not None:
        _log.warning("%s is damaged or missing, so its step is done again", damaged)
    if not is_same or damaged is not None:
        (folder / NOTE).unlink(missing_ok=True)  # first, so that a half-deleted folder never counts as done
        if folder.exists():
            shutil.rmtree(folder)
        write_json(folder / NOTE, {"format": FORMAT, "inputs": inputs, "done": False}, checked=True)
        is_done = False
    if not is_done:
        discard_unreadable(folder)
        make()
        files = checksums(folder, without=(NOTE,))
        write_json(folder / NOTE, {"format": FORMAT, "inputs": inputs, "done": True, "files": files}, checked=True)


def find_damage(folder: Path, seems_whole: Callable[[Path], bool] = Path.is_dir) -> Path | None:
    """Return what is damaged, missing or unfinished in a folder of `make_once`; None if its result is whole.

    `seems_whole` judges a folder whose note has no checksums.
    """
    known = read_note(folder / NOTE) or {}
    if not known.get("done") or "inputs" not in known:
        return folder
    if "files" in known:
        return first_damaged(folder, known["files"])
    return None if seems_whole(folder) else folder


def inputs_of(folder: Path) -> Any:
    """Return the inputs from which `make_once` built a cached folder, so that a later step can depend on them."""
    return read_json(folder / NOTE)["inputs"]
