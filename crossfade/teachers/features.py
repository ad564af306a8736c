"""The features of a frozen encoder, computed once for each frame and kept on disk.

The encoder is nearly all of a foundation teacher's cost. With its features cached, the head trains in seconds, and
other seeds, other settings and the pseudo-labels need no further forward pass through it.
"""

import hashlib
import os
import threading
from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from typing import final

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.dataset import frame_to_tensor
from crossfade.io.files import DAMAGED_ZIP, atomic_path, expanded
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.weight_files import module_hash
from crossfade.teachers.precision import Precision, ReducedEncoder

VARIABLE = "CROSSFADE_FEATURES"
"""The environment variable that names a folder of features which several projects or adaptations share."""


@final
class FeatureCache:
    """A folder with one file for each frame that an encoder has read, named by a hash of all that determines it.

    The folder may be removed at any time, and damaged files in it are computed again. Several threads may use it.
    """

    def __init__(self, model: FrozenViT, folder: Path, precision: Precision | None = None) -> None:
        """Use the encoder of `model` on its device, in float32 by default; `CROSSFADE_FEATURES` replaces `folder`."""
        self.model, self.folder = model, expanded(os.environ.get(VARIABLE) or folder)
        self.precision = precision or Precision()
        self._key = f"{module_hash(model.encoder)} {self.precision}".encode()
        self._lock = threading.Lock()  # so that the encoder is converted only once

    @cached_property
    def _encoder(self) -> ReducedEncoder:
        return ReducedEncoder(self.model, self.precision)

    def of(self, image: NDArray[np.uint8]) -> Tensor:
        """Return the features (C, h, w) of a frame (H, W, 3), as 16-bit floats on the CPU."""
        return self.derived("", image, lambda: self._encode(image))

    def derived(self, key: str, image: NDArray[np.uint8], compute: Callable[[], Tensor]) -> Tensor:
        """Cache what is computed from a frame and its features; `key` names all else that determines it."""
        digest = hashlib.sha256(self._key + key.encode() + repr(image.shape).encode() + image.tobytes())
        file = self.folder / f"{digest.hexdigest()[:32]}.npz"
        try:
            with np.load(file) as arrays:
                return torch.from_numpy(arrays["features"])
        except DAMAGED_ZIP:  # or missing
            features = compute().to("cpu", torch.float16).contiguous()
        with atomic_path(file) as temporary, temporary.open("wb") as opened:
            np.savez(opened, features=features.numpy())
        return features

    def _encode(self, image: NDArray[np.uint8]) -> Tensor:
        _, frame = frame_to_tensor(image, (image.shape[0], image.shape[1]))
        with self._lock:
            encoder = self._encoder
        return encoder(frame)[0]
