"""Distinguishes photos from label images by their pixels, for cases where file names are unclear or misleading.

A label image consists of flat regions in a handful of colors. Only a few pictures of each series are decoded.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import IO, Literal

import numpy as np
from PIL import Image

Content = Literal["photo", "mask", "unclear"]
"""The kind of an image. "unclear" covers a single color, noise in few colors, and a file that cannot be decoded."""

MAX_MASK_COLORS, MIN_COVERED_SHARE = 32, 0.95
"""In a mask, this many colors cover at least this share of the pixels; the rest may be antialiased borders."""
MIN_FLAT_SHARE = 0.7
"""In a mask, at least this share of the pixels equal their right neighbor."""
MAX_UNIT_STEP_SHARE = 0.75
"""A dark photo also has few colors, but more than this fraction of its nonzero neighbor differences equal 1."""
SAMPLED_ROWS = 64
"""Approximate number of rows of a picture that are examined."""
MAX_SERIES = 16
"""Maximum number of file name series per folder; if there would be more, as with hashes, names are grouped coarsely."""


def is_jpeg(path: Path | str) -> bool:
    """Return whether a file has a JPEG suffix; that format is lossy and therefore cannot store labels."""
    return str(path).lower().endswith((".jpg", ".jpeg", ".jfif"))


def content_of(file: Path | IO[bytes]) -> Content:
    """Decode one image and classify it as "photo", "mask" or "unclear" by its number of colors and its flat regions."""
    try:
        with Image.open(file) as image:
            pixels = np.asarray(image)
    except (OSError, SyntaxError, ValueError, Image.DecompressionBombError):
        return "unclear"  # the reader of frames or of labels reports the damage
    rows = np.atleast_3d(pixels[:: 1 + len(pixels) // SAMPLED_ROWS])[..., :3].astype(np.float64)
    codes = rows @ 65536.0 ** np.arange(rows.shape[2])
    counts = np.sort(np.unique(codes, return_counts=True)[1])
    if len(counts) == 1 or codes.shape[1] == 1:
        return "unclear"
    steps = np.abs(np.diff(rows, axis=1)).max(2)
    if counts[-MAX_MASK_COLORS:].sum() >= MIN_COVERED_SHARE * codes.size and (steps == 0).mean() >= MIN_FLAT_SHARE:
        unit_steps, all_steps = (steps == 1).sum(), (steps > 0).sum()
        is_dark_photo = len(counts) > 4 and unit_steps > MAX_UNIT_STEP_SHARE * all_steps > len(steps) * len(counts)
        return "unclear" if is_dark_photo else "mask"
    return "photo" if len(counts) > MAX_MASK_COLORS else "unclear"


def contents_of(files: Iterable[Path]) -> dict[Path, Content]:
    """Classify images as photos or masks from five samples per series; a mixed series is classified file by file."""
    found: dict[Path, Content] = {}
    for series in _group_into_series(files):
        last = len(series) - 1
        seen = [content_of(series[k]) for k in {0, min(1, last), last // 2, max(0, last - 1), last}]
        masks, photos = seen.count("mask"), seen.count("photo")
        if masks and photos and 4 * masks > len(seen):  # a single flat frame may be the fade of a video
            found |= {file: content_of(file) for file in series}
        else:
            found |= dict.fromkeys(series, "photo" if photos else "mask" if masks else "unclear")
    return found


def masks_among(files: Sequence[Path]) -> set[Path]:
    """Return the images that look like label masks, or an empty set if none of the files looks like a photo.

    Without a photo to compare with, images with flat colors may be rendered frames.
    """
    contents = contents_of(file for file in files if not is_jpeg(file))
    has_photos = len(contents) < len(files) or "photo" in contents.values()
    return {file for file, content in contents.items() if has_photos and content == "mask"}


def _group_into_series(files: Iterable[Path]) -> list[list[Path]]:
    """Group pictures of one folder and format whose names differ only in the frame's number."""
    folders: dict[tuple[Path, str], list[Path]] = defaultdict(list)
    for file in files:
        folders[file.parent, file.suffix.lower()].append(file)
    found: list[list[Path]] = []
    for members in folders.values():
        for number in (r"\d{4,}|\d+(?=\D*$)", r"\d+", r".+"):  # short numbers may name a camera or a kind of view
            groups: dict[str, list[Path]] = defaultdict(list)
            for file in members:
                groups[re.sub(number, "", file.stem)].append(file)
            if len(groups) <= MAX_SERIES:
                break
        found += groups.values()
    return found
