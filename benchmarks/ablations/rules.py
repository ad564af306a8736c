"""What each rule of the teacher adds: the teacher is fitted again with that rule switched off.

    python -m benchmarks.ablations.rules --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

It takes the teachers' options and their cached features from the results that `benchmarks.accuracy` has left in the
work folder. Each head is scored on frames of the first half. Several processes may share `--work` if they have other
`--pairs`.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import torch

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import as_domain
from benchmarks.pairs import PAIRS
from benchmarks.rows.retraining import open_result
from benchmarks.rows.trial import adapted_result
from benchmarks.tables import kept, print_changes
from crossfade.cli.command import run
from crossfade.core.spacing import spread_evenly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.rest import rest_class
from crossfade.models.frame.base import best_classes, upsample
from crossfade.pipeline.adaptation.project import Project
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.students import TEACHER
from crossfade.teachers.teach import fit_teacher, load_fitted

CASES = (
    "xiph", "tabletop", "underwater", "aerial", "cables", "desk", "rooms", "dusk", "car_parts",
    "cctv", "davis", "crops_by_names", "crops",
)  # fmt: skip
"""The first halves of the first nine have chosen the rules."""
SCORED = 20
"""Frames of a first half, which are evenly spaced."""


@dataclass(frozen=True)
class Ablation:
    """Options of the teacher and its seed; some rules apply only with a source, or to a background."""

    options: dict[str, Any]
    seed: int = 0
    needs_source: bool = False
    needs_background: bool = False


def _without(needs_source: bool = False, needs_background: bool = False, **values: Any) -> Ablation:
    return Ablation({"rules": values}, 0, needs_source, needs_background)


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
    """A target and the project that has adapted to its first half; `folder` keeps the scores."""

    target: LabeledSet
    project: Project
    folder: Path

    def miou(self, name: str) -> float | None:
        """Score an ablation; None if its rule does not apply."""
        ablation = ABLATIONS[name]
        if ablation.needs_source and self.project.pair.source is None:
            return None
        if ablation.needs_background and rest_class(self.target.classes) is None:
            return None
        return float(kept(self.folder / f"{name.replace(':', '')}.json", partial(self._score, ablation))["miou"])

    def _score(self, ablation: Ablation) -> dict[str, Any]:
        pair, context, planned = self.project.pair, self.project.context, self.project.params.teachers[TEACHER]
        config = planned.model_validate(merged(planned.model_dump(exclude_unset=True), ablation.options))
        matrix = ConfusionMatrix(len(self.target.classes))
        with TemporaryDirectory() as folder:
            fit_teacher(config, pair.source, pair.target, None, context, Path(folder), ablation.seed)
            teacher = load_fitted(Path(folder), context)
            for image, label in spread_evenly(self.target.first_half.pairs, SCORED):
                domain, truth = as_domain(image, context.label_space), torch.from_numpy(self.target.read_ids(label))
                probabilities = upsample(teacher.predict(domain, (domain.videos[0], 0))[None], truth.shape)
                matrix.update(best_classes(probabilities)[0], truth.long())
        return {"miou": 100 * matrix.miou("truth")}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--pairs", nargs="+", choices=PAIRS, default=CASES)
    parser.add_argument("--rows", nargs="+", choices=ABLATIONS, default=[*ABLATIONS])
    options = parser.parse_args(words)
    sets, work = find_sets(options), options.work.absolute()
    columns = {}
    for name in options.pairs:
        case = Case(sets[PAIRS[name].target], open_result(adapted_result(work, name)), work / "rules" / name)
        columns[name] = {row: case.miou(row) for row in (ALL_RULES, *options.rows)}
    print_changes("teacher", columns, ALL_RULES)
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
