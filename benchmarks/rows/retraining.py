"""Train a recipe of a result of `crossfade adapt` again, in a copy of that project with an edited params.yaml."""

import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from crossfade import Runtime, Workspace, read_params, train_recipe
from crossfade.core.yaml_files import FILE, dump, parse, read_text
from crossfade.data.checks import count_classes
from crossfade.data.dataset import Domain
from crossfade.data.manifest import Manifest
from crossfade.datasets import prepare_data_set
from crossfade.datasets.source_folder import source_config
from crossfade.pipeline.adaptation.project import Project
from crossfade.pipeline.config.presets import merged, with_presets
from crossfade.pipeline.config.students import ADAPTED, CONTROL, PAIR, TEACHER
from crossfade.pipeline.fit import method_and_domains, train
from crossfade.pipeline.run import Run
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer

STCL = {
    "name": "stcl",
    "teacher": {"kind": "pseudo_labels", "name": TEACHER, "class_balance": 0.25, "deploy": "student"},
    "labels": {"weighting": "none"},
    "self_training": 1.0,
    "alternate": True,
    "source_weight": 0.0,
    "rare_classes": {"temperature": 0.1, "uniform": 0.5},
    "class_balance": 0.25,
    "aux_weight": 0.5,
    "dice_weight": 1.0,
    "mixing": {"directions": ["S->S", "S->T"], "long_tail": 0},
    "feature_blend": {"level": "off"},
    "alignment": {"kind": "off"},
    "color_transfer_probability": 0.0,
    "augment": "by_domain",
    "source_geometric": {"scale": [0.9, 1.4]},
    "source_photometric": {
        "brightness": 0.5, "contrast": 0.5, "saturation": 0.6, "gamma": 0.5, "noise": 0.02, "blur_sigma": [0.3, 1.2],
    },
    "mix_photometric": {
        "brightness": 0.2, "contrast": 0.2, "saturation": 0.2, "hue": 0.02, "gamma": 0.1, "grayscale": 0.0, "blur": 0.0,
        "noise": 0.0,
    },
    "batch_norm": {"statistics": "source", "student": "fixed"},
}  # fmt: skip
"""STCL's mixing of single frames, on the default's pseudo-labels."""
ALL_DIRECTIONS = {"mixing": {"directions": ["S->S", "S->T", "T->S", "T->T"]}}
WAYS: dict[str, dict[str, Any]] = {
    "not_carried": {"teachers": {TEACHER: {"propagate": 0}}},
    "no_time": {"teachers": {TEACHER: {"vote": {"time_decay": 0.0}}}},
    "no_renewal": {"recipes": {ADAPTED: {"method": {"anchor": 1.0}}}},
    "stcl": {"recipes": {ADAPTED: {"method": STCL}}},
    "clips": {"recipes": {ADAPTED: {"method": merged(STCL, ALL_DIRECTIONS), "temporal": "fusion"}}},
    "aligned": {"recipes": {ADAPTED: {"method": STCL | {"alignment": {"kind": "mmd", "spans": [1]}}}}},
}
"""What each of these rows changes in params.yaml."""


def open_result(result: Path) -> Project:
    """Open the project in a result's folder, without MLflow."""
    return Project(Workspace(result), read_params(result / FILE), Runtime(track=False))


@contextmanager
def edited(result: Path, changes: Mapping[str, Any]) -> Iterator[Project]:
    """Copy a result without DVC's and MLflow's files, and merge `changes` into its params.yaml.

    A method that they name takes the place of the recipe's, whose options it would not know.
    """
    sections = with_presets(parse(read_text(result / FILE)))
    for name, recipe in changes.get("recipes", {}).items():
        if "name" in recipe.get("method", ()):
            del sections["recipes"][name]["method"]
    with TemporaryDirectory(dir=result.absolute().parent) as folder:
        shutil.copytree(result, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("dvc.*", ".dvc", "ml*"))
        Path(folder, FILE).write_text(dump(merged(sections, changes), sort_keys=False), encoding="utf-8")
        yield open_result(Path(folder))


def train_edited(result: Path, out: Path, recipe: str, changes: Mapping[str, Any]) -> None:
    """Write to `out` the model that a recipe gives with some changes; only the stages that these concern run."""
    with edited(result, changes) as project:
        model = train_recipe(project.place, project.params, PAIR, recipe, project.seed, project.runtime)
        shutil.copytree(model, out, dirs_exist_ok=True)


def train_supervised(result: Path, out: Path, frames: Path) -> None:
    """Write to `out` the model that the control gives with a folder of labeled `frames` in place of the source."""
    with edited(result, {}) as project:
        index, config = project.place.data("frames"), source_config([frames]).model_copy(update={"sequences": False})
        prepare_data_set(config, index)
        source = project.pair.source
        labeled = Domain(Manifest.load(index), None, source.label_space, source.size, source.splits)
        shutil.copytree(_train_on(project, CONTROL, labeled), out, dirs_exist_ok=True)


def _train_on(project: Project, recipe: str, source: Domain) -> Path:
    """Train a recipe on another source than its pair's, from the same start; return the model folder."""
    run = Run.adaptation(project.pair, project.params, recipe, project.seed)
    method, domains = method_and_domains(run, trainer := Trainer(run.training, project.runtime))
    pixels = tuple(count_classes(source.manifest, source.splits, source.label_space).tolist())
    return train(run, trainer, method, Domains(source, domains.target, pixels))
