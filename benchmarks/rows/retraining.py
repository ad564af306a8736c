"""Train the source model of a result of `crossfade adapt` in other ways, for as many steps as it was adapted."""

import shutil
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from crossfade.pipeline.adaptation.config import updated
from crossfade.pipeline.adaptation.params import NETWORK, PAIR, TEACHER

from crossfade.data.checks import count_classes
from crossfade.data.dataset import Domain
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest
from crossfade.datasets import prepare_data_set
from crossfade.datasets.source_folder import source_config
from crossfade.methods import build_method, method_config
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.pipeline.adaptation.footage import FOOTAGE
from crossfade.pipeline.adaptation.layout import WORK, ResultWorkspace
from crossfade.pipeline.config.presets import merged, preset
from crossfade.pipeline.config.schema import FILE, Params, Recipe, read_params
from crossfade.pipeline.config.students import ON_GPU, STUDENTS, TUNED, TUNED_CONTROL
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.fit import method_and_domains
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.label import label
from crossfade.pipeline.run import Run
from crossfade.teachers.label import propagate_labels, read_pseudo_labels
from crossfade.training.config import Runtime
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer

OVER_TIME: dict[str, dict[str, Any]] = {
    "warped": {},
    "no_time": {},
    "stcl": {},
    "clips": {"temporal": "fusion", "method": {"mixing": {"directions": ["S->S", "S->T", "T->S", "T->T"]}}},
    "aligned": {"method": {"alignment": {"kind": "mmd", "spans": [1]}}},
}
"""The ways to use video, with what they change in the recipe. The first two change the pseudo-labels instead."""
WAYS = OVER_TIME | {"no_renewal": {"method": {"anchor": 1.0}}}
"""Those, and one that only the default student has."""
WITH_STCL = ("stcl", "clips", "aligned")
"""The ways in which STCL takes the place of the default student's method."""
TUNED_RECIPES = STUDENTS[TUNED].recipe, ON_GPU[TUNED].recipe
"""The default student's recipe with each budget."""


def train_supervised(result: Path, out: Path, seed: int, frames: Path | None = None) -> None:
    """Train on a folder of labeled `frames` alone, or else on the source, which gives the control."""
    params, model = read_params(result / WORK / FILE), load_model(result / WORK / "pretrained")
    domain = DomainPair(ResultWorkspace(result / WORK), PAIR, params.pairs[PAIR]).source
    (recipe,) = params.recipes
    control = preset("recipes", TUNED_CONTROL if recipe in TUNED_RECIPES else "detail_source")
    space, config = domain.label_space, method_config(control["method"])
    training = params.training_of(recipe)
    optimizer = updated(training.optimizer, head_schedule=control["training"]["optimizer"].get("head_schedule"))
    earlier = params.pretraining.training.steps if recipe in TUNED_RECIPES else 0  # of the recolored student
    training = updated(training, steps=earlier + training.steps, optimizer=optimizer)
    with TemporaryDirectory() as index:
        if frames is not None:
            prepare_data_set(updated(source_config([frames]), sequences=False), Path(index))
            domain = Domain(Manifest.load(Path(index)), None, space, domain.size, domain.splits)
        domains = Domains(domain, domain, tuple(count_classes(domain.manifest, domain.splits, space).tolist()))
        method = build_method(config, model.network.train(), space.classes)
        Trainer(training, Runtime(title=out.name)).fit(method, domains, 1000 + seed)
    save_model(out, method.deployed(), model.config, space, model.size, steady=True)  # like the adapted model


def train_over_time(result: Path, out: Path, seed: int, way: str) -> None:
    """Adapt again, in a copy of the result, with one of the `WAYS`."""
    with TemporaryDirectory() as copy:
        work = ResultWorkspace(shutil.copytree(result / WORK, Path(copy, WORK)))
        params, runtime = read_params(work.root / FILE), Runtime(title=out.name)
        pair, labels = DomainPair(work, PAIR, params.pairs[PAIR]), work.pseudo_labels(PAIR, TEACHER, NETWORK, seed)
        estimate_data_set(Manifest.load(work.data(FOOTAGE)), params.optical_flow[FOOTAGE], work.optical_flow(FOOTAGE))
        index_pair(work, PAIR, pair.config, check_frames=False)
        if way == "warped":
            propagate_labels(read_pseudo_labels(pair.target, labels), 2, labels)
        if way == "no_time":
            teacher = params.teachers[TEACHER]
            teachers = {TEACHER: updated(teacher, vote=updated(teacher.vote, time_decay=0.0))}
            label(work, params.model_copy(update={"teachers": teachers}), PAIR, TEACHER, NETWORK, seed, runtime, False)
        run = _adaptation(pair, params, seed, way)
        method, domains = method_and_domains(run, trainer := Trainer(run.training, runtime))
        trainer.fit(method, domains._replace(source=_as_clips(pair.source)) if method.network.past else domains, seed)
        save_model(out, method.deployed(), run.model, pair.label_space, pair.config.size, **run.card(method))


def _adaptation(pair: DomainPair, params: Params, seed: int, way: str) -> Run:
    """Describe a result's adaptation with the changes of a way, from the student that its own has started from."""
    (name,) = params.recipes
    options = params.recipe(name).model_dump(exclude_unset=True)
    if way in WITH_STCL and name in TUNED_RECIPES:
        # An encoder that learns has no cached features of whole frames, so crops take their place.
        options["method"] = preset("recipes", "detail_stcl")["method"] | {"whole_frames": 0.0, "self_training": 1.0}
    changed = params.model_copy(update={"recipes": {name: Recipe(**merged(options, WAYS[way]))}})
    return replace(Run.adaptation(pair, changed, name, seed), start=Run.adaptation(pair, params, name, seed).start)


def _as_clips(stills: Domain) -> Domain:
    """Repeat each picture, as a clip in which nothing moves."""
    videos = tuple(replace(video, frames=2 * video.frames) for video in stills.videos)
    return replace(stills, manifest=replace(stills.manifest, videos=videos), optical_flow=None, shards=None)
