"""Load an ONNX file that `crossfade export` wrote as a model, so that `predict` can run it, int8 included."""

import logging
import sys
from pathlib import Path
from typing import Any, NoReturn, final

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.core.errors import UserError, first_line
from crossfade.core.files import read_json, sha256
from crossfade.core.results import recover
from crossfade.inference.graphs import Run
from crossfade.inference.memory_graphs import OnnxMemory, memory_files
from crossfade.inference.runtimes import int8_runtime, load_onnx
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

VERSION = 2
"""Version of the JSON file beside a graph; one without `version` has no checksums of its graphs."""

_log = logging.getLogger(__name__)


@final
class OnnxFrameModel(FrameModel):
    """A frame model whose logits come from an ONNX graph on the CPU. It cannot be trained.

    Attributes:
        runtime: "onnx" or "openvino". The default is ONNX Runtime, and `int8_runtime` for an int8 graph.
        at_once: as in `load_onnx`.
    """

    def __init__(self, file: Path, description: dict[str, Any]) -> None:
        super().__init__()
        self.file, self.size = file, tuple(description["size"])
        self.num_classes = len(description["classes"])
        self.align_corners = description["enlargement"]["align_corners"]
        self.checksum = description["graphs"]["step"].get("sha256")
        self.is_int8 = description.get("precision") == "int8"
        self.runtime = int8_runtime() if self.is_int8 else "onnx"
        self.at_once = 1
        self.anchor = nn.Parameter(torch.zeros(0), requires_grad=False)  # callers read the device from a parameter
        self._runs: dict[tuple[str, int], Run] = {}

    @property
    def channels(self) -> dict[int, int]:
        """Return an empty {stride: number of channels} mapping, because the graph exposes no feature maps."""
        return {}

    @property
    def window(self) -> int:
        """Return a side that no frame reaches, because the graph takes whole frames."""
        return sys.maxsize

    def load(self) -> Run:
        """Load the ONNX graph into `runtime` on the first call, and return the function that runs it.

        Raises:
            UserError: the graph cannot be loaded, or is not the one that was described.
        """
        how = self.runtime, self.at_once
        if how not in self._runs:
            run = load_onnx(self.file, ["frame"], *how)
            self.check_file()  # which may have been replaced since its description was read
            self._check_shapes(run)
            self._runs[how] = run
        return self._runs[how]

    def check_file(self) -> None:
        """Raise a UserError if the description has a checksum, and the file has another."""
        if self.checksum is not None and sha256(self.file) != self.checksum:
            raise self._mismatch("its checksum differs; if you changed the graph on purpose, remove `sha256` there")

    def _check_shapes(self, run: Run) -> None:
        """Raise a UserError unless the graph maps a frame of the described size to logits of the described classes."""
        try:
            shape = run(torch.zeros(1, 3, *self.size))[0].shape
        except Exception as error:  # the errors of ONNX Runtime have no common base class
            reason = f"it fails on a frame of {self.size[1]}x{self.size[0]}: {first_line(error)}"
            raise self._mismatch(reason) from error
        if len(shape) != 4 or shape[1] != self.num_classes:
            raise self._mismatch(f"it returns the shape {tuple(shape)}, not logits of {self.num_classes} classes")

    def _mismatch(self, reason: str) -> UserError:
        return UserError(
            f"{self.file} is not the graph that {self.file.with_suffix('.json')} describes ({reason}): export the "
            "model again, or copy both files again"
        )

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Return no feature maps, because the graph has no separate encoder; `decode` runs the whole graph."""
        return {}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Run the graph on the input images `features[1]`, and return the logits.

        Images of another shape are shrunk until they fit the graph's input, and the rest of that is filled with gray.
        """
        images, (height, width) = features[1], self.size
        scale = min(height / images.shape[-2], width / images.shape[-1])
        rows, columns = (max(1, round(scale * side)) for side in images.shape[-2:])
        if images.shape[-2:] != self.size:
            images = F.interpolate(images, (rows, columns), mode="bilinear", antialias=True)
            images = F.pad(images, (0, width - columns, 0, height - rows), value=0.5)
        logits = torch.cat([self.load()(image[None])[0] for image in images.cpu()]).to(images.device)
        if (rows, columns) != self.size:
            logits = F.interpolate(logits, self.size, mode="bilinear", align_corners=self.align_corners)
            logits = logits[..., :rows, :columns]
        return FrameOutput(logits, features, logits)

    def parameter_groups(self) -> NoReturn:
        """Raise a UserError, because an exported graph cannot be trained."""
        raise _inference_only_error(self.file)


@final
class ExportedModel(Model):
    """A model whose network is an `OnnxFrameModel`."""

    def __repr__(self) -> str:
        """Describe the file, its classes and its input size."""
        return f"the graph {self.description['graph']}\n" + super().__repr__().partition("\n")[2]

    @property
    def config(self) -> NoReturn:
        """Raise a UserError, because a network cannot be rebuilt from an exported graph."""
        raise _inference_only_error(self.description["graph"])


def _inference_only_error(file: Path | str) -> UserError:
    return UserError(f"{file} is an exported graph, which can only predict: give the model that it was exported from")


def is_exported(name: str | Path) -> bool:
    """Tell whether the name of a model is that of an ONNX file."""
    return str(name).endswith(".onnx") and not Path(name).is_dir()


def load_exported(file: Path) -> ExportedModel:
    """Load an ONNX graph with the JSON description beside it.

    Raises:
        UserError: a file is missing or damaged, the two are of different exports, or the graph has a temporal module or
            was exported with `--labels`.
    """
    recover(file.parent)
    described = file.with_suffix(".json")
    for needed in (file, described):
        if not needed.is_file():
            raise UserError(f"{needed} does not exist: `crossfade export MODEL --out {file}` writes it")
    found = read_json(described)
    try:
        if found.get("version", 1) > VERSION:
            raise UserError(f"{described} was written by a later version of crossfade: update crossfade")
        if found["plan"] or found["graphs"]["step"]["outputs"] != ["logits"]:
            raise UserError(
                f"{file} has a temporal module or was exported with --labels, and crossfade runs only graphs from a "
                "frame to logits: export it without --labels, or give the model that it was exported from"
            )
        frame = OnnxFrameModel(file, found)
        temporal = _load_memory(file, found.get("memory"), frame.runtime)
        size, colors = (found["size"][0], found["size"][1]), np.array(found["colors"], np.uint8)
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise UserError(f"{described} is not the description of an exported graph: export the model again") from error
    frame.check_file()
    network = VideoNetwork(frame, temporal).eval()
    description = {"graph": str(file), "steady": found.get("steady", False)}
    return ExportedModel(network, size, found.get("label_space", "own"), tuple(found["classes"]), colors, description)


def _load_memory(file: Path, description: dict[str, Any] | None, runtime: str) -> OnnxMemory | NoMemory:
    """Load the memory of key frames beside a graph, which also works without it."""
    if description is None:
        return NoMemory()
    if missing := [each.name for each in memory_files(file, description["graphs"]).values() if not each.is_file()]:
        _log.warning("%s runs on every frame, which is slow: put %s beside it", file, " and ".join(missing))
        return NoMemory()
    return OnnxMemory(file, description, runtime)
