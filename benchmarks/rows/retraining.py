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
from crossfade.pipeline.config.students import CONTROL, PAIR
from crossfade.pipeline.fit import method_and_domains, train
from crossfade.pipeline.run import Run
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer


def open_result(result: Path) -> Project:
    """Open the project in a result's folder, without MLflow."""
    return Project(Workspace(result), read_params(result / FILE), Runtime(track=False))


@contextmanager
def edited(result: Path, changes: Mapping[str, Any]) -> Iterator[Project]:
    """Copy a result without DVC's and MLflow's files, and merge `changes` into its params.yaml."""
    sections = with_presets(parse(read_text(result / FILE)))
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
