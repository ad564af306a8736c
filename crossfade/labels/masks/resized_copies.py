"""Lays a label that was drawn on a resized copy of a frame on the frame itself."""

from typing import final

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE
from crossfade.labels.matches import Label
from crossfade.media.pictures.likeness import Resizing, Size, have_same_proportions, middle


@final
class Fitter:
    """Fits the labels of a data set to their frames, and remembers how."""

    def __init__(self) -> None:
        self._said: dict[tuple[Resizing, bool], str] = {}

    def fit(self, label: Label, ids: np.ndarray, size: Size) -> np.ndarray:
        """Bring the `ids` of a label to the `size` of its frame; UserError if it is not of a copy of that."""
        shape = ids.shape[0], ids.shape[1]
        theirs, ours = (f"{width}x{height}" for height, width in (shape, size))
        copy = label.copy if is_of_copy(label, shape) else None
        from_roboflow = label.annotation is not None and label.annotation[1].from_roboflow
        if copy is None and not from_roboflow and not have_same_proportions(shape, size):
            raise UserError(
                f"{label.title} was drawn on a picture of {theirs} pixels, but its frame has {ours}: give the frames "
                "that were annotated, or export the annotations with their pictures"
            )
        resizing: Resizing = "stretched" if copy is None else copy.resizing
        said = f"the annotated pictures are frames that were {resizing} to {theirs}, so the labels are fitted to {ours}"
        self._said.setdefault((resizing, copy is None), f"assumed: {said}" if copy is None else said)
        return _fitted(ids, resizing, size)

    def sentences(self) -> list[str]:
        """Return notes for the user on the labels that have been fitted so far."""
        return [*self._said.values()]


def is_of_copy(label: Label, shape: Size) -> bool:
    """Return whether a label of `shape` has the proportions of a picture that is known to be a copy of its frame."""
    return label.copy is not None and have_same_proportions(label.copy.size, shape)


def annotated_size(label: Label) -> Size | None:
    """Return the (H, W) at which an annotation is drawn; None if its coordinates are fractions of the whole frame."""
    assert label.annotation is not None
    copy = label.copy
    return label.annotation[1].size or (None if copy is None or copy.resizing == "stretched" else copy.size)


def _fitted(ids: np.ndarray, resizing: Resizing, size: Size) -> np.ndarray:
    """Undo a resizing of a label, (h, w) uint8, for a frame of `size` (H, W). What was cropped is ignored."""
    shape = ids.shape[0], ids.shape[1]
    in_copy = middle(shape, size) if resizing == "padded" else ()
    in_frame = middle(size, shape) if resizing == "cropped" else ()
    label = np.full(size, IGNORE, np.uint8)
    label[in_frame] = cv2.resize(ids[in_copy], label[in_frame].shape[::-1], interpolation=cv2.INTER_NEAREST_EXACT)
    return label
