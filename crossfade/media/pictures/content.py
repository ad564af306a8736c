"""Distinguishes photos from label images by their pixels, for cases where file names are unclear or misleading.

A label image consists of flat regions in a handful of colors. Only a few pictures of each series are decoded.
Since a frame may look like that too, `views_among` decides what is left out.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise
from pathlib import Path
from typing import IO, Literal

import cv2
import numpy as np
from PIL import Image

from crossfade.media.pictures.names import LABEL, OTHER

Content = Literal["photo", "mask", "unclear"]
"""The kind of an image. "unclear" covers a single color, noise in few colors, and a file that cannot be decoded."""

MAX_MASK_COLORS, MIN_COVERED_SHARE = 32, 0.95
"""In a mask, this many colors cover at least this share of the pixels; the rest may be antialiased borders."""
MIN_FLAT_SHARE = 0.7
"""In a mask, at least this share of the pixels equal their right neighbor."""
MAX_UNIT_STEP_SHARE = 0.75
"""A dark photo also has few colors, but more than this fraction of its nonzero neighbor differences equal 1."""
TEXTURE_SIDE, MIN_TEXTURE_SHARE = 6, 0.4
"""A mask changes along lines. In a photo, this share of the changing pixels fill squares with such a side."""
SAMPLED_ROWS = 64
"""Approximate number of rows of a picture that are examined."""
MAX_SERIES = 16
"""Maximum number of file name series per folder; if there would be more, as with hashes, names are grouped coarsely."""

_holds_frames = re.compile(r"(jpeg)?images?|imgs?|rgb|frames|photos", re.IGNORECASE).fullmatch
_is_called_view = re.compile(rf"(?<![a-z])({LABEL}|{OTHER})(?![a-z])", re.IGNORECASE).search


def is_jpeg(path: Path | str) -> bool:
    """Return whether a file has a JPEG suffix; that format is lossy and therefore cannot store labels."""
    return str(path).lower().endswith((".jpg", ".jpeg", ".jfif"))


def content_of(file: Path | IO[bytes]) -> Content:
    """Decode one image and classify it as "photo", "mask" or "unclear" by its number of colors and its flat regions."""
    try:
        with Image.open(file) as image:
            pixels, is_lossy = np.asarray(image), image.format == "JPEG"
    except (OSError, SyntaxError, ValueError, Image.DecompressionBombError):
        return "unclear"  # the reader of frames or of labels reports the damage
    rows = np.atleast_3d(pixels[:: 1 + len(pixels) // SAMPLED_ROWS])[..., :3].astype(np.float64)
    codes = rows @ 65536.0 ** np.arange(rows.shape[2])
    counts = np.sort(np.unique(codes, return_counts=True)[1])
    if len(counts) == 1 or codes.shape[1] == 1:
        return "unclear"
    steps = np.abs(np.diff(rows, axis=1)).max(2)
    if counts[-MAX_MASK_COLORS:].sum() >= MIN_COVERED_SHARE * codes.size and (steps == 0).mean() >= MIN_FLAT_SHARE:
        if not is_lossy and _has_texture(np.atleast_3d(pixels)[..., :3]):  # JPEG gives a mask's borders one
            return "photo"
        unit_steps, all_steps = (steps == 1).sum(), (steps > 0).sum()
        is_dark_photo = len(counts) > 4 and unit_steps > MAX_UNIT_STEP_SHARE * all_steps > len(steps) * len(counts)
        return "unclear" if is_dark_photo else "mask"
    return "photo" if len(counts) > MAX_MASK_COLORS else "unclear"


def _has_texture(pixels: np.ndarray) -> bool:
    """Tell whether a picture (H, W, C) shows something textured or shaded, however much plain ground is around it."""
    changing = ((pixels != np.roll(pixels, 1, 0)) | (pixels != np.roll(pixels, 1, 1))).any(2)
    square = np.ones((TEXTURE_SIDE, TEXTURE_SIDE), np.uint8)
    textured = pixels[cv2.morphologyEx(changing.astype(np.uint8), cv2.MORPH_OPEN, square) > 0]
    return len(textured) > MIN_TEXTURE_SHARE * int(changing.sum()) and len(np.unique(textured)) > MAX_MASK_COLORS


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
    """Return the images of one folder that are masks of its photos."""
    contents = contents_of(file for file in files if not is_jpeg(file))
    photos = [Path(file.name) for file in files if contents.get(file, "photo") == "photo"]
    views = views_among({Path(file.name) for file in contents if contents[file] == "mask"}, photos)
    return {file for file in files if Path(file.name) in views}


def views_among(flat: Collection[Path], photos: Collection[Path]) -> set[Path]:
    """Return the `flat` pictures whose paths confirm that they only accompany the `photos`; the others are frames.

    The paths start below the folder that the user has named. A series of names is judged as a whole.
    """
    if not flat or not photos:
        return set()
    every = _group_into_series([*flat, *photos])
    filmed = [(each, {*map(_frame_of, each)}) for each in every if any(file not in flat for file in each)]
    views = {file for file in flat if _is_called_view(str(file))}
    for series in every:
        own, folder = [file for file in series if file in flat], series[0].parent
        if len(own) < len(series):  # a video has flat stretches, but does not change back and forth
            ordered = sorted(series, key=lambda file: re.sub(r"\d+", lambda k: k[0].zfill(20), file.name))
            are_views = len(own) > 1 and all((a in flat) != (b in flat) for a, b in pairwise(ordered))
        else:
            is_stated, shown = any(map(_holds_frames, folder.parts)), {*map(_frame_of, own)}
            beside = [len(each) for each, _ in filmed if each[0].parent == folder]
            repeats = any(shown & frames for each, frames in filmed if not is_stated or each[0].parent == folder)
            # A simulator may give each view its own timestamp, and a legend has no number.
            is_stray = len(own) == 1 and not _frame_of(own[0]).isdecimal() and all(len(each) > 1 for each, _ in filmed)
            are_views = repeats or (len(own) > 1 and len(own) in beside) or is_stray
        views.update(own if are_views else ())
    return views


def _frame_of(file: Path) -> str:
    """Return the part of a name that all views of a frame share: its longest number, or else its first word."""
    numbers = re.findall(r"\d+", file.stem)
    return str(int(max(reversed(numbers), key=len))) if numbers else re.split(r"[\W_]", file.stem)[0]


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
