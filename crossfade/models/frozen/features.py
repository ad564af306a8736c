"""The features of a frozen encoder, computed once for each frame and kept on disk.

The encoder is nearly all of a foundation teacher's cost. With its features cached, the head trains in seconds, and
other seeds, other settings and the pseudo-labels need no further forward pass through it.
"""

import hashlib
import math
import os
import threading
from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import groupby
from pathlib import Path
from typing import final

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, atomic_path, expanded
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.precision import Precision, ReducedEncoder
from crossfade.models.weight_files import module_hash

VARIABLE = "CROSSFADE_FEATURES"
"""The environment variable that names a folder of features which several projects or adaptations share."""
FEATURES = "features"
"""The name of their folder in a teacher's cache."""


@final
class FeatureCache:
    """A folder with one file for each frame that an encoder has read, named by a hash of all that determines it.

    The folder may be removed at any time, and damaged files in it are computed again. Several threads may use it.

    Attributes:
        grows: whether what is computed is added to the folder.
    """

    grows = True

    def __init__(self, model: FrozenViT, folder: Path | None, precision: Precision | None = None) -> None:
        """Use the encoder of `model` on its device, in float32 by default.

        `CROSSFADE_FEATURES` replaces `folder`. Without either, nothing is kept.
        """
        place = os.environ.get(VARIABLE) or folder
        self.model = model
        self.folder = None if place is None else expanded(place)
        self.precision = precision or Precision()
        self._key = f"{module_hash(model.encoder)} {self.precision}".encode()
        self._lock = threading.Lock()  # so that the encoder is converted only once

    def __deepcopy__(self, memo: object) -> "FeatureCache":
        """Let the copies of a method share the cache, whose lock cannot be copied."""
        return self

    @cached_property
    def _encoder(self) -> ReducedEncoder:
        return ReducedEncoder(self.model, self.precision)

    def of(self, image: NDArray[np.uint8]) -> Tensor:
        """Return the features (C, h, w) of a frame (H, W, 3), as 16-bit floats on the CPU."""
        return self.together([image], keep=True)[0]

    def of_frame(self, frame: Tensor) -> Tensor:
        """Return the same as (1, C, h, w), for a frame (1, 3, H, W) in [0, 1]."""
        return self.of(as_image(frame[0]))[None]

    def once(self, image: NDArray[np.uint8]) -> Tensor:
        """Return the same as `of`, but do not add it to the cache."""
        return self.together([image], keep=False)[0]

    def together(self, images: Sequence[NDArray[np.uint8]], keep: bool) -> list[Tensor]:
        """Return the same for some frames, of which those that are new and of one size are encoded as a batch."""
        files = [self.folder and self._file("", image) for image in images]
        found = {k: cached for k, file in enumerate(files) if file and (cached := _read(file)) is not None}
        for _, alike in groupby((k for k in range(len(images)) if k not in found), lambda k: images[k].shape):
            batch = [*alike]
            for k, features in zip(batch, self._encode([images[k] for k in batch]), strict=True):
                found[k] = _stored_form(features)
                if keep and (file := files[k]):
                    self._write(file, found[k])
        return [found[k] for k in range(len(images))]

    def derived(self, key: str, image: NDArray[np.uint8], compute: Callable[[], Tensor]) -> Tensor:
        """Cache what is computed from a frame and its features; `key` names all else that determines it."""
        if self.folder is None:
            return _stored_form(compute())
        file = self._file(key, image)
        if (cached := _read(file)) is not None:
            return cached
        self._write(file, features := _stored_form(compute()))
        return features

    def shape(self, size: Sequence[int]) -> tuple[int, int, int]:
        """Return the shape (C, h, w) of the features of a frame whose shape begins with (H, W)."""
        ((stride, channels),) = self.model.channels.items()
        return channels, math.ceil(size[0] / stride), math.ceil(size[1] / stride)

    def _file(self, key: str, image: NDArray[np.uint8]) -> Path:
        assert self.folder is not None
        digest = hashlib.sha256(self._key + key.encode() + repr(image.shape).encode() + image.tobytes())
        return self.folder / f"{digest.hexdigest()[:32]}.npz"

    def _write(self, file: Path, features: Tensor) -> None:
        if self.grows:
            with atomic_path(file) as temporary, temporary.open("wb") as opened:
                np.savez(opened, features=features.numpy())

    def _encode(self, images: Sequence[NDArray[np.uint8]]) -> Tensor:
        frames = torch.from_numpy(np.stack(images)).to(self.model.mean.device).permute(0, 3, 1, 2).float() / 255
        with self._lock:
            encoder = self._encoder
        return encoder(frames)


def as_image(frame: Tensor) -> NDArray[np.uint8]:
    """Convert a frame (3, H, W) in [0, 1] to the image (H, W, 3) by which its features are found."""
    return (255 * frame).round().to("cpu", torch.uint8).permute(1, 2, 0).contiguous().numpy()


def _read(file: Path) -> Tensor | None:
    """Read a file of the cache; None if it is missing or damaged."""
    try:
        with np.load(file) as arrays:
            return torch.from_numpy(arrays["features"])
    except DAMAGED_ZIP:
        return None


def _stored_form(features: Tensor) -> Tensor:
    stored = features.to("cpu", torch.float16).contiguous()
    if stored.isnan().any():
        raise UserError("the encoder's features are not finite in this device's 16 bits: set CROSSFADE_FLOAT32=on")
    return stored
