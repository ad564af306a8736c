"""Unpack a ROS 2 bag of compressed files once. `rosbags` would do so at every opening, and a command has several."""

import errno
import shutil
from functools import lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import Any

import yaml
import zstandard

from crossfade.core.errors import UserError

METADATA, SECTION = "metadata.yaml", "rosbag2_bagfile_information"


def compression_mode(folder: Path) -> str:
    """Return "file" or "message" if these are compressed in the bag of a folder."""
    return str(_metadata(folder).get("compression_mode")).lower()


@lru_cache(1)  # so that a folder of many bags does not fill the disk
def unpacked(folder: Path, _changed: int) -> TemporaryDirectory[str]:
    """Return an uncompressed copy of a bag, which lasts as long as that object; UserError if there is no room."""
    copy, about = TemporaryDirectory(), _metadata(folder)
    files = [Path(name) for name in about["relative_file_paths"]]
    about |= {"compression_mode": "", "compression_format": "", "relative_file_paths": [file.stem for file in files]}
    try:
        for file in files:
            with zstandard.open(folder / file.name, "rb") as packed, Path(copy.name, file.stem).open("wb") as plain:
                shutil.copyfileobj(packed, plain)
        Path(copy.name, METADATA).write_text(yaml.safe_dump({SECTION: about}), encoding="utf-8")
    except OSError as error:
        copy.cleanup()
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        raise UserError(
            f"the bag {folder} cannot be unpacked in {gettempdir()} ({error.strerror}): free some space, or name a "
            "folder on a larger disk in the environment variable TMPDIR"
        ) from error
    return copy


def _metadata(folder: Path) -> dict[str, Any]:
    return dict(yaml.safe_load((folder / METADATA).read_bytes())[SECTION])
