"""Steps that write a folder, and are skipped when it already holds their result."""

import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from crossfade.io.files import read_json, write_json
from crossfade.versions import up_to_date

NOTE = "inputs.json"


def make_once(folder: Path, inputs: Mapping[str, Any], make: Callable[[], object]) -> None:
    """Call `make`, which fills the folder, unless that was done with the same inputs.

    `inputs` are plain values that determine the result. What an interrupted call with the same inputs has left stays in
    the folder, so that `make` can resume; what other inputs have left is removed.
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
    """The inputs that `make_once` has made a folder from, for the inputs of a later step."""
    return read_json(folder / NOTE)["inputs"]
