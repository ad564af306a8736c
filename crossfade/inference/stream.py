"""Segment a video frame by frame, in memory that does not grow with the video's length."""

import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from itertools import chain, islice
from typing import final

import numpy as np
import torch

from crossfade.core.device import choose_device, takes_threads
from crossfade.core.errors import UserError
from crossfade.core.threads import most_workers, overlapped, prefetched
from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.inference.averaging import ONCE, AveragingConfig
from crossfade.inference.enlarging import confidence_at, label_map
from crossfade.inference.export import MIN_FRAMES_TO_EXPORT, MIN_FRAMES_TO_TRACE, runner_for
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.folding import folded, is_foldable
from crossfade.inference.graphs import Graphs
from crossfade.inference.motion import MotionTracker
from crossfade.inference.runner import Inputs, Output, Runner
from crossfade.inference.steady import Smoother, are_neighbors, steady_logits
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import build_estimator
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import forward_backward_validity
from crossfade.media.video.live import LiveVideo, Position
from crossfade.media.video.reader import FrameSource
from crossfade.media.video.sizes import shrunk
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.third_party import can_run_in_threads
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.frozen.precision import Precision, in_int8
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

FRAMES_AHEAD = 3
"""Number of prepared frames that may wait for the network."""
MAX_CONVERTED = 4
"""So many conversions of a network are kept for later videos; each is for one size."""
MIN_FRAMES_IF_FOLDED = 30
"""Takes the place of `MIN_FRAMES_TO_TRACE` for a folded network. Tracing a distilled one takes half a second, once for
all videos of a size, so a single short clip loses little, and a folder of them gains."""
INT8_NOTE = "the transformer ran in int8, as the teacher's does; --runtime torch computes in float32"
STAGGER = 0.75
"""Least time between two frames of live video, as a share of `Prediction.seconds`. Without it, the workers of a slow
network would start together, on nearly the same picture."""

OpticalFlowBetween = Callable[[np.ndarray, np.ndarray], OpticalFlow]
"""(current, previous) → optical flow from the current image to the previous one; both (h, w, 3) uint8 RGB."""


@dataclass(frozen=True)
class Prediction:
    """The segmentation of one frame.

    Attributes:
        frame: (H, W, 3) uint8 RGB, the frame of the video.
        labels: (H, W) uint8 class ids, at the size of the frame.
        confidence: (H, W) float32 in [0, 1], the probability that the network assigns to the label of each pixel; None
            unless it was requested.
        seconds: time spent in the network, including the transfer of the frame to the device; frames that
            are segmented at the same time share theirs.
        runtime: the runtime that ran the network: "torch", "onnx" or "openvino".
        position: the place of the frame in live video; None for other video.
        read: the share of it that the frame model has read; a memory has carried the rest from earlier frames.
    """

    frame: np.ndarray
    labels: np.ndarray
    confidence: np.ndarray | None
    seconds: float
    runtime: str = "torch"
    position: Position | None = None
    read: float = 1.0

    @property
    def is_carried(self) -> bool:
        """Whether it is no key frame of a memory."""
        return self.read < 1


