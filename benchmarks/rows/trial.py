"""Run the commands for one pair, and score their masks."""

import argparse
import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise
from pathlib import Path
from statistics import mean
from typing import Any

import numpy as np
import torch

from benchmarks import drives
from benchmarks.domain_sets import MOVING, LabeledSet
from benchmarks.pairs import PAIRS, Pair
from benchmarks.rows.boundary_iou import boundary_counts
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_png
from crossfade.core.spacing import spread_evenly
from crossfade.data import visualization
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.label_space import OWN
from crossfade.datasets.given_labels import STREETS
from crossfade.evaluation.metrics.temporal_consistency import count_agreement
from crossfade.inference.stream import estimated_optical_flow
from crossfade.labels.classes.class_list import typed_classes
from crossfade.media.images import read_image, read_label
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.pipeline.adaptation.given import DEFAULT_MINUTES
from crossfade.pipeline.adaptation.result import is_result
from crossfade.pipeline.config.students import BUDGETS

MAX_SCORED, SHOWN = 50, 3
Result = dict[str, Any]


@dataclass(frozen=True)
class Trial:
    """One pair with one seed and budget; its rows keep their models, masks and scores below `--work`.

    With `unseen`, the set of that name takes the target's place, and the pair's finished models are only scored.
    """

    name: str
    seed: int
    minutes: float
    sets: Mapping[str, LabeledSet]
    options: argparse.Namespace
    unseen: str | None = None

    @property
    def pair(self) -> Pair:
        return PAIRS[self.name]

    @property
    def target(self) -> LabeledSet:
        return self.sets[self.unseen or self.pair.target]

    @property
    def is_video(self) -> bool:
        """Whether consecutive frames are scored, which those of the other drives are not."""
        return self.pair.is_video and not (self.unseen and self.pair.is_street)

    @property
    def half(self) -> LabeledSet:
        return self.target.first_half if self.options.tune else self.target.second_half

    @property
    def scored(self) -> list[tuple[Path, Path]]:
        return sorted(self.half.pairs if self.is_video else spread_evenly(self.half.pairs, MAX_SCORED))

    def title(self, row: str) -> str:
        steps, minutes = self.options.steps, self.minutes != DEFAULT_MINUTES and f"{self.minutes:g}min"
        budget = self.options.budget != BUDGETS[0] and self.options.budget
        settings = [] if row == "before" else [budget, self.options.student, steps and f"{steps}steps", minutes]
        parts = [self.name, row, self.unseen and f"on-{self.unseen}", *settings, self.options.tune and "tune"]
        return "-".join([*filter(None, parts), str(self.seed)])

    def folder(self, kind: str, row: str) -> Path:
        return self.options.work / kind / (replace(self, unseen=None) if kind == "models" else self).title(row)

    def footage(self) -> list[Path]:
        return self.target.first_half.as_videos(self.options.work / "frames" / self.name)

    def checkout(self, row: str) -> Path | None:
        if row == "before" and self.options.before is None:
            raise UserError("the row `before` needs a checkout of the earlier version: name it by --before")
        return self.options.before if row == "before" else None

    def adapt(self, row: str, *more: object, names: Sequence[str] = ()) -> Result:
        """Run `crossfade adapt` with `more` options, or with other `names` of the classes."""
        out, source = self.folder("models", row), self.pair.source
        given = ["--out", out, "--seed", self.seed, *more]
        if row != "before":
            given += ["--budget", self.options.budget]
            given += ["--steps", self.options.steps] if self.options.steps else ["--minutes", self.minutes]
            given += ["--student", self.options.student] if self.options.student else []
            given += ["--source", STREETS] if self.pair.is_street else []
        if not self.pair.is_street:
            given += ["--classes", *(names or self.target.classes)]
        if source is not None:
            given += ["--source", self.sets[source].as_source(self.options.work / "sources" / source)]
        times = run_crossfade(self.checkout(row), "adapt", *self.footage(), *given)
        return times | {"size": read_json(out / "model.json")["size"]}

    def predict(self, row: str, model: Path | str) -> Result:
        shutil.rmtree(masks := self.folder("masks", row), ignore_errors=True)  # of an interrupted run
        images = [image for image, _ in self.scored]
        if self.is_video:
            images = self.half.as_videos(self.folder("scored", "clips"))
        times = run_crossfade(self.checkout(row), "predict", *images, "--model", model, "--labels", masks)
        return {"predict_seconds": times["seconds"]}

    def write_masks(self, row: str, segment: Callable[[Path], np.ndarray]) -> None:
        """Segment the scored frames one by one, in place of `predict`."""
        for image, _ in self.scored:
            clip = image.parent.name if self.is_video else ""
            write_png(self.folder("masks", row) / clip / f"{image.stem}.png", segment(image))

    def scores(self, row: str) -> Result:
        count = len(self.target.classes)
        matrix, borders = ConfusionMatrix(count), np.zeros((2, count), np.int64)
        for pair in self.scored:
            both = [self.ids(each, *pair) for each in (row, "truth")]
            matrix.update(*(torch.from_numpy(ids).long() for ids in both))
            borders += boundary_counts(*both, count)
        shown, iou = (matrix.counts.sum(1) > 0).numpy(), 100 * matrix.iou().numpy()
        return {
            "miou": float(iou[shown].mean()),
            "boundary_iou": float(100 * (borders[0] / borders[1].clip(1))[shown].mean()),
            "iou": np.where(shown, iou, None).tolist(),
        }

    def video_scores(self, row: str, iou: Sequence[float | None]) -> dict[str, float]:
        """The mean IoU of what moves, and the TC along Farnebäck's optical flow, which no model uses."""
        between = estimated_optical_flow(OpticalFlowConfig(estimator="farneback"), "cpu")
        matrix, shown = ConfusionMatrix(len(iou)), [k for k, value in enumerate(iou) if value is not None]
        for before, now in pairwise(self.scored):
            if before[0].parent == now[0].parent:
                flow = between(*(read_image(image.parent, image.name) for image, _ in (now, before)))
                masks = (torch.from_numpy(self.ids(row, *pair)).long()[None] for pair in (now, before))
                count_agreement(matrix, "masked", *masks, flow)
        moving = [iou[k] for k in shown if self.target.classes[k] in MOVING]
        return {"tc": 100 * float(matrix.iou()[shown].nanmean())} | ({"moving": mean(moving)} if moving else {})

    def ids(self, row: str, image: Path, label: Path) -> np.ndarray:
        """The class ids of a scored frame by a row, or the "truth"."""
        if row == "truth":
            return self.target.read_ids(label)
        clip = self.folder("masks", row) / image.parent.name  # only several clips get a folder each
        file = (clip if clip.is_dir() else clip.parent) / f"{image.stem}.png"
        if self.pair.is_street:
            return drives.CLASSES.table(drives.PREDICTED.name)[read_label(file.parent, file.name)]
        return self.target.read_ids(file)

    def write_sheets(self, rows: Sequence[str]) -> None:
        """Draw some frames at their full size, each with the truth and the masks of the rows side by side."""
        space, rows = typed_classes(self.target.classes).label_space(OWN), ["truth", *rows]
        paint = partial(visualization.overlay, colors=space.overlay_colors, classes=space.classes)
        for k, (file, label) in enumerate(spread_evenly(self.scored, SHOWN)):
            image = read_image(file.parent, file.name)
            panels = [paint(image, self.ids(row, file, label)) for row in rows]
            sheet = self.options.work / "sheets" / f"{self.title(f'frame{k}')}.png"
            write_png(sheet, visualization.strip(panels, rows, len(image)))


def adapted_result(work: Path, pair: str) -> Path:
    """Find the result that the row `adapted` has left for a pair, with the defaults and seed 0."""
    if not is_result(result := work.absolute() / "models" / f"{pair}-adapted-0"):
        raise UserError(f"{result} is missing: run python -m benchmarks.accuracy with this --work first")
    return result


def run_crossfade(checkout: Path | None, *words: object) -> dict[str, float]:
    """Run a command of the crossfade in a checkout, by default the installed one, and return its times."""

    def cpu() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    began, used = time.perf_counter(), cpu()
    subprocess.run([sys.executable, "-m", "crossfade.cli.main", *map(str, words)], cwd=checkout, check=True, stdout=2)
    return {"seconds": time.perf_counter() - began, "cpu_seconds": cpu() - used}
