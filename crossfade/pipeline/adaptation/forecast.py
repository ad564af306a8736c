"""Estimate how long `crossfade adapt` will take, and announce each step with the time that is left for all of them.

Steps that are up to date are not announced.
"""

import logging
import math
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Self

from crossfade.core.device import choose_device
from crossfade.datasets.street.dataset import StreetConfig
from crossfade.media.video.reader import FrameSource
from crossfade.pipeline.adaptation.params import NETWORK, PAIR, TEACHER
from crossfade.pipeline.adaptation.steps import Work
from crossfade.pipeline.adaptation.unseen import SHARE_OF_STEPS
from crossfade.pipeline.config.students import MEMORY_RECIPE
from crossfade.pipeline.durations import Durations
from crossfade.pipeline.run import FINE_TUNING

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
SECONDS_PER_TOWN = 0.4
"""The time to render a clip of the source on one core of a current CPU."""
PASSES_TO_COMPARE = 130
"""The work of the last step, in forward passes of the student."""


@dataclass(frozen=True)
class Forecast:
    """The expected seconds of each of those `STEPS` that the adaptation has, in their order."""

    seconds: Mapping[str, float]
    announced: set[str] = field(default_factory=set)

    @classmethod
    def of(cls, work: Work, videos: Sequence[FrameSource], minutes: float) -> Self:
        """Probe the machine and estimate the steps; `minutes` limits a training that follows no pretraining."""
        config, device = work.config, choose_device(work.runtime.device)
        times = Durations(work.params, work.params.pairs[PAIR], config.footage.expected_frames(videos), device)
        decoding = 2 * sum(video.count or 0 for video in videos) * _decoding_seconds(videos[0])  # each is read twice
        towns = config.source.splits["train"].videos if isinstance(config.source, StreetConfig) else 0
        fit, has_memory = times.adapt(config.recipe), config.memory is not None
        fit = fit if config.pretraining else min(fit, 60 * minutes)
        trial = SHARE_OF_STEPS if sum(video.count != 1 for video in videos) > 1 else 0.0
        seconds = {
            "download": decoding + towns * SECONDS_PER_TOWN / max(work.workers, 1),
            "teach": times.teach(TEACHER),
            "pretrain": times.pretrain(NETWORK) if config.pretraining else None,
            "label": times.label(TEACHER, NETWORK),
            "adapt": fit + (times.adapt(MEMORY_RECIPE) if has_memory else 0.0),
            FINE_TUNING: config.fine_tuning * fit if config.footage.labels_apart else None,
            "distill": (1 + trial) * times.adapt(config.distilled.name) if config.distilled else None,
            "compare": times.predict(MEMORY_RECIPE if has_memory else config.recipe, PASSES_TO_COMPARE),
        }
        return cls({step: each for step, each in seconds.items() if each is not None})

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


def _decoding_seconds(video: FrameSource, frames: int = 10) -> float:
    began = time.perf_counter()
    read = sum(1 for _ in islice(video.sampled(video.rate or 1.0), frames))
    return (time.perf_counter() - began) / max(1, read)