@final
class Segmenter:
    """A model that is set up on a device, and segments any number of videos, each by itself.

    Args:
        model: its network is moved to the device.
        device: a torch device; None: a GPU if there is one.
        optical_flow: as in `optical_flow_for`.
        averaging: the test-time augmentation.
        runtime: as in `runner_for`. With None, a network that uses its memory stays in PyTorch, in int8 on a CPU,
            and without its memory, a network on a frozen transformer computes in 16 bits on a GPU. On a CPU, a
            network that `is_foldable` is folded, unless the runtime is "torch".
        confidence: also compute the probability of every label.
        overlap: run the network in a thread of its own, while the frames before are smoothed and labeled. A network
            without a temporal module then also segments several frames at once, which keeps a CPU busier.

    Attributes:
        notes: what the user should know about the videos so far.

    Raises:
        UserError: there is no such device.
    """

    def __init__(
        self,
        model: Model,
        device: str | None = None,
        optical_flow: str | None = None,
        averaging: AveragingConfig = ONCE,
        runtime: str | None = "torch",
        confidence: bool = False,
        overlap: bool = False,
    ) -> None:
        is_graph = isinstance(model.network.frame, OnnxFrameModel)
        self.device = choose_device(device or ("cpu" if is_graph else None))
        if is_graph and self.device.type != "cpu":
            raise UserError("crossfade runs an exported graph on the CPU: add --device cpu, or give the model itself")
        model.network.to(self.device).eval()
        self.model, self.notes = model, list[str]()
        self.averaging, self.runtime, self.confidence = averaging, runtime, confidence
        self.takes_threads = takes_threads(next(model.network.parameters()).device)
        self.overlap, self._optical_flow = overlap and self.takes_threads, optical_flow
        self._folds = runtime != "torch" and self.device.type == "cpu" and is_foldable(model.network)
        self._computing = lru_cache(MAX_CONVERTED)(self._convert)

    def __call__(self, frames: Iterable[np.ndarray]) -> Generator[Prediction, None, None]:
        """Segment frames (H, W, 3) uint8 RGB, oldest first; where their shape changes, it starts again without memory.

        Raises:
            UserError: the runtime cannot run this network; raised before the first frame.
        """
        shape, count = (frames.size, frames.count) if isinstance(frames, FrameSource) else (None, None)
        remembers, steady = self.why_no_memory(frames) is None, is_steady(self.model, frames)
        if shape is None and self.runtime not in (None, "torch"):  # a graph is exported for the size of the first frame
            rest = iter(frames)
            first = [*islice(rest, 1)]
            shape, frames = (first[0].shape[0], first[0].shape[1]) if first else self.model.size, chain(first, rest)
        network, between = self.start(remembers, shape, count)
        labeler = _Labeler(self.model.network.align_corners, self.confidence, steady)
        return _segment_ahead(network, labeler, prepared(frames, self.model.size, between), FRAMES_AHEAD, self.overlap)

    def why_no_memory(self, frames: Iterable[np.ndarray] | LiveVideo) -> str | None:
        """Say why a video is segmented without a memory; None if it has one."""
        if self.model.network.memory is None:
            return "its model"
        if not self.model.remembers_on(self.device):
            return "the GPU, on which only --interval turns it on"
        if self.averaging != ONCE:  # which asks for accuracy rather than speed
            return "test-time augmentation"
        size = fitted_size(frames.size, self.model.size) if isinstance(frames, FrameSource | LiveVideo) else None
        if isinstance(self.model.network.frame, OnnxFrameModel) and size not in (None, self.model.size):
            return "the aspect ratio, which is not that of the graph"
        return None if _may_be_neighbors(frames) else "the time between these pictures"

    def start(
        self, remembers: bool, shape: tuple[int, int] | None, count: int | None, background: Executor | None = None
    ) -> tuple[Runner, OpticalFlowBetween | None]:
        """Start the network and the estimator of optical flow on a video of `count` frames of a `shape`, if known.

        The runtime depends on this video alone, so that its labels do.
        """
        network = self.model.network if remembers else self.model.network.without_memory()
        size, is_stateless = shape and fitted_size(shape, self.model.size), isinstance(network.temporal, NoMemory)
        at_once = most_workers() if self.overlap and is_stateless and count != 1 and can_run_in_threads(network) else 1
        length = max(least for least in (0, MIN_FRAMES_TO_TRACE, MIN_FRAMES_TO_EXPORT) if least <= (count or 0))
        if self._folds and (count or 0) >= MIN_FRAMES_IF_FOLDED:
            length = max(length, MIN_FRAMES_TO_TRACE)
        computes = self._computing(remembers, size if self.averaging.scales == (1.0,) else None, length, at_once)
        precision = None if remembers else self._gpu_precision
        runner = Runner(computes, self.device, self.averaging, size, at_once, background, precision)
        return runner, optical_flow_for(network, self._optical_flow, self.device)

    def _convert(
        self, remembers: bool, size: tuple[int, int] | None, length: int, at_once: int
    ) -> VideoNetwork | Graphs:
        network = self.model.network if remembers else self.model.network.without_memory()
        if remembers and self.runtime is None and not isinstance(network.frame, OnnxFrameModel):
            return self._in_int8
        return runner_for(self._folded if self._folds else network, size, length, self.runtime, at_once)

    @cached_property
    def _folded(self) -> VideoNetwork:
        return folded(self.model.network)

    @cached_property
    def _gpu_precision(self) -> Precision | None:
        """In float32, a GPU uses its tensor cores for convolutions at most, so a transformer gets 16 bits."""
        if self.runtime is not None or self.device.type == "cpu" or find_frozen_vit(self.model.network) is None:
            return None
        precision = Precision.fastest(self.device)
        if precision != Precision():
            self.notes.append(f"the network ran in {precision}; --runtime torch computes in float32")
        return precision

    @cached_property
    def _in_int8(self) -> VideoNetwork:
        network = in_int8(self.model.network)
        self.notes += [] if network is self.model.network else [INT8_NOTE]
        return network


