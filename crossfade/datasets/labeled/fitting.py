"""Lays a label that was drawn on a resized copy of a frame on the frame itself."""

import io
from typing import Literal, final, get_args

import cv2
import numpy as np
from PIL import Image

from crossfade.data.images import read_image
from crossfade.data.label_space import IGNORE
from crossfade.datasets.labeled.matching import Label
from crossfade.errors import UserError

Resizing = Literal["stretched", "padded", "cropped"]
"""How a copy got its size: it was stretched, or it kept its proportions and was padded or cropped on both sides."""

MIN_CORRELATION = 0.8
"""A copy shows a frame if the correlation of their gray thumbnails is at least this."""
THUMBNAIL = (48, 48)


@final
class Fitter:
    """Fits the annotations of a data set to their frames. The first one of each size tells how all were resized."""

    def __init__(self) -> None:
        self._known: dict[tuple[object, ...], tuple[Resizing, str]] = {}

    def fit(self, label: Label, ids: np.ndarray, size: tuple[int, int]) -> np.ndarray:
        """Bring the drawn annotation `ids` to the `size` of its frame; UserError if it is not of a copy of that."""
        assert label.annotation is not None
        shape = ids.shape[0], ids.shape[1]
        key = label.annotation[0].path, shape, size
        if key not in self._known:
            self._known[key] = _decide(label, shape, size)
        return _fitted(ids, self._known[key][0], size)

    def sentences(self) -> list[str]:
        """Return notes for the user on the annotations that have been fitted so far."""
        return [*dict.fromkeys(sentence for _, sentence in self._known.values())]


def annotated_size(label: Label) -> tuple[int, int] | None:
    """Return the (H, W) of the picture that an annotation was drawn on, if that may differ from its frame's."""
    assert label.annotation is not None
    image = label.annotation[1]
    copy = _open_copy(label) if image.size is None and image.from_roboflow else None
    return image.size if copy is None else (copy.height, copy.width)


def _decide(label: Label, shape: tuple[int, int], size: tuple[int, int]) -> tuple[Resizing, str]:
    """Tell how the annotated picture was resized, and return that with a sentence for the user."""
    assert label.annotation is not None
    copy, frame = _open_copy(label), None
    if copy is not None and (copy.height, copy.width) == shape:
        frames = (image for _, _, image in label.frame[0].picked({label.frame[1]})) if label.frame else iter(())
        frame = read_image(label.photo.parent, label.photo.name) if label.photo else next(frames, None)
    resizing: Resizing | None = None
    if copy is not None and frame is not None:
        resizing = _find_resizing(np.asarray(copy.convert("RGB")), frame)
    elif label.annotation[1].from_roboflow or _have_same_proportions(shape, size):
        resizing = "stretched"
    theirs, ours = (f"{width}x{height}" for height, width in (shape, size))
    if resizing is None:
        shows = "" if frame is None else " and shows something else"
        raise UserError(
            f"{label.title} was drawn on a picture of {theirs} pixels, but its frame has {ours}{shows}: give the "
            "frames that were annotated, or export the annotations without resizing or turning the pictures"
        )
    said = f"the annotated pictures are frames that were {resizing} to {theirs}, so the labels are fitted to {ours}"
    return resizing, f"assumed: {said}" if frame is None else said


def _open_copy(label: Label) -> Image.Image | None:
    read = label.annotation[1].read_picture if label.annotation else None
    if read is None:
        return None
    try:
        copy = Image.open(io.BytesIO(read()))
        copy.load()
    except (OSError, SyntaxError, ValueError, Image.DecompressionBombError) as error:
        raise UserError(f"the picture of {label.title} cannot be decoded: export it again") from error
    return copy


def _find_resizing(copy: np.ndarray, frame: np.ndarray) -> Resizing | None:
    """Tell how an RGB `copy` was made from an RGB `frame`; None if it shows something else."""

    def correlation(resizing: Resizing) -> float:
        in_copy, in_frame = _windows(resizing, copy.shape, frame.shape)
        a, b = (cv2.resize(part, THUMBNAIL, interpolation=cv2.INTER_AREA) for part in (copy[in_copy], frame[in_frame]))
        a, b = (gray - gray.mean() for gray in (a.mean(2), b.mean(2)))
        return float((a * b).sum() / max(np.sqrt((a * a).sum() * (b * b).sum()), 1e-6))

    best: Resizing = max(get_args(Resizing), key=correlation)
    return best if correlation(best) >= MIN_CORRELATION else None


def _have_same_proportions(a: tuple[int, int], b: tuple[int, int]) -> bool:
    """Return whether one (H, W) is a multiple of the other, apart from rounding."""
    return abs(a[0] * b[1] - a[1] * b[0]) <= max(*a, *b)


def _fitted(ids: np.ndarray, resizing: Resizing, size: tuple[int, int]) -> np.ndarray:
    """Undo a resizing of a label, (h, w) uint8, for a frame of `size` (H, W). What was cropped is ignored."""
    in_copy, in_frame = _windows(resizing, ids.shape, size)
    label = np.full(size, IGNORE, np.uint8)
    label[in_frame] = cv2.resize(ids[in_copy], label[in_frame].shape[::-1], interpolation=cv2.INTER_NEAREST_EXACT)
    return label


def _windows(
    resizing: Resizing, copy: tuple[int, ...], frame: tuple[int, ...]
) -> tuple[tuple[slice, ...], tuple[slice, ...]]:
    """Return the parts of the copy and of the frame that show the same."""
    return _middle(copy, frame) if resizing == "padded" else (), _middle(frame, copy) if resizing == "cropped" else ()


def _middle(size: tuple[int, ...], like: tuple[int, ...]) -> tuple[slice, ...]:
    """Return the largest window in the middle of a picture that has the proportions of another."""
    scale = min(size[0] / like[0], size[1] / like[1])
    sides = [max(1, round(side * scale)) for side in like[:2]]
    return tuple(slice((whole - side) // 2, (whole + side) // 2) for whole, side in zip(size, sides, strict=False))
