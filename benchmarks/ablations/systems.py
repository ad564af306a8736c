"""Score the models of the experiments `camvid_steps`, `camvid_stcl` and `camvid_temporal` on all their held-out frames.

    python -m benchmarks.ablations.systems steps PROJECT --shares 0.25 --figure steps.png
    python -m benchmarks.ablations.systems stcl PROJECT
    python -m benchmarks.ablations.systems temporal PROJECT --davis PATH

The pipeline scores each model on one split. This adds other drives, the teacher, and variants that need no training.
It reads the models that the project has so far, and keeps their scores in the project's folder `benchmark`.
"""

import argparse
import copy
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import mean, stdev

import torch
from matplotlib.figure import Figure

from benchmarks.ablations.temporal_variants import (
    car_or_not,
    davis_cars,
    rendered_clips,
    with_cached_head,
    without_past,
)
from benchmarks.tables import kept, print_table, spread
from crossfade.cli.command import run
from crossfade.core.errors import UserError
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain
from crossfade.datasets import prepare_data_set
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.report.figures import GRAY
from crossfade.models.checkpoint_io import load_model, read_description
from crossfade.models.frame.base import best_classes, upsample
from crossfade.models.frozen.features import VARIABLE
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import Params, read_params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.teach import load_fitted

VIDEO_METRICS = {"miou": "mIoU", "temporal_consistency": "TC", "vc8": "VC8", "vec8": "VEC8"}
SPLITS = {"val": "second half of the drive", "dusk": "another drive, at dusk", "carla": "the simulator CARLA"}
CARLA_HALVES = {"tune_carla": slice(25), "carla": slice(25, None)}
Scores = dict[str, float]
Variant = Callable[[VideoNetwork], VideoNetwork]


