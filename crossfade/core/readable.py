"""Find damage in files that have no recorded checksum, by the checks that their formats allow."""

import zipfile
from pathlib import Path

from PIL import Image
from safetensors import SafetensorError, safe_open

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, read_json

ARCHIVES = (".zip", ".optical_flow", ".truth")
"""The suffixes of zip files."""


def is_readable(file: Path) -> bool:
    """Return False for a damaged archive or PNG, for invalid JSON, and for truncated weights; True for other files."""
    try:
        if file.suffix in ARCHIVES:
            with zipfile.ZipFile(file) as archive:
                return archive.testzip() is None
        if file.suffix == ".png":
            with Image.open(file) as image:
                image.verify()
        elif file.suffix == ".json":
            read_json(file)
        elif file.suffix == ".safetensors":
            safe_open(file, "numpy")
    except (*DAMAGED_ZIP, SyntaxError, SafetensorError, UserError):  # Pillow raises SyntaxError for a wrong checksum
        return False
    return True


def unreadable_files(folder: Path) -> list[Path]:
    """List the files below a folder that are not `is_readable`, except hidden ones."""
    return [file for file in sorted(folder.rglob("[!.]*")) if file.is_file() and not is_readable(file)]


def discard_unreadable(folder: Path) -> None:
    """Delete the damaged files of a folder whose missing files are made again."""
    for file in unreadable_files(folder):
        file.unlink()
