"""Segment a video frame by frame, in memory that does not grow with the video's length."""

import sys
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import chain, islice, zip_longest
from typing import TypeVar, final

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.data.video.live import LiveVideo, Position
from crossfade.data.video.reader import FrameSource
from crossfade.device import choose_device
from crossfade.errors import UserError
from crossfade.inference.averaging import ONCE, AnyStream, AveragedStream, AveragingConfig
from crossfade.inference.export import runner_for
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.graphs import Graphs
from crossfade.inference.key_frames import Forward, Frame, KeyFrameTeacher, both_ways
from crossfade.inference.motion import MotionTracker
from crossfade.inference.steady import Smoother, SteadyStream, are_neighbors, as_logits
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import best_classes, upsample
from crossfade.models.video_network import VideoNetwork
from crossfade.optical_flow.config import OpticalFlowConfig
from crossfade.optical_flow.estimators import build_estimator
from crossfade.optical_flow.field import OpticalFlow
from crossfade.optical_flow.warp import forward_backward_validity

FRAMES_AHEAD = 3
"""Number of prepared frames that may wait for the network."""

Item = TypeVar("Item")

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
        seconds: time spent in the network, including transfers to and from the device and resizing.
        runtime: the runtime that ran the network: "torch", "onnx" or "openvino".
        position: the place of the frame in live video; None for other video.
        is_key: whether it is a key frame, on which a teacher has run or is running.
    """

    frame: np.ndarray
    labels: np.ndarray
    confidence: np.ndarray | None
    seconds: float
    runtime: str = "torch"
    position: Position | None = None
    is_key: bool = False


def segment(
    model: Model,
    frames: Iterable[np.ndarray],
    device: str | None = None,
    optical_flow: str | None = None,
    averaging: AveragingConfig = ONCE,
    runtime: str | None = "torch",
    confidence: bool = False,
    teacher: KeyFrameTeacher | None = None,
) -> Generator[Prediction, None, None]:
    """Segment every frame of a video with a model, whose network is moved to the device.

    Args:
        frames: (H, W, 3) uint8 RGB, oldest first. Where their shape changes, the network starts again without memory.
        device: a torch device; None: a GPU if there is one.
        optical_flow: as in `optical_flow_for`.
        averaging: the test-time augmentation.
        runtime: as in `runner_for`.
        confidence: also compute the probability of every label.
        teacher: segments key frames, which are carried both ways; a result then waits for the next key frame.

    Raises:
        UserError: there is no such device, or the runtime cannot run this network; raised before the first frame.
    """
    steady = is_steady(model, frames)
    shape, count = (frames.size, frames.count) if isinstance(frames, FrameSource) else (None, None)
    if shape is None and runtime not in (None, "torch"):  # a graph is exported for the size of the first frame
        rest = iter(frames)
        first = [*islice(rest, 1)]
        shape, frames = (first[0].shape[0], first[0].shape[1]) if first else model.size, chain(first, rest)
    runner, between, chosen = _set_up(model, shape, count, device, optical_flow, averaging, runtime)
    size, inputs = shape and fitted_size(shape, model.size), prepared(frames, model.size, between)
    segmenter = _Segmenter(runner, chosen, confidence, averaging, steady and teacher is None, size)
    if teacher is not None:
        return _KeyFrameSegmenter(segmenter, teacher, steady).both_ways(inputs)
    return _segment_ahead(segmenter, inputs, FRAMES_AHEAD)


def segment_live(
    models: Sequence[Model],
    video: LiveVideo,
    device: str | None = None,
    optical_flow: str | None = None,
    averaging: AveragingConfig = ONCE,
    runtime: str | None = "torch",
    confidence: bool = False,
    teacher: KeyFrameTeacher | None = None,
) -> Generator[tuple[Prediction, ...], None, None]:
    """Repeatedly segment the newest frame of live video with each model; other arguments as in `segment`.

    No frame is read ahead, because that would add latency. The `teacher` belongs to the first model. It runs in a
    thread that no frame waits for, and its key frames are carried forward only.
    """
    steps: list[tuple[_Preparer, _Segmenter | _KeyFrameSegmenter]] = []
    background = ThreadPoolExecutor(1, "teacher")  # its thread starts with the first key frame
    for model, its_teacher in zip_longest(models, [teacher]):
        runner, between, chosen = _set_up(model, video.size, sys.maxsize, device, optical_flow, averaging, runtime)
        size = fitted_size(video.size, model.size)
        student = _Segmenter(runner, chosen, confidence, averaging, model.steady and its_teacher is None, size)
        taught = None if its_teacher is None else _KeyFrameSegmenter(student, its_teacher, model.steady, background)
        steps.append((_Preparer(model.size, between), taught or student))

    def predictions() -> Generator[tuple[Prediction, ...], None, None]:
        previous = 0.0
        with background:
            for image, position in video:
                if not are_neighbors(position.seconds - previous):
                    for _, segmenter in steps:
                        segmenter.skip_blending()
                previous = position.seconds
                yield tuple(replace(segmenter(*prepare(image)), position=position) for prepare, segmenter in steps)

    return predictions()


def _set_up(
    model: Model,
    shape: tuple[int, int] | None,
    count: int | None,
    device: str | None,
    optical_flow: str | None,
    averaging: AveragingConfig,
    runtime: str | None,
) -> tuple[VideoNetwork | Graphs, OpticalFlowBetween | None, torch.device]:
    """Choose the runtime, the estimator of optical flow and the device for `count` frames of a `shape`, if known."""
    is_graph = isinstance(model.network.frame, OnnxFrameModel)
    chosen = choose_device(device or ("cpu" if is_graph else None))
    if is_graph and chosen.type != "cpu":
        raise UserError("crossfade runs an exported graph on the CPU: add --device cpu, or give the model itself")
    network = model.network.to(chosen).eval()
    size = fitted_size(shape, model.size) if shape is not None and averaging.scales == (1.0,) else None
    return runner_for(network, size, count, runtime), optical_flow_for(network, optical_flow, chosen), chosen


def is_steady(model: Model, frames: Iterable[np.ndarray] | LiveVideo) -> bool:
    """Tell whether temporal smoothing applies: the model enables it, and the frame rate is not known to be too low."""
    rate = frames.rate if isinstance(frames, FrameSource | LiveVideo) else None
    return model.steady and (rate is None or are_neighbors(1 / rate))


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
    segmenter = _Segmenter(network, device, confidence, averaging, steady)
    yield from _segment_ahead(segmenter, prepared(frames, size, optical_flow), ahead)


def _segment_ahead(
    segmenter: "_Segmenter", frames: Iterable[tuple[np.ndarray, Tensor, OpticalFlow | None]], ahead: int
) -> Generator[Prediction, None, None]:
    for inputs in prefetched(frames, ahead):
        yield segmenter(*inputs)


@final
class _Preparer:
    """Resizes the frames of one video for the network, and estimates the optical flow to the previous one."""

    def __init__(self, size: tuple[int, int], optical_flow: OpticalFlowBetween | None) -> None:
        self._size, self._optical_flow = size, optical_flow
        self._previous: np.ndarray | None = None

    def __call__(self, image: np.ndarray) -> tuple[np.ndarray, Tensor, OpticalFlow | None]:
        small, tensor = frame_to_tensor(image, fitted_size((image.shape[0], image.shape[1]), self._size))
        previous, self._previous = self._previous, small
        if self._optical_flow is None or previous is None or previous.shape != small.shape:
            return image, tensor, None
        return image, tensor, self._optical_flow(small, previous)


@final
class _Segmenter:
    """Segments the prepared frames of one video in order; the arguments are those of `stream`.

    Graphs take inputs of one size, `graph_size` or else that of the first one. PyTorch segments those of other sizes.
    """

    def __init__(
        self,
        network: VideoNetwork | Graphs,
        device: torch.device | str,
        confidence: bool,
        averaging: AveragingConfig,
        steady: bool,
        graph_size: tuple[int, int] | None = None,
    ) -> None:
        self._network, self._averaging, self._steady, self._graph_size = network, averaging, steady, graph_size
        self._device, self._confidence, self.align_corners = device, confidence, network.align_corners
        self._size: tuple[int, int] | None = None
        self._start(network)

    def _start(self, network: VideoNetwork | Graphs) -> None:
        """Begin a stream that remembers no frame."""
        state: AnyStream = (
            network.stream() if self._averaging == ONCE else AveragedStream(network.stream, self._averaging)
        )
        self._state = SteadyStream(state) if self._steady else state
        computes = network if isinstance(network, Graphs) else network.frame
        self._runtime = computes.runtime if isinstance(computes, Graphs | OnnxFrameModel) else "torch"

    def _follow_size(self, size: tuple[int, int]) -> None:
        """Begin again if the size of the input changes, because the memory of earlier frames does not fit it."""
        self._graph_size = self._graph_size or size
        if size != (self._size or tuple(self._graph_size)):
            network = self._network
            self._start(network.network if isinstance(network, Graphs) and size != tuple(self._graph_size) else network)
        self._size = size

    def skip_blending(self) -> None:
        """Skip temporal smoothing for the next frame, so that it is not blended with the previous prediction."""
        if isinstance(self._state, SteadyStream):
            self._state.forget()

    def __call__(self, image: np.ndarray, tensor: Tensor, optical_flow: OpticalFlow | None) -> Prediction:
        return self.prediction(image, *self.logits(tensor, optical_flow))

    def logits(self, tensor: Tensor, optical_flow: OpticalFlow | None) -> tuple[Tensor, float, str]:
        """Run the network on the next frame; return its logits, the seconds that it took, and the runtime."""
        self._follow_size((tensor.shape[-2], tensor.shape[-1]))
        start = time.perf_counter()
        logits = frame_logits(self._state, tensor, optical_flow, self._device)
        return logits, time.perf_counter() - start, self._runtime

    def prediction(self, image: np.ndarray, logits: Tensor, seconds: float, runtime: str) -> Prediction:
        """Turn the logits of a frame into labels of its size, and add the time for that to the `seconds`."""
        start, full = time.perf_counter(), (image.shape[0], image.shape[1])
        labels = labels_at(logits, full, self.align_corners)[0].to("cpu", torch.uint8).numpy()
        confidence = confidence_at(logits, full, self.align_corners)[0].cpu().numpy() if self._confidence else None
        return Prediction(image, labels, confidence, seconds + time.perf_counter() - start, runtime)


@final
class _KeyFrameSegmenter:
    """Segments the prepared frames of one video with a student and, on key frames, its teacher.

    Temporal smoothing comes last, so that it also softens the change from one key frame to the next.
    """

    def __init__(
        self, student: _Segmenter, teacher: KeyFrameTeacher, steady: bool, background: Executor | None = None
    ) -> None:
        self._student, self._teacher, self._forward = student, teacher, Forward(teacher, background)
        self._tracker, self._smoother = MotionTracker(), Smoother() if steady else None
        self._runs = deque[tuple[float, str]]()  # the student's seconds and runtime for the frames without a result

    def skip_blending(self) -> None:
        """See `_Segmenter`; whether a key frame still fits is told by the images alone."""
        if self._smoother is not None:
            self._smoother.forget()

    def __call__(self, image: np.ndarray, tensor: Tensor, optical_flow: OpticalFlow | None) -> Prediction:
        """Segment the next frame at once, with the key frames before it."""
        return self._prediction(self._forward(self._frame(image, tensor, optical_flow)))

    def both_ways(
        self, inputs: Iterable[tuple[np.ndarray, Tensor, OpticalFlow | None]]
    ) -> Generator[Prediction, None, None]:
        """Segment all frames, each with the key frames before and after it."""
        with closing(prefetched(inputs, FRAMES_AHEAD)) as ahead:
            frames = (replace(self._frame(*each), from_previous=self._tracker.from_previous()) for each in ahead)
            yield from map(self._prediction, both_ways(frames, self._teacher))

    def _frame(self, image: np.ndarray, tensor: Tensor, optical_flow: OpticalFlow | None) -> Frame:
        logits, seconds, runtime = self._student.logits(tensor, optical_flow)
        self._runs.append((seconds, runtime))
        self._tracker.add(tensor.to(logits.device), logits)
        probabilities = upsample(logits.float(), self._tracker.grid, self._student.align_corners).softmax(1)
        return Frame(image, probabilities, self._tracker.to_previous())

    def _prediction(self, frame: Frame) -> Prediction:
        probabilities = frame.votes / frame.votes.sum(1, keepdim=True)
        if self._smoother is not None:
            probabilities = self._smoother(probabilities, frame.to_previous)
        found = self._student.prediction(frame.image, as_logits(probabilities), *self._runs.popleft())
        return replace(found, is_key=frame.is_key)


@torch.inference_mode()
def frame_logits(
    state: AnyStream, frame: Tensor, optical_flow: OpticalFlow | None, device: torch.device | str
) -> Tensor:
    """Segment the next frame (1, 3, h, w) of a stream; return logits (1, K, h', w') at the network's stride."""
    return state.step(frame.to(device), None if optical_flow is None else optical_flow.to(device))


