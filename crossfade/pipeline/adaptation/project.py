"""The project in the folder of a result: write its plan and its settings, and read what its stages have made."""

import logging
import os
import shutil
from dataclasses import dataclass, replace
from pathlib import Path

from crossfade.core.files import atomic_path, read_note, remove_leftovers, sha256, write_json
from crossfade.core.readable import discard_unreadable
from crossfade.core.steps import make_once
from crossfade.core.versions import options_of
from crossfade.core.yaml_files import FILE, read_text
from crossfade.datasets.places import within_project
from crossfade.models.checkpoint_io import Model, load_model
from crossfade.models.third_party import remember_module, write_start
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation.layout import WORK
from crossfade.pipeline.adaptation.plan import Plan, as_text
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.without_checksums import data_set_seems_whole
from crossfade.pipeline.config import paths
from crossfade.pipeline.config.project import complete_project
from crossfade.pipeline.config.schema import Params, read_params
from crossfade.pipeline.config.students import PAIR, START
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.teach import teacher_context
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.base import TeacherContext
from crossfade.training.config import Runtime

_log = logging.getLogger(__name__)

SETTINGS = "settings.yaml"
"""The file of a result that shows the defaults too."""
PLANNED = "planned.json"
"""The file in `WORK` with the hash of params.yaml as the planner has written it."""
BACKUP = "params.yaml.bak"


@dataclass(frozen=True)
class Project:
    """The planned project of one pair, teacher and seed, and how its stages run."""

    place: Workspace
    params: Params
    runtime: Runtime
    workers: int = 1

    @property
    def seed(self) -> int:
        """The random seed."""
        return self.params.seeds[0]

    @property
    def pair(self) -> DomainPair:
        """The source and the footage, whose last clips are held out for its evaluation."""
        return DomainPair(self.place, PAIR, self.params.pairs[PAIR])

    @property
    def context(self) -> TeacherContext:
        """What the teacher works with."""
        return teacher_context(self.pair, self.runtime, self.workers)

    def folder(self, recipe: str) -> Path:
        """Return the folder of a recipe's model."""
        return self.place.model(PAIR, recipe, self.seed)

    def model(self, recipe: str) -> Model:
        """Load a recipe's model."""
        return replace(load_model(self.folder(recipe)), folder=self.folder(recipe))


def write_project(out: Path, plan: Plan, start: Start, runtime: Runtime, workers: int = 1) -> Project:
    """Make a folder a project with this plan and a copy of the source model, and read it as a stage does."""
    remove_leftovers(out)
    _write_params(out, plan.text)
    paths.write_paths({name: within_project(entry, out) for name, entry in plan.paths.items()}, out / paths.FILE)
    if start.model is not None:
        remember_module(start.model)
        model = replace(start.model, label_space=start.space.name, classes=start.space.classes)
        inputs = [module_hash(model.network), options_of(model.config), model.classes, [*model.size]]
        make_once(out / START, {"model": inputs}, lambda: write_start(out / START, model))
    place, params = Workspace(out), read_params(out / FILE)
    _discard_damaged(place, params)
    # The size of another library's model also knows the shape that its rule has stretched.
    pair = params.pairs[PAIR].model_copy(update={"size": plan.size})
    return Project(place, params.model_copy(update={"pairs": {PAIR: pair}}), runtime, workers)


def _write_params(out: Path, text: str) -> None:
    """Write params.yaml and the project's other files. One that the planner has not written is kept beside it."""
    file, note = out / FILE, out / WORK / PLANNED
    if not file.is_file() or read_text(file) != text:
        is_project = note.is_file() or (out / "dvc.yaml").is_file()
        if is_project and file.is_file() and sha256(file) != (read_note(note) or {}).get("sha256"):
            shutil.copyfile(file, out / BACKUP)
            _log.warning("%s is planned anew: to run yours, copy it back from %s, and type dvc repro", file, BACKUP)
        with atomic_path(file) as temporary:
            temporary.write_text(text, encoding="utf-8")
    # As the output of a stage of the user's own graph, a project of DVC would be recorded as an empty folder.
    if not (out / ".crossfade.json").is_file() and "DVC_STAGE" not in os.environ:
        complete_project(out)
    if read_note(note) != (planned := {"sha256": sha256(file)}):
        write_json(note, planned, checked=True)


def _discard_damaged(place: Workspace, params: Params) -> None:
    """Remove damaged data and caches, so that their stages make them again."""
    for folder in map(place.data, params.data_sets):
        if folder.is_dir() and not data_set_seems_whole(folder):
            _log.warning("%s is damaged or unfinished, so its step is done again", folder)
            shutil.rmtree(folder)
    for cached in (place.optical_flow(""), place.predictions, place.pair(PAIR)):
        discard_unreadable(cached)


def write_settings(file: Path, params: Params) -> None:
    """Write every value that the stages read."""
    content = params.model_dump(mode="json", exclude={"pretraining", "adaptation"})
    for name in params.recipe_names:
        recipe = content["recipes" if name in params.recipes else "continued"][name]
        recipe["training"] = params.training_of(name).model_dump(mode="json")
    with atomic_path(file) as temporary:
        temporary.write_text(as_text(f"The values of {FILE}, with all defaults. No stage reads it", content), "utf-8")
