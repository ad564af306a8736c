"""Measures accuracy as a function of the distance from the last key frame, as DAVSS does."""

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

import numpy as np
import torch
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.data import visualization
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, frames_in_order
from crossfade.data.manifest import Video
from crossfade.evaluation.config import scoring_of
from crossfade.evaluation.result import PANEL_HEIGHT, Evaluation, Strip
from crossfade.inference.averaging import AnyStream
from crossfade.inference.enlarging import labels_at
from crossfade.inference.runner import frame_logits
from crossfade.models.temporal.schedule import KeyFrames, Schedule
from crossfade.models.video_network import VideoNetwork

DISTANCES = tuple(range(10))
"""The distances for a key frame every 10 frames; 0 is the key frame itself, which the published script leaves out."""
SHOWN_FRAMES = 4
"""Labeled frames that `with_distances` shows at every distance from a key frame."""
TRUTH = math.inf

Sheet = dict[float, Tensor]
"""Predictions (1, H, W) for one labeled frame by distance from the key frame; the key `TRUTH` holds its label."""


class Curve(dict[int, float]):
    """The mIoU in [0, 1] by distance from a key frame, from confusion matrices without the classes `leave_out`."""

    def __init__(self, matrices: Mapping[int, ConfusionMatrix], leave_out: Sequence[int]) -> None:
        super().__init__({distance: matrix.miou("either", leave_out) for distance, matrix in matrices.items()})
        self.matrices, self.leave_out = matrices, leave_out


def with_distances(
    result: Evaluation, network: VideoNetwork, domain: Domain, device: torch.device | str = "cpu"
) -> Evaluation:
    """Add mIoU by key frame distance to an evaluation; it is returned unchanged if the network has no key frames.

    The metrics get `miou_by_distance`, {frames since the key frame: mIoU, or None}, and the pictures `key_frames`: the
    same few labeled frames as the network segments them at each distance. Without labels nothing is added.
    """
    schedule = network.temporal.schedule
    if not isinstance(schedule, KeyFrames) or not result.metrics["frames"]:
        return result
    distances = [distance for distance in DISTANCES if distance < schedule.interval]
    labeled = [
        (video.name, k)
        for video in domain.videos
        for k, frame in enumerate(video.frames)
        if frame.label is not None and k >= distances[-1]
    ]
    sheets: dict[tuple[str, int], Sheet] = {place: {} for place in spread_evenly(labeled, SHOWN_FRAMES)}
    curve = accuracy_by_distance(network, domain, distances, device, sheets)
    found = {str(distance): None if math.isnan(miou) else round(miou, 6) for distance, miou in curve.items()}
    strips = [
        Strip(f"{name}/{k}", _draw_panels(sheet, domain.label_space.overlay_colors))
        for (name, k), sheet in sheets.items()
    ]
    return replace(result, metrics=result.metrics | {"miou_by_distance": found}, key_frames=strips)


def _draw_panels(sheet: Sheet, colors: np.ndarray) -> dict[str, np.ndarray]:
    """Colorize the predictions at each distance and the ground truth, and return them as {caption: image}."""
    captions = {0: "key frame", TRUTH: "truth"}
    painted = {
        captions.get(distance, f"{distance} after"): visualization.colorize(ids[0].numpy().astype(np.uint8), colors)
        for distance, ids in sorted(sheet.items())
    }
    return {caption: visualization.fit(picture, PANEL_HEIGHT, nearest=True) for caption, picture in painted.items()}


def accuracy_by_distance(
    network: VideoNetwork,
    domain: Domain,
    distances: Sequence[int] = DISTANCES,
    device: torch.device | str = "cpu",
    sheets: Mapping[tuple[str, int], Sheet] | None = None,
) -> dict[int, float]:
    """Compute the mIoU at each distance d by predicting every labeled frame from a key frame d frames earlier (DAVSS).

    The first frame of a fresh stream is a key frame, and its d-th successor is at distance d as long as d is below the
    schedule's interval (a threshold, which could insert a key frame, is disabled meanwhile). For a network without key
    frames the curve shows the gain of its temporal module. All runs advance through a video together, so at most
    max(distances) + 1 streams are held, and only those that lead to a label are run.

    Args:
        network: in eval mode, on `device`.
        domain: the source or the target of a pair, with its splits set to those to score.
        sheets: {(video name, frame index): dict that receives the predictions for that frame}.

    Returns:
        {distance: mIoU in [0, 1]}; nan where no labeled frame has so many before it.

    Raises:
        UserError: a distance is not below the interval of the network's key frames.
    """
    classes, scoring = domain.label_space.classes, scoring_of(domain)
    unscored = () if scoring.every_class else domain.label_space.unscored
    matrices = {distance: ConfusionMatrix(len(classes)) for distance in distances}
    schedule = network.temporal.schedule
    if isinstance(schedule, KeyFrames):
        if max(distances) >= schedule.interval:
            raise UserError(
                f"a key frame every {schedule.interval} frames is never {max(distances)} frames away: "
                f"give distances below {schedule.interval}"
            )
        schedule = KeyFrames(schedule.interval, schedule.reach)
    with scheduled(network, schedule):
        for video in domain.videos:
            _score_video(network, domain, video, matrices, device, sheets or {})
    return Curve(matrices, leave_out=[*map(classes.index, unscored)])


@contextmanager
def scheduled(network: VideoNetwork, schedule: Schedule) -> Iterator[None]:
    """Replace the network's key frame schedule for the duration of the context."""
    temporal, own = network.temporal, network.temporal.schedule
    temporal.schedule = schedule
    try:
        yield
    finally:
        temporal.schedule = own


def _score_video(
    network: VideoNetwork,
    domain: Domain,
    video: Video,
    matrices: Mapping[int, ConfusionMatrix],
    device: torch.device | str,
    sheets: Mapping[tuple[str, int], Sheet],
) -> None:
    """Update the confusion matrix of each distance with one video; `runs` holds (index of the key frame, stream)."""
    labeled = {k for k, frame in enumerate(video.frames) if frame.label is not None}

    def leads_to_label(first: int, now: int) -> bool:
        """Return whether a stream whose key frame is `first` has a labeled frame to score at frame `now` or later."""
        return any(first + d >= now and first + d in labeled for d in matrices)

    runs: list[tuple[int, AnyStream]] = []
    for k, seen in enumerate(frames_in_order(domain, video)):
        runs = [(first, stream) for first, stream in runs if leads_to_label(first, k)]
        if leads_to_label(k, k):
            runs.append((k, scoring_of(domain).stream(network)))
        for first, stream in runs:
            logits = frame_logits(stream, seen.frame, None if first == k else seen.optical_flow, device)
            if seen.label is not None and k - first in matrices:
                native = (seen.label.shape[-2], seen.label.shape[-1])
                prediction = labels_at(logits, native, network.align_corners).cpu()
                label = seen.label.view(1, *native)
                matrices[k - first].update(prediction, label)
                if (video.name, k) in sheets:
                    sheets[video.name, k].update({k - first: prediction, TRUTH: label})
