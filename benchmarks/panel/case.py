"""The project of one pair: its plan, its stages, and the scores of its models."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path
from typing import Any

import numpy as np
import torch

from benchmarks.ablations import rules
from benchmarks.domain_sets import LabeledSet
from benchmarks.pairs import PAIRS
from benchmarks.panel import vote
from benchmarks.panel.rows import MIC, Row
from benchmarks.rows.retraining import open_result
from benchmarks.rows.trial import MAX_SCORED, SHOWN
from benchmarks.tables import kept
from crossfade import load_model, predict
from crossfade.core.files import write_json, write_png
from crossfade.core.spacing import spread_evenly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.label_space import OWN
from crossfade.data.visualization import overlay, strip
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.source_folder import source_config
from crossfade.labels.classes.class_list import typed_classes
from crossfade.labels.overview import SHEET
from crossfade.media.images import read_image
from crossfade.media.video.sizes import usual_shape
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.adaptation.label_check import check_labels
from crossfade.pipeline.adaptation.layout import WORK
from crossfade.pipeline.adaptation.plan import make_plan
from crossfade.pipeline.adaptation.project import Project, write_project
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.presets import with_presets
from crossfade.pipeline.config.students import PAIR, STCL
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import Stage, run_stage
from crossfade.training.config import Runtime

HALVES = ("first", "second")


@dataclass(frozen=True)
class Case:
    """A pair by its name, whose project and scores are below `work`; `steps` take the place of the planned ones."""

    name: str
    source: LabeledSet
    target: LabeledSet
    work: Path
    steps: int | None = None

    @property
    def folder(self) -> Path:
        return self.work / "projects" / self.name

    @property
    def project(self) -> Project:
        return open_result(self.folder)

    def scores_file(self, row: str, seed: int) -> Path:
        return self.work / "scores" / f"{self.name}-{row}-{seed}.json"

    def prepare(self, rows: Mapping[str, Row]) -> None:
        """Plan the project as `crossfade adapt` does, add the rows, and index its data."""
        has_clips = PAIRS[self.name].has_video_source
        source = self.source.as_source(self.work / "sources" / self.name, has_clips)
        videos = [*map(str, self.target.first_half.as_videos(self.work / "frames" / self.name))]
        start = Start.of(None, {"classes": self.target.classes}, None, source, has_source=True)
        footage, own, opened = FootageConfig(videos=tuple(videos)), source_config([source]), open_videos(videos)[0]
        (self.folder / WORK).mkdir(parents=True, exist_ok=True)
        _, labels = check_labels(start, footage, own, self.folder / SHEET)
        shapes = [each.size for each in opened.values()]
        given = Given(
            start, footage, usual_shape(shapes), own, {*shapes}, [*opened.values()], labels, steps=self.steps,
            others=(STCL, MIC), target_is_video=PAIRS[self.name].is_video, source_is_video=has_clips,
        )  # fmt: skip
        plan = make_plan(given)
        sections: Mapping[str, Any] = with_presets(plan.sections)
        for name, row in rows.items():
            sections = row.added(name, sections)
        project = write_project(self.folder, replace(plan, sections=sections), start, Runtime(track=False))
        prepare_pair(project.place, project.params, PAIR)

    def run(self, stage: Stage, seed: int) -> None:
        project = self.project
        run_stage(project.place, project.params, PAIR, stage, seed, project.runtime)

    def score(self, row: str, seed: int) -> None:
        """Write the mIoU and the IoU by class of a row's model on both halves, and some of its masks."""
        model, scores = load_model(self.project.place.model(PAIR, row, seed)), {}
        for name, half in zip(HALVES, (self.target.first_half, self.target.second_half), strict=True):
            pairs = self._scored(half)
            matrix, shown = ConfusionMatrix(len(half.classes)), spread_evenly(pairs, SHOWN)
            for (image, label), ids in zip(pairs, self._masks(model, [each for each, _ in pairs]), strict=True):
                matrix.update(torch.tensor(ids).long(), torch.from_numpy(half.read_ids(label)).long())
                if name == HALVES[1] and (image, label) in shown:
                    write_png(self._mask(image, row, seed), ids)
            is_shown, iou = (matrix.counts.sum(1) > 0).numpy(), 100 * matrix.iou().numpy()
            scores[name] = {"miou": float(iou[is_shown].mean()), "iou": np.where(is_shown, iou, None).tolist()}
        write_json(self.scores_file(row, seed), scores)

    def vote(self) -> dict[str, Any]:
        """Return the mIoU of the candidates, and of the pseudo-labels without each rule of the vote."""
        return kept(
            self.work / "scores" / f"vote-{self.name}.json", lambda: vote.scores(self.project, self.target.first_half)
        )

    def rule(self, name: str) -> float | None:
        """Return the mIoU of the teacher without a rule; None if that does not apply."""
        return rules.Case(self.target, self.project, self.work / "scores" / f"rules-{self.name}").miou(name)

    def write_sheets(self, rows: Sequence[str], seed: int) -> None:
        """Draw some scored frames, each with the truth and the masks of the rows side by side."""
        space = typed_classes(self.target.classes).label_space(OWN)
        for file, label in spread_evenly(self._scored(self.target.second_half), SHOWN):
            image, masks = read_image(file.parent, file.name), [label, *(self._mask(file, row, seed) for row in rows)]
            panels = [
                overlay(image, self.target.read_ids(each), space.overlay_colors, classes=space.classes)
                for each in masks
            ]
            write_png(
                self.work / "sheets" / f"{self.name}-{file.stem}.png", strip(panels, ["truth", *rows], len(image))
            )

    def _scored(self, half: LabeledSet) -> list[tuple[Path, Path]]:
        return sorted(half.pairs if PAIRS[self.name].is_video else spread_evenly(half.pairs, MAX_SCORED))

    def _mask(self, image: Path, row: str, seed: int) -> Path:
        return self.work / "masks" / f"{self.name}-{image.stem}-{row}-{seed}.png"

    def _masks(self, model: Model, images: Sequence[Path]) -> Iterator[np.ndarray]:
        """Segment each clip as a video, and photos one by one."""
        steady = None if PAIRS[self.name].is_video else False
        for _, clip in groupby(images, lambda image: image.parent):
            frames = (read_image(image.parent, image.name) for image in clip)
            yield from (each.labels for each in predict(model, frames, steady=steady))
