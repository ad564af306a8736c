"""Shards: a copy of a domain's frames and labels at the network's size, one archive per video.

They help where the disk is slow with large or many files: write them once to a fast disk (`crossfade shards PAIR
FOLDER`), then set CROSSFADE_SHARDS to that folder. Frames are stored without loss, so that a training reads exactly
what it would have read from the data set; a video without a shard is read from the data set. The folder's name contains
a hash of the data set's content, the size, and the version of `Domain.image`, so that outdated shards are never read.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from crossfade.core.files import png_bytes, write_zip
from crossfade.data.dataset import RESIZE_VERSION, Domain, resize_labels, shard_of
from crossfade.data.manifest import Video


def shards_folder(shards: Path, content: str, size: tuple[int, int]) -> Path:
    """Return the subfolder of `shards` for a data set with the hash `content`, at the frame `size` (H, W)."""
    return shards / f"{content[:16]}-{size[0]}x{size[1]}-{RESIZE_VERSION}"


def write_shards(domain: Domain, folder: Path, workers: int = 1) -> Iterator[tuple[Video, bool]]:
    """Write a domain's missing shards in parallel, and yield each video with whether its shard is new.

    Existing shards are kept. Raises a UserError if a frame cannot be read, or the disk is full.
    """
    original = domain.without_shards()

    def write(video: Video) -> tuple[Video, bool]:
        path = folder / shard_of(video)
        if path.is_file():
            return video, False
        write_zip(path, members(video))
        return video, True

    def members(video: Video) -> Iterator[tuple[str, bytes]]:
        for k, frame in enumerate(video.frames):
            yield f"{k:06d}.png", png_bytes(original.image(video, k))
            if frame.label is not None:
                yield f"{k:06d}-label.png", png_bytes(resize_labels(original.manifest.label(frame.label), domain.size))

    with ThreadPoolExecutor(max(1, workers)) as pool:
        yield from pool.map(write, domain.videos)