@torch.inference_mode()
def labels_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Resize logits (B, K, h, w) to `size` and return the class ids (B, H, W), int64; see `VideoNetwork.enlarged`."""
    if logits.device.type != "cpu" or logits.shape[-2:] == size:
        return best_classes(upsample(logits, size, align_corners))
    return torch.stack([_upsampled_argmax(maps, size, align_corners) for maps in logits.float()])


def _upsampled_argmax(maps: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Return the argmax (H, W), int64, of K maps (K, h, w) after bilinear resizing to `size`.

    A map that is the highest at four neighboring cells is the highest everywhere between them, so the maps are
    interpolated only at the borders between classes.
    """
    (top, down), (left, right) = (
        _interpolation_weights(length, wanted, align_corners)
        for length, wanted in zip(maps.shape[1:], size, strict=True)
    )
    maps = F.pad(maps[None], (0, 1, 0, 1), mode="replicate")[0]
    best = best_classes(maps[None])[0].numpy().astype(np.int16)
    first, stride = best[:-1, :-1], best.shape[1]
    agreed = (first == best[1:, :-1]) & (first == best[:-1, 1:]) & (first == best[1:, 1:])
    labels = np.where(agreed, first, np.int16(-1)).take(left, 1).take(top, 0).ravel()
    places = np.flatnonzero(labels < 0)
    row, column = np.divmod(places, size[1])
    corner, y, x = (top * stride)[row] + left[column], down[row], right[column]
    corners = np.stack((corner, corner + 1, corner + stride, corner + stride + 1), 1)
    shares = np.stack(((1 - y) * (1 - x), (1 - y) * x, y * (1 - x), y * x), 1)
    mixed = F.embedding_bag(
        torch.from_numpy(corners),
        maps.flatten(1).T.contiguous(),
        per_sample_weights=torch.from_numpy(shares),
        mode="sum",
    )
    labels[places] = mixed.max(1).indices.numpy()
    return torch.from_numpy(labels.astype(np.int64)).view(size)


