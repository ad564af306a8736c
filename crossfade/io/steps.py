"""Cache a step's result in a folder, and skip the step if its inputs have not changed."""

import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from crossfade.io.files import read_json, write_json
from crossfade.versions import up_to_date

NOTE = "inputs.json"


def make_once(folder: Path, inputs: Mapping[str, Any], make: Callable[[], object]) -> None:
    """Call `make` to fill a folder, unless the folder already holds the result for the same inputs.

    `inputs` are JSON values that determine the result. The files of an interrupted call with the same inputs are kept,
    so that `make` can resume; files from other inputs are deleted first.
    """
    known = read_json(folder / NOTE) if (folder / NOTE).is_file() else {}
    if not up_to_date(known.get("inputs"), inputs):
        if folder.exists():
            shutil.rmtree(folder)
        write_json(folder / NOTE, {"inputs": inputs, "done": False})
    elif known["done"]:
        return
    make()
    write_json(folder / NOTE, {"inputs": inputs, "done": True})


def inputs_of(folder: Path) -> Any:
    """Return the inputs from which `make_once` built a cached folder, so that a later step can depend on them."""
    return read_json(folder / NOTE)["inputs"]
