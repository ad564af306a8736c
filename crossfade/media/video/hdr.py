"""Tone mapping of HDR video, as phones record it, to the SDR colors that networks are trained on.

The transfer functions are those of ITU-R BT.2100. FFmpeg's scaler can do this too, but it needs several seconds to
prepare for each file, and it either clips the highlights or darkens the whole picture.
"""

from functools import cache

import numpy as np
from av.video.reformatter import ColorTrc
from PIL import Image, ImageFilter

TRANSFERS = {int(ColorTrc.ARIB_STD_B67): "HLG", int(ColorTrc.SMPTE2084): "PQ"}
"""The names of the HDR transfer functions, by the number with which a video is tagged."""
REFERENCE_WHITE = 203.0
"""Luminance of a white surface in HDR video, in cd/m² (ITU-R BT.2408)."""
KNEE = 0.6
"""Share of the reference white above which highlights are compressed; darker colors keep their luminance."""

_BT2020_LUMA = np.array([0.2627, 0.6780, 0.0593])
_BT2020_TO_BT709 = np.array([[1.6605, -0.5876, -0.0728], [-0.1246, 1.1329, -0.0083], [-0.0182, -0.1006, 1.1187]])
_TABLE_SIZE = 52  # a node at every fifth of the 256 values


def tone_map(image: np.ndarray, transfer: str) -> np.ndarray:
    """Convert (H, W, 3) uint8 RGB with BT.2020 primaries and the transfer function "HLG" or "PQ" to BT.709."""
    return np.array(Image.fromarray(image).filter(_lookup_table(transfer)))


@cache
def _lookup_table(transfer: str) -> ImageFilter.Color3DLUT:
    """Compute the SDR color for a grid of HDR colors."""
    axis = np.linspace(0, 1, _TABLE_SIZE)
    signal = np.stack(np.meshgrid(axis, axis, axis, indexing="ij")[::-1], -1)  # red changes fastest
    light = (_hlg_luminance if transfer == "HLG" else _pq_luminance)(signal) / REFERENCE_WHITE
    light = (light @ _BT2020_TO_BT709.T).clip(min=0)
    excess = (light - KNEE).clip(min=0) / (1 - KNEE)
    light = light.clip(max=KNEE) + (1 - KNEE) * excess / (1 + excess)  # by channel: highlights fade as in SDR cameras
    return ImageFilter.Color3DLUT(_TABLE_SIZE, (light ** (1 / 2.4)).astype(np.float32))


def _hlg_luminance(signal: np.ndarray) -> np.ndarray:
    """Convert HLG signals (…, 3) in [0, 1] to the cd/m² of a display whose peak is 1000."""
    scene = np.where(signal <= 0.5, signal**2 / 3, (np.exp((signal - 0.55991073) / 0.17883277) + 0.28466892) / 12)
    return 1000 * scene * (scene @ _BT2020_LUMA)[..., None] ** 0.2


def _pq_luminance(signal: np.ndarray) -> np.ndarray:
    """Convert PQ signals (…, 3) in [0, 1] to cd/m²."""
    root = signal ** (1 / 78.84375)
    return 10000 * ((root - 0.8359375).clip(min=0) / (18.8515625 - 18.6875 * root)) ** (1 / 0.1593017578125)