def _interpolation_weights(length: int, wanted: int, align_corners: bool) -> tuple[np.ndarray, np.ndarray]:
    """For a linear resizing from `length` to `wanted` values, return each left index and its neighbor's weight."""
    if align_corners:
        places = np.arange(wanted) * ((length - 1) / max(wanted - 1, 1))
    else:
        places = ((np.arange(wanted) + 0.5) * (length / wanted) - 0.5).clip(0, length - 1)
    before = places.astype(np.int32)
    return before, (places - before).astype(np.float32)


@torch.inference_mode()
def confidence_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Return the probability (B, H, W), float32, of the most likely class at `size`; arguments as in `labels_at`."""
    full = upsample(logits.float(), size, align_corners)
    return (full - full.amax(1, keepdim=True)).exp_().sum(1).reciprocal_()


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


def prefetched(items: Iterable[Item], ahead: int) -> Generator[Item, None, None]:
    """Yield items that a thread produces up to `ahead` items early; an error in the thread is raised here."""
    source, end = iter(items), object()
    thread = ThreadPoolExecutor(1, "prefetch")
    try:
        waiting = deque(thread.submit(next, source, end) for _ in range(max(1, ahead)))
        while (item := waiting.popleft().result()) is not end:
            waiting.append(thread.submit(next, source, end))
            yield item  # type: ignore[misc]
    finally:
        thread.shutdown(cancel_futures=True)


def prepared(
    frames: Iterable[np.ndarray], size: tuple[int, int], optical_flow: OpticalFlowBetween | None
) -> Iterator[tuple[np.ndarray, Tensor, OpticalFlow | None]]:
    """Yield (original frame, frame as a (1, 3, h, w) tensor at the network's size, optical flow) for every frame.

    The optical flow leads to the previous frame, and is None for the first frame of a size, or without an estimator.
    """
    yield from map(_Preparer(size, optical_flow), frames)
