"""The project in the folder of a result: write its plan, read what its stages have made, and copy its settings."""

import logging
import shutil
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, read_note, remove_leftovers, sha256, write_json
from crossfade.core.readable import discard_unreadable
from crossfade.core.steps import make_once
from crossfade.core.versions import options_of
from crossfade.core.yaml_files import FILE, parse, read_text
from crossfade.datasets.places import make_portable, with_places, within_project
from crossfade.models.checkpoint_io import Model, load_model
from crossfade.models.third_party import remember_module, write_start
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation.arguments import link_features, present_place, recorded_arguments
from crossfade.pipeline.adaptation.footage import present_videos
from crossfade.pipeline.adaptation.layout import WORK, Parts
from crossfade.pipeline.adaptation.plan import Plan, as_text
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.without_checksums import data_set_seems_whole
from crossfade.pipeline.config import paths
from crossfade.pipeline.config.project import create_project, update_project
from crossfade.pipeline.config.schema import Params, read_params
from crossfade.pipeline.config.students import FOOTAGE, PAIR, START, TEACHER
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.teach import teacher_context
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import ANSWERS, read_answers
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
    if file.is_file() and read_text(file) != text and sha256(file) != (read_note(note) or {}).get("sha256"):
        shutil.copyfile(file, out / BACKUP)
        _log.warning("%s is planned anew; as it was, it is in %s, and dvc repro runs it without planning", file, BACKUP)
    if not (out / "dvc.yaml").is_file():
        file.unlink(missing_ok=True)
        create_project(out, text=text)
    elif not file.is_file() or read_text(file) != text:
        with atomic_path(file) as temporary:
            temporary.write_text(text, encoding="utf-8")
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


def project_from(result: Path, folder: Path) -> list[Path]:
    """Create a project that trains the model of a result again, with its answers and features; returns its files.

    Raises:
        UserError: the result lacks its settings or its videos, or the folder is a project already.
    """
    cache, arguments = Parts.of(result).cache, recorded_arguments(result, partly=True)
    if not (result / FILE).is_file() or not (result / paths.FILE).is_file():
        raise UserError(f"{result} has no {FILE} or no {paths.FILE}: repeat crossfade adapt, which writes both")
    sections, places = parse(read_text(result / FILE)), paths.read_paths(result / paths.FILE)
    places[FOOTAGE]["videos"] = [*map(str, present_videos(result))]
    for name, section in sections["data_sets"].items():
        make_portable(section, places.setdefault(name, {}))
        places[name] = within_project(with_places(places[name], partial(present_place, result)), folder)
    teacher, directory = sections["teachers"][TEACHER], arguments.directory if arguments else Path.cwd()
    for key in {"names", "regions", "folder"} & teacher.keys():  # they may name files
        if teacher[key] is not None and (directory / teacher[key]).exists():
            teacher[key] = str((directory / teacher[key]).absolute())
    if has_model := (model := Path(teacher.get("folder") or "")).is_absolute() and model.is_dir():
        teacher["folder"] = f"teacher_model/{model.name}"
    if any(each.taught for each in read_answers(result / ANSWERS)):
        teacher["answers"] = ANSWERS
    files = create_project(folder, text=as_text(f"The recipe of {result.absolute().name!a} as a project", sections))
    paths.write_paths(places, folder / paths.FILE)
    if teacher.get("answers") == ANSWERS:
        shutil.copyfile(result / ANSWERS, folder / ANSWERS)
    if "source_model" in teacher:
        shutil.copytree(result / START, folder / START)
    if has_model:
        shutil.copytree(model, folder / teacher["folder"], ignore=shutil.ignore_patterns(".*"))
    link_features(cache, Workspace(folder).predictions)
    update_project(folder)  # the result may be of an earlier release
    return files
