"""Evaluates a network on a video split: all metrics, the speed, and visualizations."""

import math
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from typing import Any

import numpy as np
import torch
from torch import Tensor

from crossfade.core.device import device_name
from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.core.progress import tracked
from crossfade.core.spacing import spread_evenly
from crossfade.core.threads import prefetched
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import STRETCHED, Domain, VideoFrame, fitted_size, frames_in_order, resize_labels, stretch
from crossfade.data.manifest import Video, are_stills
from crossfade.evaluation.batched import BatchedStream, is_worthwhile
from crossfade.evaluation.config import scoring_of
from crossfade.evaluation.frames import SAMPLED_FRAMES
from crossfade.evaluation.metrics import METRICS, Metric, Motion, Sample
from crossfade.evaluation.result import PANEL_HEIGHT, Evaluation, SampleWriter
from crossfade.evaluation.throughput import Speed, seconds_of_optical_flow, seconds_to_decode
from crossfade.inference.averaging import AnyStream
from crossfade.inference.enlarging import labels_at
from crossfade.inference.motion import FollowingStream
from crossfade.inference.runner import frame_logits
from crossfade.inference.steady import SteadyStream, are_neighbors
from crossfade.media.optical_flow.archive import OpticalFlowArchive, check_fits
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.video.sizes import usual_shape
from crossfade.models.frame.base import resized_labels
from crossfade.models.video_network import VideoNetwork

WARM_UP = 3
"""Number of initial frames that are excluded from the timing."""
READ_AHEAD = 8
"""The frames that a thread decodes in advance for a GPU."""
EXACT = "exact"
REFERENCE = "source model"
"""The caption of the reference network."""
VIDEO_RATE = 8.0
"""Frames per second of the side-by-side video."""

Between = tuple[OpticalFlow | None, OpticalFlow | None]
"""The backward and forward optical flow between a frame and the previous one; each is None if unknown."""


@dataclass(frozen=True)
class Options:
    """What an evaluation shows besides the metrics.

    Attributes:
        recipe: caption of the evaluated network.
        strips: number of frames that are shown side by side with their label and predictions.
        clip_frames: number of frames of the side-by-side video.
        title: of the progress bar; empty: none is drawn.
    """

    recipe: str = "prediction"
    strips: int = 4
    clip_frames: int = 24
    title: str = ""


