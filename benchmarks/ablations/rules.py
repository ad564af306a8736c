"""What each rule of the teacher adds: the teacher is fitted again with that rule switched off.

    python -m benchmarks.ablations.rules --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

Each teacher is fitted to the first half of a set as in `crossfade adapt`, and its head is scored on frames of the
second half. The features are cached, so a fit takes under a minute. Several processes may share `--work` if they have
other `--cases`.
"""

import argparse
import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from statistics import mean
from tempfile import TemporaryDirectory
from typing import Any

import torch

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import as_domain
from benchmarks.pairs import PAIRS
from benchmarks.tables import kept, print_table
from crossfade.cli.command import run
from crossfade.core.spacing import spread_evenly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.rest import rest_class
from crossfade.datasets.footage.files import open_videos
from crossfade.media.video.sizes import usual_shape
from crossfade.models.frame.base import best_classes, upsample
from crossfade.models.frozen.features import VARIABLE
from crossfade.pipeline.adaptation.config import updated
from crossfade.pipeline.adaptation.settings import Given, resolve
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.steps import Work
from crossfade.pipeline.config.students import FROZEN
from crossfade.teachers.rules import Rules
from crossfade.teachers.teach import fit_teacher, load_fitted
from crossfade.training.config import Runtime

CASES = (
    "xiph", "tabletop", "underwater", "aerial", "cables", "desk", "rooms", "dusk", "car_parts",
    "cctv", "davis", "crops_by_names", "crops",
)  # fmt: skip
"""The first halves of the first nine have chosen the rules."""
SCORED = 20
"""Frames of a second half, which are evenly spaced."""


@dataclass(frozen=True)
class Ablation:
    """Options of the teacher and its seed; some rules apply only with a source, or to a background."""

    options: dict[str, Any]
    seed: int = 0
    needs_source: bool = False
    needs_background: bool = False


def _without(needs_source: bool = False, needs_background: bool = False, **values: Any) -> Ablation:
    return Ablation({"rules": Rules(**values)}, 0, needs_source, needs_background)


ALL_RULES = "all rules"
ABLATIONS = {
    ALL_RULES: Ablation({}),
    "another seed": Ablation({}, seed=1),
    "regions: null": Ablation({"regions": None}),
    "centering: 0": _without(centering=0),
    "propagation: 0": _without(propagation=0),
    "cut_out_weight: 0": _without(cut_out_weight=0),
    "thing_handicap: 0": _without(thing_handicap=0, needs_background=True),
    "name_weight: 0": _without(name_weight=0, needs_source=True),
    "region_similarity: -1": _without(region_similarity=-1),
    "min_outline_iou: 0": _without(min_outline_iou=0, needs_source=True),
    "learn_outlines: false": _without(learn_outlines=False),
    "last_block: false": _without(last_block=False, needs_source=True),
    "min_clutter: 1": _without(min_clutter=1, needs_source=True, needs_background=True),
}


@dataclass(frozen=True)
class Case:
    """A target and its source, if it has one; `folder` keeps their frames and the scores."""

    target: LabeledSet
    source: LabeledSet | None
    folder: Path

    @cached_property
    def work(self) -> Work:
        """The first steps of an adaptation, up to its teacher."""
        patterns = [*map(str, self.target.first_half.as_videos(self.folder / "frames"))]
        source = self.source and self.source.as_source(self.folder / "source")
        videos, _ = open_videos(patterns)
        start = Start.of(None, {"classes": self.target.classes}, FROZEN, source, has_source=source is not None)
        config = resolve(Given(patterns, start, usual_shape(each.size for each in videos.values()), source=source))
        (self.folder / "work").mkdir(exist_ok=True)
        work = Work(self.folder / "work", config, None, 0, Runtime(device="cpu", track=False))
        work.prepare([*videos])
        return work

    def miou(self, name: str) -> float | None:
        """Score an ablation; None if its rule does not apply."""
        ablation = ABLATIONS[name]
        if ablation.needs_source and self.source is None:
            return None
        if ablation.needs_background and rest_class(self.target.classes) is None:
            return None
        return float(kept(self.folder / f"{name.replace(':', '')}.json", partial(self._score, ablation))["miou"])

    def _score(self, ablation: Ablation) -> dict[str, Any]:
        pair, context = self.work.pair, self.work.context
        config = updated(self.work.config.teacher, **ablation.options)
        matrix = ConfusionMatrix(len(self.target.classes))
        with TemporaryDirectory() as folder:
            fit_teacher(config, pair.source, pair.target, None, context, Path(folder), ablation.seed)
            teacher = load_fitted(Path(folder), context)
            for image, label in spread_evenly(self.target.second_half.pairs, SCORED):
                domain, truth = as_domain(image, context.label_space), torch.from_numpy(self.target.read_ids(label))
                probabilities = upsample(teacher.predict(domain, (domain.videos[0], 0))[None], truth.shape)
                matrix.update(best_classes(probabilities)[0], truth.long())
        return {"miou": 100 * matrix.miou("truth")}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=PAIRS, default=CASES)
    parser.add_argument("--rows", nargs="+", choices=ABLATIONS, default=[*ABLATIONS])
    options = parser.parse_args(words)
    sets, work = find_sets(options), options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    columns = []
    for name in options.cases:
        pair = PAIRS[name]
        case = Case(sets[pair.target], pair.source and sets[pair.source], work / "rules" / name)
        columns.append({row: case.miou(row) for row in (ALL_RULES, *options.rows)})
    print_table(["teacher", *options.cases, "mean"], [_row(row, columns) for row in columns[0]])
    return 0


def _row(name: str, columns: Sequence[dict[str, float | None]]) -> list[str]:
    """The mIoU with all rules, or the differences from it; a rule that does not apply counts as 0 in the mean."""
    if name == ALL_RULES:
        values = [each[name] for each in columns]
        return [name, *(f"{value:.1f}" for value in (*values, mean(values)))]
    changes = [None if each[name] is None else each[name] - each[ALL_RULES] for each in columns]
    cells = (*changes, mean(change or 0.0 for change in changes))
    return [name, *("" if change is None else f"{change:+.1f}" for change in cells)]


if __name__ == "__main__":
    sys.exit(run(main, "error"))
