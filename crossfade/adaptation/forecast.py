"""Estimate how long `crossfade adapt` will take, and announce each step with the time that is left for all of them.

The estimate scales the work of each step by three short probes: a matrix product, a forward pass of the student,
and the decoding of a few frames. It does not include downloads. Steps that are up to date are not announced.
"""

import logging
import math
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Self

import torch

from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.params import NETWORK
from crossfade.adaptation.steps import Work
from crossfade.data.video.reader import FrameSource
from crossfade.datasets.street.dataset import StreetConfig
from crossfade.datasets.street.towns import TOWNS
from crossfade.device import choose_device
from crossfade.frozen.precision import Precision
from crossfade.methods.frozen_head import FrozenHeadConfig
from crossfade.methods.mean_teacher import MeanTeacherConfig
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.run import FINE_TUNING, Run
from crossfade.teachers.foundation_options import FoundationOptions

_log = logging.getLogger(__name__)

STEPS = {
    "download": "select frames and prepare the source",
    "teach": "fit the teacher",
    "pretrain": "pretrain the student on the source",
    "label": "write pseudo-labels",
    "adapt": "train the student",
    FINE_TUNING: "fine-tune it on the labeled frames",
    "distill": "distill it into a small network",
    "compare": "check the result and write the report",
}
TRANSFORMERS = {"dinov2": (12, 384), "dinov2-small": (12, 384), "dinov2-base": (12, 768), "dinov2-large": (24, 1024)}
"""The depth and the width of each encoder; any other is taken to be as large as dinov2-base."""
SPEEDUP = {(True, True): 2.5, (False, True): 2.0, (True, False): 1.5, (False, False): 1.0}
"""How many times as fast as in float32 the encoder is."""
SECONDS_PER_TOWN, SECONDS_PER_REFINEMENT, SECONDS_FOR_HEAD = 0.4, 0.2, 15.0
"""The work that no probe measures, on one core of a current CPU."""
PASSES_PER_CROP, PASSES_PER_LABEL, PASSES_TO_COMPARE = 3.0, 3, 130
"""Work in forward passes of the student: training on a crop, refining a label, and the whole last step."""
PASSES_PER_FROZEN_CROP = 0.6


