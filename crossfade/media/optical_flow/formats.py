"""File formats of published optical flow."""

from collections.abc import Callable
from pathlib import Path

import cv2
import numpy as np
from numpy.typing import NDArray

from crossfade.core.errors import UserError

FLO_MAGIC = 202021.25
FLO_UNKNOWN = 1e9
"""Components above this value mark unknown optical flow in .flo files."""
Field = tuple[NDArray[np.float32], NDArray[np.bool_]]
"""Optical flow (2, H, W) in pixels of its own grid, and a mask (H, W) of the pixels where it is known."""


def read_int16x10(path: Path) -> Field:
    """Read the .npy files of TPS and STCL: int16, (H, W, 2), x before y, in tenths of a pixel of their own grid.

    All pixels are valid. A UserError is raised if the file is missing, damaged, or in a different format.
    """
    try:
        code = np.load(path, allow_pickle=False)
    except (OSError, ValueError, EOFError, MemoryError) as error:
        raise UserError(f"{path} is missing or is not a complete .npy file ({error}): download it again") from error
    if not isinstance(code, np.ndarray) or code.dtype.kind != "i" or code.dtype.itemsize != 2 or code.ndim != 3:
        raise UserError(f"{path} is not int16x10 optical flow (int16 of shape (H, W, 2)): choose the right 'kind'")
    if code.shape[2] != 2:
        raise UserError(
            f"{path} has shape {code.shape}, but int16x10 optical flow is (H, W, 2): choose the right 'kind'"
        )
    flow = np.ascontiguousarray(code.transpose(2, 0, 1), np.float32) / np.float32(10)
    return flow, np.ones(code.shape[:2], bool)


def read_kitti(path: Path) -> tuple[NDArray[np.float32], NDArray[np.bool_]]:
    """Read optical flow from KITTI's 16-bit PNG: ``u = (R - 2^15) / 64``, ``v = (G - 2^15) / 64``, valid if B > 0.

    A UserError is raised if the file is missing, damaged, or in a different format.
    """
    try:
        raw = np.frombuffer(path.read_bytes(), np.uint8) if path.is_file() else np.empty(0, np.uint8)
        image = cv2.imdecode(raw, cv2.IMREAD_UNCHANGED)
    except cv2.error:  # it is empty, or declares more pixels than OpenCV allows
        image = None
    if image is None or image.dtype != np.uint16 or image.ndim != 3 or image.shape[2] != 3:
        raise UserError(f"{path} is missing or is not KITTI optical flow (a 16-bit PNG of three channels): replace it")
    blue, green, red = image.transpose(2, 0, 1)
    flow = (np.stack([red, green]).astype(np.float32) - 2**15) / 64
    return np.asarray(flow, np.float32), np.asarray(blue > 0)


def read_flo(path: Path) -> tuple[NDArray[np.float32], NDArray[np.bool_]]:
    """Read Middlebury's .flo (Baker et al., IJCV 2011): magic number 202021.25, width, height, then u, v interleaved.

    Where the optical flow is unknown, it is zero. A UserError is raised if the file is missing, truncated, or not a
    .flo file. OpenCV's reader is not used, because a damaged header crashes the process.
    """
    if not path.is_file():
        raise UserError(f"{path} is missing: restore it")
    raw = path.read_bytes()
    if len(raw) < 12 or np.frombuffer(raw, "<f4", 1)[0] != FLO_MAGIC:
        raise UserError(f"{path} is not a .flo file, as it does not begin with 'PIEH': choose the right 'kind'")
    width, height = (int(value) for value in np.frombuffer(raw, "<i4", 2, offset=4))
    if min(width, height) < 1 or len(raw) != 12 + 8 * width * height:
        raise UserError(
            f"{path} is truncated or damaged: it has {len(raw)} bytes, which is not the length of {width}x{height} "
            "optical flow; copy it again"
        )
    flow = np.frombuffer(raw, "<f4", offset=12).reshape(height, width, 2).transpose(2, 0, 1)
    valid = (np.abs(flow) <= FLO_UNKNOWN).all(axis=0)
    return np.where(valid, flow, 0).astype(np.float32), valid


READERS: dict[str, Callable[[Path], Field]] = {"int16x10": read_int16x10, "kitti": read_kitti, "flo": read_flo}
"""The formats by the value of `kind` in params.yaml."""
