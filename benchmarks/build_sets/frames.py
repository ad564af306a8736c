"""Read, resize and write the labeled frames of a set."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import TypeVar

import cv2
import numpy as np
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, jpeg_bytes, png_bytes
from crossfade.data.label_space import IGNORE

LONGEST_SIDE = 640
Item = TypeVar("Item")


@dataclass(frozen=True)
class LabeledFrame:
    """An (H, W, 3) uint8 RGB image and its (H, W) uint8 class ids; `name` is a relative path without a suffix."""

    name: str
    image: np.ndarray
    ids: np.ndarray

    def shrunk(self) -> "LabeledFrame":
        """Resize the frame so that no side exceeds `LONGEST_SIDE`."""
        height, width = self.ids.shape
        scale = min(1.0, LONGEST_SIDE / max(height, width))
        shape = round(height * scale), round(width * scale)
        return LabeledFrame(self.name, resized(self.image, shape), resized(self.ids, shape, Image.Resampling.NEAREST))


def read_pixels(path: Path, mode: str = "RGB") -> np.ndarray:
    """Decode an image in a Pillow mode, (H, W, 3) for "RGB" and else (H, W); UserError if it is missing or damaged."""
    try:
        with Image.open(path) as image:
            return np.asarray(image.convert(mode))
    except OSError as error:
        raise UserError(f"{path} is missing or damaged: delete its repository and clone it again") from error


def resized(
    pixels: np.ndarray, shape: Sequence[int], method: Image.Resampling = Image.Resampling.BICUBIC
) -> np.ndarray:
    """Resize a uint8 image to the (H, W) of `shape`."""
    return np.asarray(Image.fromarray(pixels).resize((shape[1], shape[0]), method))


def averaged(pixels: np.ndarray, shape: Sequence[int]) -> np.ndarray:
    """Shrink a uint8 image to the (H, W) of `shape`, by the mean of the area that each new pixel covers."""
    return cv2.resize(pixels, (shape[1], shape[0]), interpolation=cv2.INTER_AREA)


def thresholded(name: str, image: Path, mask: Path) -> LabeledFrame:
    """Read a frame whose mask is bright for the class 1, and dark for the class 0."""
    return LabeledFrame(name, read_pixels(image), (read_pixels(mask, "L") > 127).astype(np.uint8))


def ids_from_grays(path: Path, classes: Mapping[int, int]) -> np.ndarray:
    """Read (H, W) uint8 class ids by {gray value: id}; other values are ignored."""
    return mapped(read_pixels(path, "L"), classes)


def ids_from_colors(path: Path, colors: Sequence[int]) -> np.ndarray:
    """Read (H, W) uint8 class ids, given each class's color as 0xRRGGBB; other colors are ignored."""
    return mapped(read_pixels(path) @ np.array([1 << 16, 1 << 8, 1]), {color: k for k, color in enumerate(colors)})


def mapped(values: np.ndarray, classes: Mapping[int, int]) -> np.ndarray:
    """Turn values into uint8 class ids by {value: id}; other values are ignored."""
    ids = np.full(values.shape, IGNORE, np.uint8)
    for value, class_id in classes.items():
        ids[values == value] = class_id
    return ids


def thinned(items: Sequence[Item], count: int) -> list[Item]:
    """Take the first item of each of `count` equal parts."""
    return [items[k] for k in np.unique(np.arange(count) * len(items) // count)]


def distinct(frames: Iterable[LabeledFrame]) -> Iterator[LabeledFrame]:
    """Keep the first of equal pictures, so that none is in both halves."""
    first: dict[bytes, str] = {}
    return (each for each in frames if first.setdefault(sha256(each.image.tobytes()).digest(), each.name) == each.name)


def write_set(folder: Path, classes: Sequence[str], frames: Iterable[LabeledFrame], quality: int | None) -> None:
    """Write images/ with a JPEG `quality` of 0 to 100 (None: as PNG), labels/ and classes.txt, whole or not at all."""
    suffix = "png" if quality is None else "jpg"
    with atomic_folder(folder) as new:
        (new / "classes.txt").write_text("".join(f"{name}\n" for name in classes), encoding="utf-8")
        for frame in frames:
            image = png_bytes(frame.image) if quality is None else jpeg_bytes(frame.image, quality)
            for file, content in (
                (new / "images" / f"{frame.name}.{suffix}", image),
                (new / "labels" / f"{frame.name}.png", png_bytes(frame.ids)),
            ):
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(content)
