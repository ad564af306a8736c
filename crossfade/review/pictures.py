"""The clips that the page of a review shows, as JPEGs. They are cached, because decoding long videos takes time."""

import json
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from crossfade.datasets.footage.index import shrink
from crossfade.errors import UserError
from crossfade.io.files import DAMAGED_ZIP, jpeg_bytes, write_zip
from crossfade.progress import ProgressBar
from crossfade.review.clips import read_clips
from crossfade.review.predictions import Predictions, thumbnail

CACHE = ".clips.zip"
MAX_STILL_HEIGHT, MAX_CLIP_HEIGHT = 1440, 540
"""Maximum height in pixels of the frame to label, which the page magnifies, and of the frames around it."""
MAX_THUMBNAIL_DIFFERENCE = 4.0
"""The mean difference of two thumbnails, in gray levels, above which they show different frames."""


@dataclass(frozen=True)
class Pictures:
    """One clip: the index of the reviewed frame in its video, the JPEGs, and that frame's position among them."""

    index: int
    jpegs: list[bytes]
    center: int


def read_pictures(predictions: Predictions, folder: Path) -> list[Pictures]:
    """Return the clip of each frame of the predictions, from the cache in `folder` or else from the videos.

    Raises:
        UserError: a video is gone, or is not the one that was segmented.
    """
    try:
        return _read_cache(folder / CACHE, predictions.id)
    except DAMAGED_ZIP:  # The cache may also be missing, or belong to other predictions.
        write_zip(folder / CACHE, _encode_clips(predictions))
    return _read_cache(folder / CACHE, predictions.id)


def _read_cache(path: Path, name: str) -> list[Pictures]:
    with zipfile.ZipFile(path) as archive:
        return [
            Pictures(index, [archive.read(f"{k}-{n}.jpg") for n in range(count)], center)
            for k, (index, count, center) in enumerate(json.loads(archive.read(f"{name}.json")))
        ]


def _encode_clips(predictions: Predictions) -> Iterator[tuple[str, bytes]]:
    positions, about = {moment: k for k, moment in enumerate(predictions.moments)}, {}
    with ProgressBar("reading the videos", len(positions)) as bar:
        for clip in read_clips(predictions.moments, predictions.rate):
            k, seen = positions.get(clip.moment), thumbnail(clip.frames[clip.center]).astype(float)
            if k is None or np.abs(seen - predictions.thumbnails[k]).mean() > MAX_THUMBNAIL_DIFFERENCE:
                break
            for n, frame in enumerate(clip.frames):
                yield (
                    f"{k}-{n}.jpg",
                    jpeg_bytes(shrink(frame, MAX_STILL_HEIGHT if n == clip.center else MAX_CLIP_HEIGHT), 90),
                )
            about[k] = clip.index, len(clip.frames), clip.center
            bar.advance()
    if missing := [moment for moment, k in positions.items() if k not in about]:
        raise UserError(
            f"{missing[0].video} has changed since the models segmented it: put the earlier one back, or repeat the "
            "command that made this folder"
        )
    yield f"{predictions.id}.json", json.dumps([about[k] for k in sorted(about)]).encode()
