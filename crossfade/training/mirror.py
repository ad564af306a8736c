"""Mirroring of checkpoints to remote storage, so that a training survives the loss of its machine and its disk."""

import logging
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath
from typing import final

import fsspec

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path

MIRROR_VARIABLE = "CROSSFADE_MIRROR"
"""The environment variable with the mirror's location: a folder, or any fsspec URL such as s3://bucket/name."""

POLL_SECONDS = 20.0
"""Seconds between two checks for new checkpoints."""

_log = logging.getLogger(__name__)


@contextmanager
def mirrored(folder: Path, fingerprint: str) -> Iterator[None]:
    """Mirror a training's checkpoints to $CROSSFADE_MIRROR inside a `with` block, if that variable is set.

    Files that only the mirror has are downloaded first, and a UserError is raised if it cannot be read. Later errors
    cause only a warning.
    """
    place = os.environ.get(MIRROR_VARIABLE)
    if not place or os.environ.get("RANK", "0") != "0":
        yield
        return
    try:
        mirror = _Mirror(place, folder, fingerprint)
        mirror.fetch()
    except Exception as error:  # the errors of fsspec's file systems have no common base class
        raise UserError(f"{MIRROR_VARIABLE}={place} cannot be read ({error}): correct it, or unset it") from error
    ended = threading.Event()
    thread = threading.Thread(target=mirror.follow, args=(ended,), name="mirror")
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def remove_copies(fingerprint: str) -> None:
    """Remove a training's files from $CROSSFADE_MIRROR, if that is set; an error causes only a warning."""
    place = os.environ.get(MIRROR_VARIABLE)
    if place:
        try:
            _Mirror(place, Path(), fingerprint).clear()
        except Exception as error:  # as above
            _log.warning("checkpoints that are no longer needed cannot be removed from %s: %s", place, error)


@final
class _Mirror:
    """Synchronizes the files of one training between a local folder and the mirror."""

    def __init__(self, place: str, folder: Path, fingerprint: str) -> None:
        self._files, self._root = fsspec.core.url_to_fs(place, use_listings_cache=False)
        self._folder, self._pattern = folder, f"*-{fingerprint}*"
        self._files.makedirs(self._root, exist_ok=True)

    def fetch(self) -> None:
        """Download the checkpoint files that the remote mirror has and the local folder lacks."""
        for name in self._remote_sizes():
            if not (self._folder / name).exists():
                with atomic_path(self._folder / name) as temporary:
                    self._files.get_file(f"{self._root}/{name}", str(temporary))

    def follow(self, ended: threading.Event) -> None:
        """Upload new files and delete removed ones every `POLL_SECONDS` seconds, and once more after `ended` is set."""
        warned = False
        while True:
            last = ended.wait(POLL_SECONDS)
            try:
                self._upload()
            except Exception as error:  # as above
                if not warned:
                    _log.warning("checkpoints cannot be copied to %s right now: %s", self._root, error)
                warned = True
            if last:
                return

    def clear(self) -> None:
        """Remove this training's files from the remote mirror."""
        for name in self._remote_sizes():
            self._files.rm_file(f"{self._root}/{name}")

    def _upload(self) -> None:
        there = self._remote_sizes()
        here = {file.name: file.stat().st_size for file in sorted(self._folder.glob(self._pattern))}
        for name, size in here.items():
            if there.get(name) != size:  # a copy that was interrupted is shorter
                self._files.put_file(str(self._folder / name), f"{self._root}/{name}")
        for name in there.keys() - here.keys():  # last, so that the mirror always has a complete checkpoint
            self._files.rm_file(f"{self._root}/{name}")

    def _remote_sizes(self) -> dict[str, int]:
        """Return the size of each file in the mirror, by name."""
        found = self._files.glob(f"{self._root}/{self._pattern}", detail=True)
        return {PurePosixPath(path).name: about["size"] for path, about in found.items()}