def evaluate(
    network: VideoNetwork,
    domain: Domain,
    *,
    checkpoint: Mapping[str, str] | None = None,
    reference: VideoNetwork | None = None,
    device: torch.device | str = "cpu",
    options: Options | None = None,
    steady: bool = False,
) -> Evaluation:
    """Run the network over every video of the domain's splits, frame by frame, and compute all metrics.

    Accuracy is measured at the labels' own size (logits are upsampled), temporal consistency on the grid of the optical
    flow, speed one frame at a time; on a GPU, a network without a temporal module reads batches. Where no frame has a
    label, accuracy is None throughout, and everything that needs no label is measured all the same.

    Args:
        network: left in eval mode on `device`.
        domain: the target of a pair, with its splits set to the evaluation split. An `EvaluationDomain` says which
            classes are scored and whether inference uses sliding windows instead of whole frames.
        checkpoint: {"which": …, "rule": …}: which weights these are, and by which rule they were chosen.
        reference: a second network, shown beside the first in strips and video.
        steady: blend the first network's probabilities along optical flow (`SteadyStream`); its time includes that.

    Returns:
        The metrics and visualizations; nothing is written to disk.

    Raises:
        UserError: the network has other classes than the labels, or a frame, a label or optical flow cannot be read.
    """
    space, scoring, options = domain.label_space, scoring_of(domain), options or Options()
    known, wanted = network.frame.num_classes, len(space.classes)
    if known != wanted:
        raise UserError(f"the network predicts {known} classes, and the labels have {wanted}: choose another network")
    networks = [n.to(device).eval() for n in ([network] if reference is None else [network, reference])]
    unscored = () if scoring.every_class else space.unscored
    scored = [k for k, name in enumerate(space.classes) if name not in unscored]
    metrics: dict[str, Metric] = {name: cls(space.classes, unscored) for name, cls in METRICS.items()}
    confusion, pictures = ConfusionMatrix(wanted), _sample_writer(domain, options, with_reference=reference is not None)
    by_frame: list[tuple[str, np.ndarray]] = []
    seconds: list[float] = []
    places = [(f"{video.split}/{video.name}", k) for video in domain.videos for k in range(len(video.frames))]
    kept, masks = {*spread_evenly(places, 0 if domain.labeled_frames else SAMPLED_FRAMES)}, {}
    samples = _predict_samples(networks, domain, pictures, device, steady)
    for sample, elapsed in tracked(samples, options.title, len(places)):
        seconds.append(elapsed)
        if (sample.video, sample.index) in kept:
            ids = sample.prediction[0].byte().numpy()
            small = PANEL_HEIGHT, round(PANEL_HEIGHT * ids.shape[1] / ids.shape[0])
            masks[sample.video, sample.index] = resize_labels(ids, small)
        for metric in metrics.values():
            metric.observe(sample)
        if sample.label is not None:
            confusion.counts += sample.confusion
            counts = sample.confusion.numpy()
            by_frame.append((sample.video, np.stack([counts.diagonal(), counts.sum(1), counts.sum(0)])[:, scored]))
    timed = seconds[WARM_UP if len(seconds) > 2 * WARM_UP else 0 :]
    speed = Speed(sum(timed) / len(timed), seconds_to_decode(domain), seconds_of_optical_flow(network, domain))
    facts = {
        "frames_per_second": speed.rates() | {"device": device_name(device)},
        "frames": len(by_frame),
        "checkpoint": dict(checkpoint or {}),
        **({"steady": True} if steady else {}),
        **({"nothing_to_smooth": True} if steady and are_stills(domain.videos) else {}),
    }
    return Evaluation(
        metrics={name: _as_json(metric.compute()) for name, metric in metrics.items()} | facts,
        confusion=confusion.counts.numpy(),
        classes=tuple(space.classes),
        strips=pictures.strips,
        clip=pictures.clip,
        rate=VIDEO_RATE,
        by_frame=by_frame,
        masks=masks,
    )


def _sample_writer(domain: Domain, options: Options, with_reference: bool) -> SampleWriter:
    """Create the collector of visualizations, for evenly spaced frames; labeled frames are used if there are any."""
    frames = [frame for video in domain.videos for frame in video.frames]
    labeled = [k for k, frame in enumerate(frames) if frame.label is not None]
    return SampleWriter(
        colors=domain.label_space.overlay_colors,
        recipe=options.recipe,
        reference=REFERENCE if with_reference else None,
        picks=frozenset(spread_evenly(labeled or range(len(frames)), options.strips)),
        clip_frames=options.clip_frames,
        labeled=bool(labeled),
        classes=domain.label_space.classes,
    )


