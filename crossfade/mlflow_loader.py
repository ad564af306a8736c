"""Load a logged model with the copy of crossfade that it brings. MLflow imports this file from the model's `code/`."""

import atexit
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from zipfile import ZipFile


def _load_pyfunc(folder: str) -> Any:
    """Load the model in a folder; a program that has imported crossfade already keeps its own version."""
    if "crossfade" not in sys.modules:
        unpacked = TemporaryDirectory(prefix="crossfade-")
        atexit.register(unpacked.cleanup)
        with ZipFile(Path(__file__).with_name("crossfade.zip")) as archive:
            archive.extractall(unpacked.name)
        sys.path.insert(0, unpacked.name)
    from crossfade import api

    return api._load_pyfunc(folder)