def segment(
    model: Model,
    frames: Iterable[np.ndarray],
    device: str | None = None,
    optical_flow: str | None = None,
    averaging: AveragingConfig = ONCE,
    runtime: str | None = "torch",
    confidence: bool = False,
    overlap: bool = False,
) -> Generator[Prediction, None, None]:
    """Segment every frame of one video; the other arguments are those of `Segmenter`."""
    return Segmenter(model, device, optical_flow, averaging, runtime, confidence, overlap)(frames)


def live_predictions(
    segmenters: Sequence[Segmenter], video: LiveVideo
) -> Generator[tuple[Prediction, ...], None, None]:
    """Repeatedly segment the newest frame of live video with each model.

    No frame is read before the network is free, because that would add latency. Nor does a frame wait for the key
    frame of a memory without `patches`, unless the video is a recording.
    """
    preparers: list[_Preparer] = []
    networks: list[Runner] = []
    labelers: list[_Labeler] = []
    background = ThreadPoolExecutor(len(segmenters), "key frames")  # its threads start when they are needed
    for each in segmenters:
        model, its_thread = each.model, background if each.takes_threads and video.drops else None
        remembers = each.why_no_memory(video) is None
        network, between = each.start(remembers, video.size, sys.maxsize, its_thread)
        preparers.append(_Preparer(model.size, between))
        networks.append(network)
        labelers.append(_Labeler(model.network.align_corners, each.confidence, model.steady))

    pause = 0.0

    def newest() -> Iterator[tuple[list[Inputs], Position]]:
        for image, position in video:
            taken = time.monotonic()
            yield [prepare(image) for prepare in preparers], position
            time.sleep(max(0.0, taken + pause - time.monotonic()))

    def run(item: tuple[list[Inputs], Position]) -> tuple[list[Output], Position]:
        nonlocal pause
        outputs = [network(inputs) for network, inputs in zip(networks, item[0], strict=True)]
        pause = STAGGER * outputs[0].seconds
        return outputs, item[1]

    def predictions() -> Generator[tuple[Prediction, ...], None, None]:
        previous, items = 0.0, newest()
        found = overlapped(run, items, networks[0].at_once) if segmenters[0].overlap else (run(item) for item in items)
        with background, closing(found) as results:
            for outputs, position in results:
                if not are_neighbors(position.seconds - previous):
                    for labeler in labelers:
                        labeler.skip_blending()
                previous = position.seconds
                pairs = zip(labelers, outputs, strict=True)
                yield tuple(replace(labeler(output), position=position) for labeler, output in pairs)

    return predictions()


def is_steady(model: Model, frames: Iterable[np.ndarray] | LiveVideo) -> bool:
    """Tell whether temporal smoothing applies: the model enables it, and the frame rate is not known to be too low."""
    return model.steady and _may_be_neighbors(frames)


def _may_be_neighbors(frames: Iterable[np.ndarray] | LiveVideo) -> bool:
    if isinstance(frames, FrameSource) and not frames.is_video:
        return False
    rate = frames.rate if isinstance(frames, FrameSource | LiveVideo) else None
    return rate is None or are_neighbors(1 / rate)


def stream(
    network: VideoNetwork | Graphs,
    frames: Iterable[np.ndarray],
    size: tuple[int, int],
    optical_flow: OpticalFlowBetween | None = None,
    device: torch.device | str = "cpu",
    ahead: int = FRAMES_AHEAD,
    confidence: bool = False,
    averaging: AveragingConfig = ONCE,
    steady: bool = False,
) -> Generator[Prediction, None, None]:
    """Segment every frame of a video in order.

    Decoding, resizing and the estimation of optical flow run in a thread, up to `ahead` frames before the network.

    Args:
        network: in eval mode, on `device`; or its graphs, made for the first frame.
        frames: as in `segment`, and so are `averaging` and `confidence`.
        size: (H, W) of the frames that the network was made for; see `fitted_size` for those of another aspect ratio.
        optical_flow: estimates optical flow between consecutive frames; None for a network that does not use any.
        ahead: number of frames that may wait for the network.
        steady: blend the probabilities of neighboring frames along optical flow; see `SteadyStream`.
    """
    labeler = _Labeler(network.align_corners, confidence, steady)
    yield from _segment_ahead(Runner(network, device, averaging), labeler, prepared(frames, size, optical_flow), ahead)


