"""Sets of clips in which every frame is labeled: models are adapted to the first halves, and scored on the second."""

import argparse
import contextlib
import io
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import groupby, pairwise
from pathlib import Path
from typing import Any, NamedTuple, Self
from unittest.mock import patch

import numpy as np
import torch
from torch import Tensor

import crossfade as cf
from benchmarks.domain_sets import MOVING, LabeledSet, find_sets
from benchmarks.drives import CLASSES, CLIP, PREDICTED
from crossfade.data.confusion import ConfusionMatrix
from crossfade.evaluation.metrics.temporal_consistency import count_agreement
from crossfade.inference.stream import estimated_optical_flow, segment
from crossfade.media.images import read_image
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.frozen.features import FeatureCache
from crossfade.pipeline.adaptation import adapt, compare, page
from crossfade.pipeline.adaptation.result import is_result
from crossfade.pipeline.adaptation.settings import resolve
from crossfade.pipeline.config.students import FROZEN

STREET = "camvid"
BY_NAMES = ("xiph", "cctv", "davis")
VIDEO_SETS = (*BY_NAMES, STREET)
STEPS = {"lite0": 300}
"""The recipe's steps, where the command would otherwise limit them by the clock."""


class Scored(NamedTuple):
    """The second half of a clip. `flows` lead back from each later frame; they are Farnebäck's, which no model uses."""

    images: list[np.ndarray]
    labels: list[Tensor]
    flows: list[OpticalFlow]


@dataclass(frozen=True)
class VideoSet:
    """CamVid's clip starts from the street models, and the others from the names of their classes.

    With `other_scenes`, every second clip is scored, and a memory learns from the others.
    """

    name: str
    frames: LabeledSet
    work: Path
    other_scenes: bool = False

    @classmethod
    def named(cls, name: str, options: argparse.Namespace) -> Self:
        return cls(name, find_sets(options)[CLIP if name == STREET else name], options.work.absolute())

    @property
    def is_street(self) -> bool:
        return self.name == STREET

    @property
    def names(self) -> Sequence[str]:
        return CLASSES.classes if self.is_street else self.frames.classes

    @property
    def memories(self) -> Path:
        return self.work / ("memory of other scenes" if self.other_scenes else "memory")

    @property
    def first_halves(self) -> list[Path]:
        return self.frames.first_half.as_videos(self.work / "frames" / self.name)

    def adapted(self, seed: int, student: str = FROZEN) -> Path:
        """Return the result of `crossfade adapt` without a memory."""
        out = self.work / "adapted" / f"{self.name}-{'given' if student == FROZEN else student}-{seed}"
        if not is_result(out):
            classes, steps = None if self.is_street else self.frames.classes, STEPS.get(student)
            with _student_alone():
                cf.adapt(
                    self.first_halves, classes=classes, out=out, student=student, seed=seed, steps=steps, force=True
                )
        return out

    @cached_property
    def scored(self) -> list[Scored]:
        between, clips = estimated_optical_flow(OpticalFlowConfig(estimator="farneback"), "cpu"), []
        for _, (*pairs,) in groupby(sorted(self.frames.second_half.pairs), lambda pair: pair[0].parent):
            images = [read_image(image.parent, image.name) for image, _ in pairs]
            labels = [torch.from_numpy(self.frames.read_ids(label)) for _, label in pairs]
            clips.append(Scored(images, labels, [between(now, before) for before, now in pairwise(images)]))
        return clips[1::2] if self.other_scenes else clips

    def score(self, model: cf.Model) -> dict[str, Any]:
        """mIoU and TC over the classes that the labels show, and the patches that the transformer read, in percent."""
        accuracy, consistency = (ConfusionMatrix(len(self.frames.classes)) for _ in range(2))
        table, read = CLASSES.table(PREDICTED.name) if self.is_street else np.arange(256), []
        with _cached_features(model, self.work):
            for clip in self.scored:
                found = [*segment(model.with_steady(True), clip.images, "cpu")]
                read += [each.read for each in found]
                ids = [torch.from_numpy(table[each.labels]).long() for each in found]
                for predicted, truth in zip(ids, clip.labels, strict=True):
                    accuracy.update(predicted, truth.long())
                for (before, now), flow in zip(pairwise(ids), clip.flows, strict=True):
                    count_agreement(consistency, "masked", now[None], before[None], flow)
        tc = 100 * float(consistency.iou()[accuracy.counts.sum(1) > 0].nanmean())
        return self.accuracy(accuracy) | {"tc": tc, "read": 100 * sum(read) / len(read)}

    def accuracy(self, matrix: ConfusionMatrix) -> dict[str, float]:
        """The mean IoU in percent of the classes that the labels show, and of those among them that move."""
        iou = 100 * matrix.iou().masked_fill(matrix.counts.sum(1) == 0, torch.nan)
        moving = [name in MOVING for name in self.names]
        return {"miou": float(iou.nanmean()), "moving": float(iou[moving].nanmean())}


@contextlib.contextmanager
def _student_alone() -> Iterator[None]:
    """Let an adaptation skip what changes no weight of the student: its memory, most of its page, and its messages."""
    with (
        patch.object(adapt, "resolve", lambda given: replace(resolve(given), memory=None)),
        patch.object(page, "VIDEO_FRAMES", 1),
        patch.multiple(compare, MAX_HELD_OUT_FRAMES=1, MAX_SOURCE_FRAMES=1),
        contextlib.redirect_stdout(io.StringIO()),
    ):
        yield


@contextlib.contextmanager
def _cached_features(model: cf.Model, work: Path) -> Iterator[None]:
    """Let a frozen transformer read each frame once for all rows and seeds, in float32 as it runs."""
    if (vit := find_frozen_vit(model.network)) is None:
        yield
        return
    cache = FeatureCache(vit, work / "features")

    def encode(frame: Tensor, edits: None = None) -> dict[int, Tensor]:
        image = (255 * frame[0]).round().byte().permute(1, 2, 0).contiguous().numpy()
        return {vit.stride: cache.derived("", image, lambda: FrozenViT.encode(vit, frame)[vit.stride][0])[None].float()}

    with patch.object(vit, "encode", encode):
        yield