@dataclass(frozen=True)
class Forecast:
    """The expected seconds of each of those `STEPS` that the adaptation has, in their order."""

    seconds: Mapping[str, float]
    announced: set[str] = field(default_factory=set)

    @classmethod
    def of(cls, work: Work, videos: Sequence[FrameSource], minutes: float) -> Self:
        """Probe the machine and estimate the steps; `minutes` limits the training."""
        config, student = work.config, Run.pretraining(work.pair, work.params, NETWORK, work.seed).built_network()
        device, teacher, training = choose_device(work.runtime.device), config.teacher, config.training
        forward = _forward_seconds(student, config.size, device)
        frames = sum(video.count or 0 for video in videos)
        kept = config.footage.expected_frames(videos)
        towns = config.source.splits["train"].videos if isinstance(config.source, StreetConfig) else 0
        encode = _encoder_seconds(teacher, device) if isinstance(teacher, FoundationOptions) else 0.0
        labeled = min(teacher.frames, kept)
        written = max(labeled, kept / (vars(teacher).get("label_every") or math.inf))
        crops = 2 * training.batch * math.prod(training.crop or config.size) / math.prod(config.size)
        prepare = towns * SECONDS_PER_TOWN / max(work.workers, 1)
        read = labeled + (vars(teacher).get("source_frames", 0) if config.source or vars(teacher).get("towns") else 0)
        helped = _helper_seconds(teacher, config, device) if isinstance(teacher, FoundationOptions) else 0.0
        fit, passes = min(60 * minutes, training.steps * crops * PASSES_PER_CROP * forward), PASSES_PER_LABEL
        if isinstance(config.method, FrozenHeadConfig):
            fit, passes = read * forward / _speedup(Precision.fastest(device)) + SECONDS_FOR_HEAD, 0
        pretrain: dict[str, float] = {}
        candidate = 0.0
        if isinstance(config.method, MeanTeacherConfig):
            fit = training.steps * crops * PASSES_PER_CROP * forward
            pretrain, candidate = {"pretrain": fit / 3}, 2 / 3 * fit
        elif config.pretraining is not None:  # the frozen encoder has no backward pass, and reads half of the crops
            fit, passes = training.steps * crops * PASSES_PER_FROZEN_CROP * forward, 1
            pretrain, candidate = {"pretrain": 2 / 3 * fit}, 2 / 3 * fit
        tuning = {FINE_TUNING: config.fine_tuning * fit} if config.footage.labels_apart else {}
        if config.memory is not None:
            fit += (
                min(2 * config.memory.clips, kept / 2) * forward / _speedup(Precision.fastest(device))
                + SECONDS_FOR_HEAD
            )
        distill = {}
        if (small := config.distilled) is not None and small.method.offline is not None:
            network = Run.pretraining(work.pair, work.params, small.network, work.seed).built_network()
            own = work.params.training_of(small.name)
            crops = own.batch * (2 if "distilled_source" in config.presets else 1)
            step = crops * PASSES_PER_CROP * _forward_seconds(network, own.crop or config.size, device)
            distill["distill"] = min(small.method.offline.frames, kept) * forward + own.steps * step
        return cls(
            {
                "download": 2 * frames * _decoding_seconds(videos[0]) + prepare,  # each video is read twice
                "teach": read * encode + labeled * helped + (2 if helped else 1) * SECONDS_FOR_HEAD,
                **pretrain,
                "label": written * (passes * forward + SECONDS_PER_REFINEMENT)
                + (written - labeled) * (encode + helped)
                + candidate,
                "adapt": fit,
                **tuning,
                **distill,
                "compare": PASSES_TO_COMPARE * forward / (1 if config.memory is None else 2),
            }
        )

    def announce(self, step: str) -> None:
        """Say once that a step begins, and how long it and all later ones will take."""
        step = "label" if step == "candidates" else step  # the two stages are one step for the user
        if step in self.announced or step not in self.seconds:
            return
        steps = [*self.seconds]
        number = steps.index(step)
        self.announced.update([step, "adapt"] if step == FINE_TUNING else [step])  # the memory follows it unannounced
        left = 10 * math.ceil(sum(self.seconds[later] for later in steps[number:]) / 10)
        _log.warning(
            "step %d of %d: %s (about %d:%02d left in all)", number + 1, len(steps), STEPS[step], *divmod(left, 60)
        )


def _seconds(work: Callable[[], object]) -> float:
    """Time the second call of a function, because the first one also warms up."""
    work()
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


@torch.no_grad()
def _forward_seconds(network: VideoNetwork, size: tuple[int, int], device: torch.device) -> float:
    frame, image = network.to(device).eval().frame, torch.zeros(1, 3, *size, device=device)
    image = image.contiguous(memory_format=torch.channels_last)
    return _seconds(lambda: float(frame(image).logits.sum()))


def _decoding_seconds(video: FrameSource, frames: int = 10) -> float:
    began = time.perf_counter()
    read = sum(1 for _ in islice(video.sampled(video.rate or 1.0), frames))
    return (time.perf_counter() - began) / max(1, read)


def _encoder_seconds(teacher: FoundationOptions, device: torch.device) -> float:
    """Estimate the encoder's time for one frame from its number of multiplications."""
    matrix = torch.ones(1024, 1024, device=device)
    per_multiplication = _seconds(lambda: float((matrix @ matrix)[0, 0])) / 1024**3
    (depth, width), tokens = (
        TRANSFORMERS.get(teacher.encoder, TRANSFORMERS["dinov2-base"]),
        math.prod(teacher.size) / 256,
    )
    precision = Precision.fastest(device) if teacher.precision == "fastest" else Precision()
    return depth * tokens * width * (12 * width + 2 * tokens) * per_multiplication / _speedup(precision)


def _helper_seconds(teacher: FoundationOptions, config: AdaptConfig, device: torch.device) -> float:
    """Estimate the time of SigLIP and SAM for one frame; each takes about as long as DINOv2-base."""
    if teacher.regions is None and (teacher.names is None or TOWNS.fits(config.label_space)):
        return 0.0
    base = _encoder_seconds(teacher.model_copy(update={"encoder": "dinov2-base"}), device)
    return base * (bool(teacher.names) + bool(teacher.regions))


def _speedup(precision: Precision) -> float:
    return SPEEDUP[precision.int8, precision.bf16]