def _segment_ahead(
    network: Runner,
    labeler: "_Labeler",
    frames: Iterable[Inputs],
    ahead: int,
    overlap: bool = False,
) -> Generator[Prediction, None, None]:
    with closing(prefetched(frames, ahead)) as inputs:
        found = overlapped(network, inputs, network.at_once) if overlap else (network(each) for each in inputs)
        with closing(found) as outputs:
            yield from map(labeler, outputs)


@final
class _Preparer:
    """Resizes the frames of one video for the network, and estimates the optical flow to the previous one."""

    def __init__(self, size: tuple[int, int], optical_flow: OpticalFlowBetween | None) -> None:
        self._size, self._optical_flow = size, optical_flow
        self._previous: np.ndarray | None = None

    def __call__(self, image: np.ndarray) -> Inputs:
        size = fitted_size((image.shape[0], image.shape[1]), self._size)
        small, tensor = frame_to_tensor(shrunk(image, size), size)
        previous, self._previous = self._previous, small
        if self._optical_flow is None or previous is None or previous.shape != small.shape:
            return image, tensor, None
        return image, tensor, self._optical_flow(small, previous)


@final
class _Labeler:
    """Turns a network's outputs for one video into predictions."""

    def __init__(self, align_corners: bool, confidence: bool, steady: bool) -> None:
        self._align_corners, self._confidence = align_corners, confidence
        self._tracker, self._smoother = MotionTracker(align_corners), Smoother() if steady else None

    def skip_blending(self) -> None:
        """Do not blend the next frame with the one before."""
        if self._smoother is not None:
            self._smoother.forget()

    @torch.inference_mode()
    def __call__(self, output: Output) -> Prediction:
        """Label the next frame."""
        logits, full = output.logits, (output.frame.shape[0], output.frame.shape[1])
        if self._smoother is not None:
            logits = steady_logits(output.tensor, logits, self._tracker, self._smoother, output.motion)
        labels = label_map(logits, full, self._align_corners)
        confidence = confidence_at(logits, full, self._align_corners)[0].cpu().numpy() if self._confidence else None
        return Prediction(output.frame, labels, confidence, output.seconds, output.runtime, read=output.read)


def optical_flow_for(network: VideoNetwork, name: str | None, device: torch.device | str) -> OpticalFlowBetween | None:
    """Build the estimator of optical flow for a network: "dis", "farneback" or "none".

    Without a name, it is "dis" where the network uses optical flow.
    """
    wanted = name or ("dis" if network.uses_optical_flow else "none")
    if wanted == "none":
        return None
    return estimated_optical_flow(OpticalFlowConfig(estimator=wanted), device, network.temporal.reads_validity)


def estimated_optical_flow(
    config: OpticalFlowConfig, device: torch.device | str, validity: bool = True
) -> OpticalFlowBetween:
    """Make a function that estimates optical flow between two frames, which is returned on the CPU.

    If `validity` is False, all pixels are marked valid. This skips the forward-backward consistency check, which more
    than doubles the time.

    Raises:
        UserError: the estimator does not read frames, or its weights are missing.
    """
    estimator = build_estimator(config, device)
    tolerance = (config.relative_tolerance, config.absolute_tolerance)

    def between(now: np.ndarray, previous: np.ndarray) -> OpticalFlow:
        forward = torch.from_numpy(estimator.estimate(now, previous))[None]
        if not validity:
            return OpticalFlow(forward, torch.ones_like(forward[:, :1], dtype=torch.bool))
        backward = torch.from_numpy(estimator.estimate(previous, now))[None]
        return OpticalFlow(forward, forward_backward_validity(forward, backward, *tolerance))

    return between


def prepared(
    frames: Iterable[np.ndarray], size: tuple[int, int], optical_flow: OpticalFlowBetween | None
) -> Iterator[Inputs]:
    """Yield (original frame, frame as a (1, 3, h, w) tensor at the network's size, optical flow) for every frame.

    The optical flow leads to the previous frame, and is None for the first frame of a size, or without an estimator.
    """
    yield from map(_Preparer(size, optical_flow), frames)