def _predict_samples(
    networks: Sequence[VideoNetwork], whole: Domain, pictures: SampleWriter, device: torch.device | str, steady: bool
) -> Iterator[tuple[Sample, float]]:
    """Run the networks over every video; a second network is needed only for the visualizations.

    Yields the metrics' input for each frame, and the first network's inference time in seconds.
    """
    source, position = _optical_flow_source(whole), 0
    usual = usual_shape([video.size for video in whole.videos] or [whole.size])
    # A photo of another shape is scored as `predict` segments it.
    domains = [
        whole.at(fitted_size(video.size, whole.size)) if stretch(video.size, usual) > STRETCHED else whole
        for video in whole.videos
    ]
    every: Iterator[VideoFrame] = chain.from_iterable(map(frames_in_order, domains, whole.videos))
    batched = None
    if is_worthwhile(networks[0], device):
        batched = BatchedStream(scoring_of(whole).stream(networks[0]), device)
        every = batched.ahead(prefetched(every, READ_AHEAD))
    for video, domain in zip(whole.videos, domains, strict=True):
        inner, *others = [scoring_of(domain).stream(network) for network in networks]
        stream = SteadyStream(batched or inner) if steady else batched or inner
        previous: Tensor | None = None
        frames = zip(islice(every, len(video.frames)), _read_optical_flow(domain, video, source), strict=True)
        for k, (frame, (backward, forward)) in enumerate(frames):
            if k and not are_neighbors(frame.time - video.frames[k - 1].time):
                for each in (stream, *others):
                    if isinstance(each, SteadyStream | FollowingStream):
                        each.forget()
            start = time.perf_counter()
            logits, prediction = _predict(stream, frame, domain, device)
            seconds = time.perf_counter() - start + (batched.seconds if batched else 0.0)
            current, motion = resized_labels(prediction, domain.size), None
            if previous is not None and source is not None and (backward is not None or forward is not None):
                motion = Motion(current, previous, backward, forward, source)
            label = None if frame.label is None else frame.label.view_as(prediction)
            name = f"{video.split}/{video.name}"
            classes = len(domain.label_space.classes)
            sample = Sample(classes, prediction, label, logits, motion, video=name, index=k, time=frame.time)
            reference, shown = None, pictures.wants(position)
            # The reference network runs only on the frames that the visualizations depend on.
            if others and (shown or (others[0].network.context > 0 and position <= pictures.last)):
                reference = _predict(others[0], frame, domain, device)[1][0].numpy()
            if shown:
                image = (frame.frame[0].permute(1, 2, 0).numpy() * 255).round().astype(np.uint8)
                truth = None if label is None else label[0].numpy()
                pictures.add(position, f"{name}/{k}", image, truth, prediction[0].numpy(), reference)
            yield sample, seconds
            previous, position = current, position + 1


def _predict(stream: AnyStream, frame: VideoFrame, domain: Domain, device: torch.device | str) -> tuple[Tensor, Tensor]:
    """Predict one frame: return the logits, and (1, H, W) class ids at the size of the label or else of the domain."""
    logits = frame_logits(stream, frame.frame, frame.optical_flow, device)
    size = domain.size if frame.label is None else (frame.label.shape[-2], frame.label.shape[-1])
    return logits, labels_at(logits, size, stream.network.align_corners).cpu()


def _as_json(result: Any) -> Any:
    """Convert a metric's result for JSON: round floats, and replace NaN and infinity by None."""
    if isinstance(result, Mapping):
        return {name: _as_json(value) for name, value in result.items()}
    if isinstance(result, float):
        return round(result, 6) if math.isfinite(result) else None
    return result


def _optical_flow_source(domain: Domain) -> str | None:
    """Return the source of the optical flow for measuring temporal consistency, or None if there is no flow.

    Ground-truth flow ("exact") is used if every video has it, because the score then does not favor networks that were
    trained on an estimator's errors. Otherwise the result is the name of the domain's estimator.
    """
    if domain.videos and all(video.truth is not None for video in domain.videos):
        return EXACT
    return None if domain.optical_flow is None else str(read_json(domain.optical_flow / "index.json")["estimator"])


def _read_optical_flow(domain: Domain, video: Video, source: str | None) -> Iterator[Between]:
    """Yield the backward and forward optical flow between each frame and the previous one, at the domain's size."""
    archive: OpticalFlowArchive | None
    if source == EXACT and video.truth is not None:
        archive = OpticalFlowArchive(domain.manifest.root / video.truth)
        check_fits(archive, video)
    else:
        archive = domain.archive(video)
    if archive is None:
        yield from ((None, None) for _ in video.frames)
        return

    def read(i: int, j: int) -> OpticalFlow | None:
        return archive.read_tensors(i, j, domain.size) if (i, j) in archive.pairs else None

    with archive:
        for k in range(len(video.frames)):
            yield read(k, k - 1), read(k - 1, k)