@dataclass(frozen=True)
class Project:
    """A project with one domain pair, some of whose recipes are trained."""

    params: Params
    pair: DomainPair
    carla: Path | None = None

    @classmethod
    def open(cls, root: Path, carla: Path | None = None) -> "Project":
        params = read_params(root / "params.yaml")
        return cls(params, indexed_pair(Workspace(root), params, next(iter(params.pairs))), carla)

    @property
    def folder(self) -> Path:
        return self.pair.workspace.root / "benchmark"

    def split(self, name: str) -> Domain:
        """A split of the target, or a half of the drive of CARLA."""
        domain = replace(self.pair.evaluation, splits=(name,))
        if name not in CARLA_HALVES:
            return domain
        if self.carla is None:
            raise UserError(f"the split {name} needs --carla")
        config = {"kind": "camvid", "root": str(self.carla.absolute())}
        manifest = prepare_data_set(config, self.folder / "carla")
        (video,) = manifest.videos
        half = replace(video, split=name, frames=video.frames[CARLA_HALVES[name]])
        return replace(domain, manifest=replace(manifest, videos=(half,)), optical_flow=None)

    def models(self, recipe: str) -> Iterator[Path]:
        """The folders of a recipe's models; an untrained recipe has the same model for every seed."""
        seeds = self.params.seeds if self.params.training_of(recipe).steps else self.params.seeds[:1]
        return (
            folder for seed in seeds if (folder := self.pair.workspace.model(self.pair.name, recipe, seed)).is_dir()
        )

    def scores(
        self, recipe: str, domain: Domain, variants: Mapping[str, Variant] | None = None, steady: bool = False
    ) -> list[Scores]:
        """Score every seed's model on a domain, after each of the `variants` has changed its network."""
        variants = variants or {}

        def measure(folder: Path) -> Scores:
            network = load_model(folder, self.pair.label_space).network
            for variant in variants.values():
                network = variant(network)
            metrics = evaluate(network, domain, options=Options(strips=0, clip_frames=0), steady=steady).metrics
            return {key: 100 * value for key in VIDEO_METRICS if (value := NUMBERS[key].read(metrics)) is not None}

        def file(folder: Path) -> Path:
            weights = read_description(folder)["weights"]["sha256"][:12]
            return self.folder / f"{'-'.join([weights, *domain.splits, *variants, *['steady'] * steady])}.json"

        return [kept(file(folder), partial(measure, folder)) for folder in self.models(recipe)]

    def teacher_scores(self, name: str, split: str) -> list[Scores]:
        """Score every seed's teacher, without the refinement that its pseudo-labels get."""
        domain, place = self.split(split), self.pair.workspace
        context = TeacherContext(self.pair.label_space, place.root, place.predictions, torch.device("cpu"))

        def measure(folder: Path) -> Scores:
            teacher, matrix = load_fitted(folder, context), ConfusionMatrix(len(self.pair.classes))
            assert teacher is not None
            for video in domain.videos:
                for k, frame in enumerate(video.frames):
                    label = torch.from_numpy(domain.label(str(frame.label)))
                    matrix.update(
                        best_classes(upsample(teacher.predict(domain, (video, k))[None], video.size))[0], label
                    )
            return {"miou": 100 * matrix.miou()}

        folders = {seed: place.teacher(self.pair.name, name, seed) for seed in self.params.seeds}
        return [
            kept(self.folder / f"{name}-{seed}-{split}.json", partial(measure, folder))
            for seed, folder in folders.items()
            if folder.is_dir()
        ]

    def with_share(self, recipe: str, share: float) -> dict[str, Variant]:
        """The variant of a recipe's models that keeps another share of the source model's weights."""
        trained = vars(self.params.recipe(recipe).method)["guards"].start_share
        if share == trained:
            return {}
        start = load_model(next(self.models("source_only")), self.pair.label_space).network

        def moved(network: VideoNetwork) -> VideoNetwork:
            network, factor = copy.deepcopy(network), (1 - share) / (1 - trained)
            with torch.no_grad():
                for mine, first in zip(network.frame.parameters(), start.frame.parameters(), strict=True):
                    mine.copy_(first.lerp(mine, factor))
            return network

        return {f"share{share:g}": moved}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("experiment", choices=("steps", "stcl", "temporal"))
    parser.add_argument("project", type=Path)
    parser.add_argument("--splits", nargs="+", default=["val", "dusk"], help="steps: the splits that are scored")
    parser.add_argument("--carla", type=Path, help="steps: a drive of CARLA, for the splits `tune_carla` and `carla`")
    parser.add_argument("--shares", nargs="+", type=float, help="steps: other values of `guards.start_share`")
    parser.add_argument("--figure", type=Path, help="steps: draw mIoU against the number of steps into this file")
    parser.add_argument("--davis", type=Path, help="temporal: clips of DAVIS, with `images`, `labels` and classes.txt")
    options = parser.parse_args(words)
    project = Project.open(options.project, options.carla)
    os.environ.setdefault(VARIABLE, str(project.folder / "features"))
    if options.experiment == "steps":
        print_steps(project, options.splits, options.shares or ())
        if options.figure:
            draw_steps(project, options.splits, options.shares or (), options.figure)
    elif options.experiment == "stcl":
        print_stcl(project)
    else:
        print_temporal(project, options.davis)
    return 0


def _cells(seeds: Sequence[Scores], keys: Sequence[str] = ("miou",)) -> list[str]:
    return [spread([scores[key] for scores in seeds]) for key in keys]


def _trained(project: Project) -> list[str]:
    return [recipe for recipe in project.params.recipe_names if any(project.models(recipe))]


def print_steps(project: Project, splits: Sequence[str], shares: Sequence[float]) -> None:
    rows = []
    for recipe in _trained(project):
        variants = {recipe: dict[str, Variant]()}
        if hasattr(project.params.recipe(recipe).method, "guards"):
            variants |= {f"{recipe}, share {share:g}": project.with_share(recipe, share) for share in shares}
        for title, variant in variants.items():
            found = [project.scores(recipe, project.split(split), variant) for split in splits]
            rows.append([title, str(len(found[0])), *(cell for seeds in found for cell in _cells(seeds))])
    for name in project.params.teachers:
        if all(found := [project.teacher_scores(name, split) for split in splits]):
            rows.append([f"teacher {name}", str(len(found[0])), *(cell for seeds in found for cell in _cells(seeds))])
    print_table(["model", "seeds", *splits], rows)


