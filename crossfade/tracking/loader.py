"""Load a logged model with the copy of crossfade that it brings. MLflow imports this file from the model's `code/`."""

import atexit
import sys
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from zipfile import ZipFile

ARCHIVE = "crossfade.zip"


def _load_pyfunc(folder: str) -> Any:
    """Load the model in a folder; a program that has imported crossfade already keeps its own version."""
    if "crossfade" not in sys.modules:
        unpacked = TemporaryDirectory(prefix="crossfade-")
        atexit.register(unpacked.cleanup)
        with ZipFile(Path(__file__).with_name(ARCHIVE)) as archive:
            archive.extractall(unpacked.name)
        sys.path.insert(0, unpacked.name)
    return import_module("crossfade.api")._load_pyfunc(folder)
