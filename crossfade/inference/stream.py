"""Segment a video frame by frame, in memory that does not grow with the video's length."""

import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TypeVar

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.data.video.reader import FrameSource
from crossfade.device import choose_device
from crossfade.inference.averaging import ONCE, AnyStream, AveragedStream, AveragingConfig
from crossfade.inference.export import runner_for
from crossfade.inference.graphs import Graphs
from crossfade.inference.steady import SteadyStream, are_neighbors
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import best_classes, upsample
from crossfade.models.video_network import VideoNetwork
from crossfade.optical_flow.config import OpticalFlowConfig
from crossfade.optical_flow.estimators import build_estimator
from crossfade.optical_flow.field import OpticalFlow
from crossfade.optical_flow.warp import forward_backward_validity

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
    """

    frame: np.ndarray
    labels: np.ndarray
    confidence: np.ndarray | None
    seconds: float


def segment(
    model: Model,
    frames: Iterable[np.ndarray],
    device: str | None = None,
    optical_flow: str | None = None,
    averaging: AveragingConfig = ONCE,
    runtime: str | None = "torch",
    confidence: bool = False,
) -> Generator[Prediction, None, None]:
    """Segment a video with a model, steady if `is_steady`; its network is moved to the device.

    Args:
        frames: (H, W, 3) uint8 RGB, oldest first.
        device: a torch device; None: a GPU if there is one.
        optical_flow: as in `optical_flow_for`.
        averaging: forms of each frame over which probabilities are averaged.
        runtime: "torch" or, for a `FrameSource` on a CPU, "onnx" (ONNX Runtime); None: the faster one.
        confidence: also compute the probability of every label.

    Raises:
        UserError: there is no such device, or "onnx" cannot compute this network; before the first frame.
    """
    chosen = choose_device(device)
    network = model.network.to(chosen).eval()
    runner: VideoNetwork | Graphs = network
    if isinstance(frames, FrameSource):
        size = fitted_size(frames.size, model.size) if averaging.scales == (1.0,) else None
        runner = runner_for(network, size, frames.count, runtime)
    between = optical_flow_for(network, optical_flow, chosen)
    steady = is_steady(model, frames)
    return stream(
        runner, frames, model.size, between, chosen, confidence=confidence, averaging=averaging, steady=steady
    )


def is_steady(model: Model, frames: Iterable[np.ndarray]) -> bool:
    """Whether `segment` blends frames: the model is steady, and they are not known to be too far apart in time."""
    rate = frames.rate if isinstance(frames, FrameSource) else None
    return model.steady and (rate is None or are_neighbors(1 / rate))


def stream(
    network: VideoNetwork | Graphs,
    frames: Iterable[np.ndarray],
    size: tuple[int, int],
    optical_flow: OpticalFlowBetween | None = None,
    device: torch.device | str = "cpu",
    ahead: int = 3,
    confidence: bool = False,
    averaging: AveragingConfig = ONCE,
    steady: bool = False,
) -> Generator[Prediction, None, None]:
    """Segment every frame of a video in order.

    Decoding, resizing and the estimation of optical flow run in a thread, up to `ahead` frames before the network.

    Args:
        network: in eval mode, on `device`; or its graphs, made for frames of this size.
        frames: as in `segment`, and so are `averaging` and `confidence`.
        size: (H, W) of the frames that the network was made for; see `fitted_size` for those of another aspect ratio.
        optical_flow: estimates optical flow between consecutive frames; None for a network that does not use any.
        ahead: number of frames that may wait for the network.
        steady: blend the probabilities of neighboring frames along optical flow; see `SteadyStream`.
    """
    state: AnyStream = network.stream() if averaging == ONCE else AveragedStream(network.stream, averaging)
    if steady:
        state = SteadyStream(state)
    for image, tensor, displacement in prefetched(prepared(frames, size, optical_flow), ahead):
        start = time.perf_counter()
        logits = frame_logits(state, tensor, displacement, device)
        full = (image.shape[0], image.shape[1])
        labels = labels_at(logits, full, network.align_corners)[0].to("cpu", torch.uint8).numpy()
        certain = confidence_at(logits, full, network.align_corners)[0].cpu().numpy() if confidence else None
        yield Prediction(image, labels, certain, time.perf_counter() - start)


@torch.inference_mode()
def frame_logits(
    state: AnyStream, frame: Tensor, optical_flow: OpticalFlow | None, device: torch.device | str
) -> Tensor:
    """Segment the next frame (1, 3, h, w) of a stream; return logits (1, K, h', w') at the network's stride."""
    return state.step(frame.to(device), None if optical_flow is None else optical_flow.to(device))


@torch.inference_mode()
def labels_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Class ids (B, H, W), int64, at `size` of logits (B, K, h, w); `align_corners` is that of the video network."""
    if logits.device.type != "cpu" or logits.shape[-2:] == size:
        return best_classes(upsample(logits, size, align_corners))
    return torch.stack([_best_of(maps, size, align_corners) for maps in logits.float()])


def _best_of(maps: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """The index (H, W), int64, of the highest of K maps (K, h, w) at `size`.

    A map that is the highest at four neighbors is the highest everywhere between them, so that the maps are enlarged
    elsewhere only.
    """
    (top, down), (left, right) = (
        _sources(length, wanted, align_corners) for length, wanted in zip(maps.shape[1:], size, strict=True)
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


def _sources(length: int, wanted: int, align_corners: bool) -> tuple[np.ndarray, np.ndarray]:
    """Where bilinear resizing reads `length` values for `wanted` ones: index before, and weight of the next one."""
    if align_corners:
        places = np.arange(wanted) * ((length - 1) / max(wanted - 1, 1))
    else:
        places = ((np.arange(wanted) + 0.5) * (length / wanted) - 0.5).clip(0, length - 1)
    before = places.astype(np.int32)
    return before, (places - before).astype(np.float32)


@torch.inference_mode()
def confidence_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Probability (B, H, W), float32, of the most likely class at `size`; arguments as in `labels_at`."""
    full = upsample(logits.float(), size, align_corners)
    return (full.amax(1) - full.logsumexp(1)).exp()


def optical_flow_for(network: VideoNetwork, name: str | None, device: torch.device | str) -> OpticalFlowBetween | None:
    """The estimator of optical flow for a network: "dis", "farneback" or "none".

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

    Without `validity` it counts as valid everywhere: to check it forward and backward takes more than twice as long.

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
    """Yield every frame, also as (1, 3, h, w) at the network's size, and its optical flow; arguments as in `stream`."""
    previous: np.ndarray | None = None
    for image in frames:
        small, tensor = frame_to_tensor(image, fitted_size((image.shape[0], image.shape[1]), size))
        displacement = None if optical_flow is None or previous is None else optical_flow(small, previous)
        yield image, tensor, displacement
        previous = small
