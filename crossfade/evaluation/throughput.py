"""Measures the speed on live video: of the network, of frame decoding, and of optical flow estimation."""

import logging
import math
import time
from dataclasses import dataclass
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain, frame_to_tensor
from crossfade.data.manifest import Video
from crossfade.inference.stream import estimated_optical_flow
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import ESTIMATORS
from crossfade.models.video_network import VideoNetwork

TIMED_FRAMES = 20
"""Number of frames whose decoding is timed."""
TIMED_PAIRS = 6
"""Number of pairs of frames whose optical flow is timed, after one that warms up."""
MAX_FLOW_SECONDS = 5.0
"""Seconds after which no further pair is timed: a large estimator is slow without a GPU."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Speed:
    """The latency per frame in seconds, at batch size 1, with each part timed separately.

    Attributes:
        network: the network alone, with the optical flow given.
        decoding: reading the frame and resizing it to the network's size.
        optical_flow: estimating its optical flow to the frame before; 0 for a network that needs none as input, None
            where the time is unknown.
    """

    network: float
    decoding: float
    optical_flow: float | None

    def rates(self) -> dict[str, float | None]:
        """Return frames per second for network, with_decoding, with_optical_flow and with_both (as on live video).

        Parts are added up, as if nothing ran in parallel. None where the time of the optical flow is unknown.
        """
        with_flow = math.nan if self.optical_flow is None else self.network + self.optical_flow
        seconds = {
            "network": self.network,
            "with_decoding": self.network + self.decoding,
            "with_optical_flow": with_flow,
            "with_both": with_flow + self.decoding,
        }
        return {name: None if math.isnan(one) else round(1 / max(one, 1e-9), 2) for name, one in seconds.items()}


def seconds_to_decode(domain: Domain) -> float:
    """Measure the mean time in seconds to read one frame, without its label, and resize it to the network's size.

    Frames are never read from shards, which a live video does not have.
    """
    unsharded = domain.without_shards()
    frames = [(video, k) for video in domain.videos for k in range(len(video.frames))]
    chosen = frames[:: max(1, len(frames) // TIMED_FRAMES)][:TIMED_FRAMES]
    start = time.perf_counter()
    for video, k in chosen:
        frame_to_tensor(unsharded.image(video, k), domain.size)
    return (time.perf_counter() - start) / len(chosen)


def seconds_of_optical_flow(network: VideoNetwork, domain: Domain) -> float | None:
    """Measure the mean time in seconds to estimate the optical flow from one frame to the previous one.

    Uses the estimator that made the domain's optical flow, at the network's size, over a few pairs of frames.

    Returns:
        0 where the network takes no optical flow as input. None where it does, and the domain's cannot be estimated:
        exact optical flow, published files, none at all, or an estimator whose weights are missing (which is logged).
    """
    if not network.uses_optical_flow:
        return 0.0
    config = _estimator_of(domain)
    pairs = [] if config is None else _pairs(domain)
    if config is None or not pairs:
        return None
    try:
        estimate = estimated_optical_flow(config, next(network.parameters()).device, network.temporal.reads_validity)
        seconds: list[float] = []
        for video, k in (pairs[0], *pairs):
            now, previous = domain.image(video, k), domain.image(video, k - 1)
            start = time.perf_counter()
            estimate(now, previous)
            seconds.append(time.perf_counter() - start)
            if sum(seconds) > MAX_FLOW_SECONDS and len(seconds) > 1:
                break
    except UserError as error:
        _log.warning("the speed with optical flow is not measured: %s", error)
        return None
    return sum(seconds[1:]) / len(seconds[1:])


def _estimator_of(domain: Domain) -> OpticalFlowConfig | None:
    """Return the configuration of the estimator of the domain's optical flow, or None if the flow was not estimated."""
    if domain.optical_flow is None:
        return None
    index: dict[str, Any] = read_json(domain.optical_flow / "index.json")
    if index["estimator"] not in ESTIMATORS:
        return None
    return OpticalFlowConfig.model_validate({"estimator": index["estimator"], **index.get("parameters", {})})


def _pairs(domain: Domain) -> list[tuple[Video, int]]:
    """Select a few evenly spaced (video, frame index) pairs whose optical flow to the previous frame is stored."""
    known = []
    for video in domain.videos:
        archive = domain.archive(video)
        if archive is not None:
            with archive:
                known += [(video, k) for k in range(1, len(video.frames)) if (k, k - 1) in archive.pairs]
    return spread_evenly(known, TIMED_PAIRS)
