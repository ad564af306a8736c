"""Run a network, or its exported graphs, on the frames of one video."""

import copy
import threading
import time
from concurrent.futures import Executor
from contextlib import nullcontext
from dataclasses import dataclass
from typing import final

import numpy as np
import torch
from torch import Tensor

from crossfade.core.device import wait_for
from crossfade.inference.averaging import ONCE, AnyStream, AveragedStream, AveragingConfig, Size, WindowedStream
from crossfade.inference.bounded import BoundedStream
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.graphs import Graphs
from crossfade.inference.memory_graphs import OnnxMemory
from crossfade.inference.motion import FollowingStream, Motion
from crossfade.inference.patches import PatchStream
from crossfade.inference.remembering import RememberingStream
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.frozen.precision import Precision
from crossfade.models.video_network import VideoNetwork

Inputs = tuple[np.ndarray, Tensor, OpticalFlow | None]
"""A frame (H, W, 3) uint8, the same as the network's input (1, 3, h, w), and its optical flow to the frame before."""


@dataclass(frozen=True)
class Output:
    """What a network has made of a frame.

    `tensor` is its input, `motion` what a memory has estimated for it, and the other names are as in `Prediction`.
    """

    frame: np.ndarray
    tensor: Tensor
    logits: Tensor
    seconds: float
    runtime: str
    read: float = 1.0
    motion: Motion | None = None


@final
class Runner:
    """Runs a network on the frames of one video. Where their size changes, it begins again without memory.

    Args:
        network: in eval mode, on `device`; or its graphs.
        graph_size: the input size that the graphs take; None: that of the first frame. PyTorch takes other sizes.
        at_once: how many threads call it. More than one need a network without a temporal module.
        background: as in `open_stream`.
        precision: the formats of autocast; None: float32. The logits are float32 in any case.
    """

    def __init__(
        self,
        network: VideoNetwork | Graphs,
        device: torch.device | str,
        averaging: AveragingConfig,
        graph_size: Size | None = None,
        at_once: int = 1,
        background: Executor | None = None,
        precision: Precision | None = None,
    ) -> None:
        self._precision = precision
        self._network, self._device, self._averaging, self._graph_size = network, device, averaging, graph_size
        self.at_once, self._background = at_once, background
        self._streams: dict[int, tuple[Size, AnyStream, str]] = {}  # with size and runtime, for each of the threads
        self._copies: dict[int, VideoNetwork | Graphs] = {}

    def __call__(self, inputs: Inputs) -> Output:
        """Segment the next frame."""
        image, tensor, optical_flow = inputs
        size, thread = (tensor.shape[-2], tensor.shape[-1]), threading.get_ident() if self.at_once > 1 else 0
        if thread not in self._streams or self._streams[thread][0] != size:
            self._streams[thread] = size, *self._begin(size)
        (_, stream, runtime), start = self._streams[thread], time.perf_counter()
        with self._precision.autocast(torch.device(self._device)) if self._precision else nullcontext():
            logits = frame_logits(stream, tensor, optical_flow, self._device).float()
        wait_for(logits.device)
        seconds = (time.perf_counter() - start) / self.at_once
        if isinstance(stream, FollowingStream):
            return Output(image, tensor, logits, seconds, runtime, stream.read, stream.motion)
        return Output(image, tensor, logits, seconds, runtime)

    def _begin(self, size: Size) -> tuple[AnyStream, str]:
        """Return a stream that remembers no frame, and the name of its runtime."""
        network, self._graph_size = self._network, self._graph_size or size
        if isinstance(network, Graphs) and size != tuple(self._graph_size):
            network = network.network
        computes = network if isinstance(network, Graphs) else network.frame
        runtime = computes.runtime if isinstance(computes, Graphs | OnnxFrameModel) else "torch"
        if runtime == "torch" and self.at_once > 1:
            if (thread := threading.get_ident()) not in self._copies:
                self._copies[thread] = copy.deepcopy(network)  # its feature hooks may keep the state of a pass
            network = self._copies[thread]
        return open_stream(network, self._averaging, background=self._background), runtime


def open_stream(
    network: VideoNetwork | Graphs,
    averaging: AveragingConfig = ONCE,
    windows: tuple[Size, Size] | None = None,
    background: Executor | None = None,
) -> AnyStream:
    """Start a network on one video, for a prediction or an evaluation. Its memory is used for plain frames only.

    Args:
        network: in eval mode, or its graphs.
        averaging: the test-time augmentation.
        windows: the size and the stride of sliding windows; None: whole frames, unless they are too large.
        background: where a memory without `patches` segments its key frames, if no frame is to wait for them.
    """
    own = network.network if isinstance(network, Graphs) else network

    def start() -> AnyStream:
        if isinstance(network, Graphs):
            return network.stream()
        return BoundedStream(own) if windows is None else WindowedStream(own, *windows)

    if averaging != ONCE:
        return AveragedStream(start, averaging)
    if network.memory is None or windows is not None:
        return start()
    if not network.memory.patches:
        return RememberingStream(start(), network.memory, background)
    if not isinstance(network.memory, OnnxMemory):
        return PatchStream(own, network.memory)
    merged = own.frame if own is network and isinstance(own.frame, MergedClasses) else None  # after the export
    return PatchStream(own, network.memory, network.memory.reader, merged)


@torch.inference_mode()
def frame_logits(
    state: AnyStream, frame: Tensor, optical_flow: OpticalFlow | None, device: torch.device | str
) -> Tensor:
    """Segment the next frame (1, 3, h, w) of a stream; return logits (1, K, h', w') at the network's stride."""
    return state.step(frame.to(device), None if optical_flow is None else optical_flow.to(device))
