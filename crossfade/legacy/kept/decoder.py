"""Decoding of a video frame by frame, with a check that OpenCV converts what it decodes."""

from collections.abc import Iterator
from itertools import islice
from typing import final

import cv2
import numpy as np

from crossfade.legacy.kept.interlacing import may_be_interlaced

CHECKED_FRAMES = 4
"""Frames after the first that are decoded when a file is opened."""


@final
class Decoder:
    """Reads frames one by one, and notices when OpenCV does not convert them.

    Some releases of OpenCV cannot convert interlaced frames to BGR, and silently return the previous frame or an
    uninitialized buffer. A static scene also repeats its frames, but only until the next intra-coded frame.

    Attributes:
        stuck: whether the last frame was not converted, and therefore repeats the previous one.
    """

    def __init__(self, capture: cv2.VideoCapture, packets: Iterator[bytes]) -> None:
        self._capture, self._packets = capture, packets
        self._grabbed, self._inspected = 0, 0
        self._interlaced = False  # by the last header among the inspected packets
        self._last: np.ndarray | None = None
        self._intra = False  # whether a frame since the last converted one was encoded on its own
        self._repeated, self._moved = 0, False
        self.stuck = False

    def grab(self) -> bool:
        """Advance to the next frame, and return False at the end of the video."""
        if not self._capture.grab():
            return False
        self._grabbed += 1
        self._intra |= self._capture.get(cv2.CAP_PROP_FRAME_TYPE) == ord("I")
        return True

    @property
    def stamp(self) -> float:
        """The time stamp of the current frame in seconds."""
        return float(self._capture.get(cv2.CAP_PROP_POS_MSEC)) / 1000

    def frame(self) -> np.ndarray | None:
        """Return the current frame, (H, W, 3) uint8 BGR; None if it is damaged."""
        good, frame = self._capture.retrieve()
        if not good:
            return None
        if self._last is not None and (self._intra or not self._moved):
            same = np.array_equal(frame, self._last)
            self._repeated += same
            self._moved |= not same
            self.stuck = same and self._intra and self._is_interlaced()
        self._last, self._intra = frame, False
        return frame

    def never_moved(self) -> bool:
        """Return whether OpenCV probably converted no frame: the video is interlaced, and all frames are equal."""
        return not self._moved and self._repeated >= CHECKED_FRAMES and self._is_interlaced()

    def _is_interlaced(self) -> bool:
        for packet in islice(self._packets, self._grabbed - self._inspected):
            known = may_be_interlaced(packet)
            self._interlaced = self._interlaced if known is None else known
        self._inspected = self._grabbed
        return self._interlaced
