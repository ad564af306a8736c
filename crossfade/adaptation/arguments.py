"""The arguments of the last adaptation, which are kept so that `crossfade review --teach` can repeat it."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from crossfade.adaptation.layout import WORK
from crossfade.io.files import read_note, write_json

FILE = "arguments.json"
"""The file in `WORK`."""


class Arguments(NamedTuple):
    """The named `values` that `adapt_footage` was called with, and the `directory` that paths in them start from."""

    values: dict[str, Any]
    directory: Path


def record_arguments(out: Path, **values: Any) -> None:
    """Note the arguments of an adaptation. Objects, such as a loaded model, cannot be noted, and then none is."""
    file, directory = out / WORK / FILE, Path.cwd()
    try:
        known = {"values": _plain(values), "directories": [str(directory), os.path.relpath(directory, out.resolve())]}
    except TypeError:
        file.unlink(missing_ok=True)
        return
    if read_note(file) != known:
        write_json(file, known, checked=True)


def recorded_arguments(out: Path) -> Arguments | None:
    """Read the arguments of a result's last adaptation; None if they are not known."""
    if (known := read_note(out / WORK / FILE)) is None:
        return None
    places = [*(out.resolve() / each for each in known["directories"]), Path.cwd()]  # it may have moved with the result
    return Arguments(known["values"], next(filter(Path.is_dir, places)))


def _plain(value: Any) -> Any:
    """Convert a value to what JSON gives back for it; raises TypeError for other objects than paths."""
    if isinstance(value, Mapping):
        return {name: _plain(each) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return [*map(_plain, value)]
    return value if isinstance(value, str | int | float | None) else os.fspath(value)
