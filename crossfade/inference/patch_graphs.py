"""The further graphs of a memory with patches: `patches` classifies any of them, and `detail` is the detail branch."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.inference.graphs import NamedGraph, Tensors
from crossfade.inference.quantize_tokens import quantize_by_token
from crossfade.inference.resizing import PlainAntialiasing
from crossfade.models.frame.patchwise import Patchwise

PATCH_GRAPHS = ("patches", "detail")


@final
class PatchGraph(NamedGraph):
    """One of `PATCH_GRAPHS`."""

    def __init__(self, parts: Patchwise, name: str) -> None:
        super().__init__()
        self.parts, self.classifies = parts, name == "patches"

    @property
    def inputs(self) -> list[str]:
        """See NamedGraph."""
        return ["frame", "chosen" if self.classifies else "coarse"]

    @property
    def outputs(self) -> list[str]:
        """See NamedGraph."""
        return ["logits"]

    @property
    def free_axes(self) -> dict[str, dict[int, str]]:
        """See NamedGraph."""
        return {"chosen": {0: "patches"}, "logits": {0: "patches"}} if self.classifies else {}

    def forward(self, *given: Tensor) -> Tensors:
        """Call that part of the frame model."""
        with PlainAntialiasing():
            return ((self.parts if self.classifies else self.parts.finish)(*given),)


def patch_examples(parts: Patchwise, frame: Tensor, logits: Tensor) -> dict[str, tuple[NamedGraph, list[Tensors]]]:
    """Build the graphs, each with inputs to trace it with and, if these may have another length, to check it with."""
    small, every = _small(frame, parts), torch.arange(parts.grid[0] * parts.grid[1])
    given: list[list[Tensors]] = [[(small, every[:3]), (small, every[::7])], [(frame, logits)]]
    names = PATCH_GRAPHS[: 1 if parts.detail is None else 2]
    return {name: (PatchGraph(parts, name), inputs) for name, inputs in zip(names, given, strict=False)}


def quantize_patches(file: Path, parts: Patchwise, frames: Iterable[Tensor]) -> None:
    """Overwrite the ONNX graph `patches` with an int8 version that is calibrated on frames (1, 3, H, W)."""
    some = torch.arange(parts.grid[0] * parts.grid[1])[::3].contiguous()
    quantize_by_token(file, file, (_small(frame, parts).contiguous().numpy() for frame in frames), some)


def _small(frame: Tensor, parts: Patchwise) -> Tensor:
    return F.interpolate(frame, parts.size, mode="bilinear", antialias=True)


@final
class OnnxPatches:
    """A `PatchReader` in ONNX graphs."""

    def __init__(self, sizes: Mapping[str, Sequence[int]], run: Callable[..., list[Tensor]], has_detail: bool) -> None:
        """`sizes` is the entry `patches` of a memory's description, and `run` takes a graph's name and its inputs."""
        (height, width), (rows, columns) = sizes["size"], sizes["grid"]
        self.size, self.grid = (int(height), int(width)), (int(rows), int(columns))
        self._run, self._has_detail = run, has_detail

    def whole(self, frame: Tensor) -> Tensor:
        """See PatchReader."""
        patches = self.some(frame, torch.arange(self.grid[0] * self.grid[1]))
        return F.pixel_shuffle(patches.flatten(1).T.reshape(1, -1, *self.grid), 2)

    def some(self, frame: Tensor, chosen: Tensor) -> Tensor:
        """See PatchReader."""
        return self._run("patches", frame, chosen)[0]

    def finish(self, frame: Tensor, logits: Tensor) -> Tensor:
        """See PatchReader."""
        return self._run("detail", frame, logits)[0] if self._has_detail else logits
