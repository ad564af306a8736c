"""The resizing of `predict` and of networks in plain tensor operations, so that an exported graph can contain it.

Sizes here are ints when a graph runs in torch, and symbols or tensors while it is exported.
"""

from collections.abc import Callable
from typing import Any, final

import torch
import torch.nn.functional as F
from torch import Tensor
from torch.overrides import TorchFunctionMode

from crossfade.data.dataset import MAX_STRETCH


def fitted_size_in_graph(frame: Tensor, size: tuple[int, int]) -> tuple[Tensor, Tensor]:
    """Compute `crossfade.data.dataset.fitted_size` for frames (B, 3, H, W), as two int64 tensors."""
    shape = torch.stack([_as_tensor(side) for side in frame.shape[-2:]]).double()
    nominal = torch.tensor(size, dtype=torch.float64)
    ratio = (nominal[1] / nominal[0]) / (shape[1] / shape[0])
    factor = (nominal[0] * nominal[1] / (shape[0] * shape[1])).sqrt()
    undistorted = 32 * (shape * factor / 32).round().long().clamp(min=1)
    fitted = torch.where((ratio <= MAX_STRETCH) & (1 / ratio <= MAX_STRETCH), nominal.long(), undistorted)
    return fitted[0], fitted[1]


def resize_in_graph(frame: Tensor, size: tuple[Any, Any]) -> Tensor:
    """Resize frames (B, 3, H, W) as `crossfade.data.dataset.resize_frame` does, but without rounding to 8 bits.

    That is area averaging if both sides shrink, which ONNX has no operator for, and else bilinear interpolation.
    """
    shrinks = (_as_tensor(frame.shape[2]) >= size[0]) & (_as_tensor(frame.shape[3]) >= size[1])
    for wanted in size:
        frame = _resize_rows(frame, wanted, shrinks).transpose(2, 3)
    return frame


def _resize_rows(frame: Tensor, wanted: Any, by_area: Tensor) -> Tensor:
    """Resize the height by averaging over a box; a box that is one pixel high gives linear interpolation.

    Positions are whole numbers, in units of 1 / (2 * wanted) pixels, so that they stay exact in a bfloat16 runtime.
    """
    rows, pixel = _as_tensor(frame.shape[2]), 2 * _as_tensor(wanted)
    radius = torch.where(by_area, rows, _as_tensor(wanted))
    center = (2 * torch.arange(wanted)[:, None] + 1) * rows + pixel  # one pixel is added to keep positions positive
    index = (center - radius) // pixel + torch.arange(frame.shape[2] // wanted + 2)
    overlap = torch.minimum((index + 1) * pixel, center + radius) - torch.maximum(index * pixel, center - radius)
    weights = overlap.clamp(min=0).float() / (2 * radius).float()
    sources = torch.minimum((index - 1).clamp(min=0), rows - 1)
    return (frame[:, :, sources] * weights[..., None]).sum(3)


@final
class PlainAntialiasing(TorchFunctionMode):
    """A context in which `F.interpolate(…, antialias=True)` is computed as matrix products, with the same result.

    Vision transformers resize their input and their position embedding so. The tracing exporter lacks that operation,
    and OpenVINO computes ONNX's version of it differently.
    """

    def __torch_function__(self, func: Callable[..., Any], types: Any, args: Any = (), kwargs: Any = None) -> Any:
        """Replace antialiased resizing to a given (H, W), and run every other function as it is."""
        named = kwargs or {}
        if func is F.interpolate and named["antialias"] and not named["align_corners"]:
            (maps,), size, mode = args, named["size"], named["mode"]
            if isinstance(size, tuple | list) and mode in _FILTERS:
                for wanted in size:
                    maps = (_resizing_matrix(maps.shape[2], wanted, _FILTERS[mode]) @ maps).transpose(2, 3)
                return maps
        return func(*args, **named)


def _triangle(x: Tensor) -> Tensor:
    return (1 - x).clamp(min=0)


def _cubic(x: Tensor) -> Tensor:
    """Compute Keys' cubic filter with a = -0.5, which torch uses for antialiasing, at distances of 0 or more."""
    return torch.where(x < 1, (1.5 * x - 2.5) * x * x + 1, -0.5 * (x - 1) * (2 - x).clamp(min=0) ** 2)


_FILTERS = {"bilinear": _triangle, "bicubic": _cubic}


def _resizing_matrix(given: Any, wanted: Any, weight_at: Callable[[Tensor], Tensor]) -> Tensor:
    """Return the weights (wanted, given) of a filter that widens as a side shrinks; units as in `_resize_rows`."""
    centers = (2 * torch.arange(wanted)[:, None] + 1) * _as_tensor(given)
    sources = (2 * torch.arange(given) + 1) * _as_tensor(wanted)
    width = 2 * torch.maximum(_as_tensor(given), _as_tensor(wanted))
    weights = weight_at((sources - centers).float().abs() / width.float())  # OpenCV has no `abs` of integers
    return weights / weights.sum(1, keepdim=True)


def _as_tensor(number: Any) -> Tensor:
    result: Tensor = torch.zeros((), dtype=torch.int64) + number
    return result
