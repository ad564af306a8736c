"""Export a memory of key frames as the graphs `remember` and `recall` and those for its patches, and run these.

The frame model's own graph stays as it is without a memory, so a program may use that one alone, on every frame.
"""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, final

import torch
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.core.files import sha256
from crossfade.inference.formats import Format
from crossfade.inference.graphs import NamedGraph, Run, Tensors
from crossfade.inference.motion import MAX_BLEND_STRIDE
from crossfade.inference.patch_graphs import PATCH_GRAPHS, OnnxPatches, patch_examples, quantize_patches
from crossfade.inference.resizing import PlainAntialiasing
from crossfade.inference.runtimes import load_onnx
from crossfade.inference.scheduler import MAX_DISTORTION, MAX_NOVELTY
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.models.frame.patchwise import Patchwise
from crossfade.models.temporal.base import KeyFrameMemory
from crossfade.models.video_network import VideoNetwork

GRAPHS = ("remember", "recall")
TOLERANCE = 1e-2
"""Largest accepted difference from the module, relative to the largest value; a sharp softmax magnifies rounding."""


@final
class MemoryGraph(NamedGraph):
    """One of `GRAPHS`."""

    def __init__(self, memory: KeyFrameMemory, name: str, state: Sequence[str]) -> None:
        super().__init__()
        self.memory, self.remembers, self.state = memory, name == "remember", state

    @property
    def inputs(self) -> list[str]:
        """See NamedGraph."""
        return ["frame", "logits" if self.remembers else "motion", *(f"state_{name}" for name in self.state)]

    @property
    def outputs(self) -> list[str]:
        """See NamedGraph."""
        return [f"next_{name}" for name in self.state] if self.remembers else ["logits", "novelty"]

    def forward(self, *given: Tensor) -> Tensors:
        """Call the memory."""
        with PlainAntialiasing():
            return tuple((self.memory.remember if self.remembers else self.memory.recall)(*given))


def memory_files(out: Path, names: Iterable[str] = (*GRAPHS, *PATCH_GRAPHS)) -> dict[str, Path]:
    """Name the files of a memory's graphs, beside that of the frame model; by default, all that there can be."""
    return {name: out.with_name(f"{out.stem}-{name}{out.suffix}") for name in names}


def graph_names(network: VideoNetwork) -> Sequence[str]:
    """Name the graphs of a network's memory."""
    if network.memory is None or not network.memory.patches:
        return () if network.memory is None else GRAPHS
    return *GRAPHS, *PATCH_GRAPHS[: 2 if find_detailed(network.frame) else 1]


@torch.no_grad()
def write_memory(
    network: VideoNetwork, size: tuple[int, int], form: Format, out: Path, calibration: Iterable[Tensor] | None = None
) -> dict[str, Any]:
    """Write the `memory_files` of `out`, and return their description; raises UserError if they are not exact.

    With frames (1, 3, H, W) for a `calibration`, the transformer in the graph `patches` is then quantized.
    """
    (_, write, read), memory, generator = form, network.memory, torch.Generator().manual_seed(0)
    assert memory is not None
    network.to(memory_format=torch.contiguous_format)  # type: ignore[call-overload]
    shapes, frame = memory.shapes(size), torch.rand(1, 3, *size, generator=generator)
    parts = Patchwise(network.frame, size) if memory.patches else None
    grid = [side // MAX_BLEND_STRIDE for side in (size if parts is None else parts.size)]
    motion = torch.rand(1, 3, *grid, generator=generator)
    logits = network.frame(frame).logits if parts is None else torch.rand(1, parts.classes, *grid, generator=generator)
    state = memory.remember(frame.flip(3), logits, *map(torch.zeros, shapes.values()))
    examples: dict[str, tuple[NamedGraph, list[Tensors]]] = {
        name: (MemoryGraph(memory, name, [*shapes]), [(frame, given, *state)])
        for name, given in zip(GRAPHS, (logits, motion), strict=True)
    }
    examples |= {} if parts is None else patch_examples(parts, frame, logits)
    graphs = {}
    for name, file in memory_files(out, examples).items():
        graph, given = examples[name][0].eval(), examples[name][1]
        traced, checked = (tuple(each.contiguous() for each in given[k]) for k in (0, -1))
        file.write_bytes(write(graph, traced))
        if (run := read(file, graph.inputs)) and not all(map(_agree, run(*checked), graph(*checked))):
            raise UserError(f"the graph '{name}' differs from the model's memory: try another format")
        if name == PATCH_GRAPHS[0] and parts is not None and calibration is not None:
            quantize_patches(file, parts, calibration)
        graphs[name] = described(file, graph)
    return {
        "graphs": graphs,
        "state": {name: list(shape) for name, shape in shapes.items()},
        "interval": memory.interval,
        "max_distortion": MAX_DISTORTION,
        "max_novelty": MAX_NOVELTY,
    } | ({} if parts is None else {"patches": {"size": [*parts.size], "grid": [*parts.grid]}})


def described(file: Path, graph: NamedGraph) -> dict[str, Any]:
    """Return the entry of a graph in the JSON file."""
    return {"file": file.name, "sha256": sha256(file), "inputs": graph.inputs, "outputs": graph.outputs}


def _agree(found: Tensor, expected: Tensor) -> bool:
    return bool((found - expected).abs().max() <= TOLERANCE * expected.abs().max().clamp(min=1))


@final
class OnnxMemory(KeyFrameMemory):
    """A memory that runs in ONNX graphs on the CPU, for frames of one size."""

    def __init__(self, out: Path, description: Mapping[str, Any], runtime: str) -> None:
        """Take what `write_memory` has returned for `out`; `runtime` is "onnx" or "openvino"."""
        super().__init__(int(description["interval"]), "patches" in description)
        self.runtime, self._files = runtime, memory_files(out, description["graphs"])
        self.reader = OnnxPatches(description["patches"], self._run, "detail" in self._files) if self.patches else None
        self._runs: dict[str, dict[str, Run]] = {}
        self._inputs = {name: list(graph["inputs"]) for name, graph in description["graphs"].items()}
        names = (name.removeprefix("state_") for name in self._inputs["recall"][2:])
        self._shapes = {name: tuple(description["state"][name]) for name in names}
        for name, file in self._files.items():
            if description["graphs"][name].get("sha256") not in (None, sha256(file)):
                raise UserError(f"{file} is not of the same export as {out}: export the model again, or copy all files")

    def load(self) -> dict[str, Run]:
        """Load the graphs into the runtime, unless that has been done."""
        if self.runtime not in self._runs:
            self._runs[self.runtime] = {
                name: load_onnx(file, self._inputs[name], self.runtime) for name, file in self._files.items()
            }
        return self._runs[self.runtime]

    def shapes(self, size: Sequence[int]) -> dict[str, tuple[int, ...]]:
        """See KeyFrameMemory."""
        return self._shapes

    def remember(self, frame: Tensor, logits: Tensor, *state: Tensor) -> Sequence[Tensor]:
        """See KeyFrameMemory."""
        return self._run("remember", frame, logits, *state)

    def recall(self, frame: Tensor, motion: Tensor, *state: Tensor) -> Sequence[Tensor]:
        """See KeyFrameMemory."""
        return self._run("recall", frame, motion, *state)

    def _run(self, name: str, *given: Tensor) -> list[Tensor]:
        return [found.to(given[0].device) for found in self.load()[name](*(each.cpu() for each in given))]