def draw_steps(project: Project, splits: Sequence[str], shares: Sequence[float], file: Path) -> None:
    """Draw the recipes `steps_N` between the source model and the teacher, with a panel for each split."""
    recipes = {project.params.training_of(name).steps: name for name in _trained(project) if name.startswith("steps_")}
    trained = vars(project.params.recipe(recipes[max(recipes)]).method)["guards"].start_share
    figure = Figure(figsize=(3.2 * len(splits), 3.3), dpi=120, layout="constrained")
    panels = figure.subplots(1, len(splits), sharey=True, squeeze=False)[0]
    for split, axes in zip(splits, panels, strict=True):
        domain = project.split(split)
        for share in (trained, *shares):
            runs = (project.scores(recipe, domain, project.with_share(recipe, share)) for recipe in recipes.values())
            seeds = [[each["miou"] for each in run] for run in runs]
            errors = [stdev(each) if len(each) > 1 else 0.0 for each in seeds]
            label = f"student, start_share {share:g}"
            axes.errorbar([*recipes], [*map(mean, seeds)], errors, fmt="o-", capsize=2, label=label)
        teacher = project.teacher_scores([*project.params.teachers][-1], split)
        for name, found in (("teacher", teacher), ("source model", project.scores("source_only", domain))):
            axes.axhline(level := mean(each["miou"] for each in found), color=GRAY, ls="--", lw=1)
            axes.annotate(name, (max(recipes), level), (0, 3), textcoords="offset points", ha="right")
        axes.set(xscale="log", xlabel="training steps", title=SPLITS.get(split, split))
        axes.set_xticks([*recipes], [f"{steps:,}" for steps in recipes])
        axes.minorticks_off()
        axes.margins(y=0.1)
        axes.spines[["top", "right"]].set_visible(False)
    panels[0].set_ylabel("mIoU on unseen frames, %")
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside lower center", ncols=3, frameon=False)
    figure.savefig(file)


def print_stcl(project: Project) -> None:
    clip, rows = project.split("val"), []
    for recipe in _trained(project):
        for steady in (False, True):
            seeds = project.scores(recipe, clip, steady=steady)
            stills = [project.scores(recipe, project.split(split)) for split in ("drive", "dusk")]
            cells = [*_cells(seeds, [*VIDEO_METRICS]), *("" if steady else _cells(each)[0] for each in stills)]
            rows.append([recipe + ", smoothed" * steady, str(len(seeds)), *cells])
    print_table(["recipe", "seeds", *VIDEO_METRICS.values(), "drive", "dusk"], rows)


def print_temporal(project: Project, davis: Path | None) -> None:
    cached: dict[str, Variant] = {"cached": with_cached_head}
    domains: dict[str, tuple[Domain, dict[str, Variant]]] = {"CamVid": (project.split("val"), {})}
    domains["rendered"] = rendered_clips(project.params, project.pair, project.folder / "rendered"), {}
    if davis is not None:
        domains["DAVIS"] = davis_cars(davis, project.pair.evaluation, project.folder / "davis"), {"cars": car_or_not}
    for name, (domain, last) in domains.items():
        rows = []
        for recipe in _trained(project):
            steady, variants = project.params.recipe(recipe).steady, {recipe: cached | last}
            if project.params.temporal_of(project.params.recipe(recipe)).kind == "residual":
                variants[f"{recipe}, without its past"] = cached | {"alone": without_past} | last
            for title, variant in variants.items():
                seeds = project.scores(recipe, domain, variant, steady)
                rows.append([title, str(len(seeds)), *_cells(seeds, [*VIDEO_METRICS])])
        print_table([name, "seeds", *VIDEO_METRICS.values()], rows)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
