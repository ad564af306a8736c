"""Write the settings of an adaptation as the params.yaml that the stages run, and make a project of a result."""

import json
import shutil
from functools import partial
from pathlib import Path
from typing import Any

import yaml
from pydantic import BaseModel

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path
from crossfade.core.yaml_files import FILE, parse, read_text
from crossfade.data.label_space import OWN
from crossfade.datasets.places import make_portable, with_places, within_project
from crossfade.datasets.street.towns import street_classes
from crossfade.labels.classes.class_list import listed
from crossfade.methods.frozen_head import FrozenHeadConfig
from crossfade.pipeline.adaptation.arguments import link_features, present_place, recorded_arguments, recorded_budget
from crossfade.pipeline.adaptation.config import AdaptConfig
from crossfade.pipeline.adaptation.footage import FOOTAGE, present_videos
from crossfade.pipeline.adaptation.layout import WORK
from crossfade.pipeline.config import paths
from crossfade.pipeline.config.presets import preset, resolved_network
from crossfade.pipeline.config.project import create_project
from crossfade.pipeline.config.schema import NO_SOURCE, Params, read_params
from crossfade.pipeline.config.students import MEMORY_RECIPE, SMALL, SMALL_NETWORK
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import ANSWERS, read_answers

PAIR, SOURCE, TEACHER, NETWORK, START = "own", "source", "dinov2", "student", "source_model"
"""The names in params.yaml; the last is the folder with a copy of the source model."""
SETTINGS = "settings.yaml"
"""The file of a result that shows the defaults too."""


def write_params(work: Path, config: AdaptConfig, seed: int) -> Params:
    """Write params.yaml and paths.yaml into a folder, and read them as a stage does."""
    sections = sections_of(config, seed)
    places = {
        name: {key: section.pop(key) for key in paths.KEYS if key in section}
        for name, section in sections["data_sets"].items()
    }
    paths.write_paths(places, work / paths.FILE)
    _write(work / FILE, f"What crossfade adapt has run, with the {config.budget} budget", sections)
    params = read_params(work / FILE)
    # The size of another library's model also knows the shape that its rule has stretched.
    return params.model_copy(update={"pairs": {PAIR: params.pairs[PAIR].model_copy(update={"size": config.size})}})


def write_settings(file: Path, config: AdaptConfig) -> None:
    """Write every value that the stages read, and the presets that have applied."""
    parts = {name: part.model_dump(mode="json") for name, part in vars(config).items() if isinstance(part, BaseModel)}
    if isinstance(config.method, FrozenHeadConfig):  # which has its own steps and learning rate
        del parts["training"]
    more = {"fine_tuning": config.fine_tuning} if config.fine_tuning else {}
    shown = {"recipe": config.recipe, "presets": [*config.presets], "size": [*config.size], **parts, **more}
    _write(file, f"The values of {FILE}, with all defaults", shown)


def project_from(result: Path, folder: Path) -> list[Path]:
    """Create a project that trains the model of a result again, with its answers and features; returns its files.

    Raises:
        UserError: the result lacks its intermediate results or its videos, or the folder is a project already.
    """
    work, arguments = result / WORK, recorded_arguments(result, partly=True)
    if not (result / FILE).is_file() or not (work / paths.FILE).is_file():
        raise UserError(f"{result} has no {FILE} or no folder {WORK}: repeat crossfade adapt, which writes both")
    sections, places = parse(read_text(result / FILE)), paths.read_paths(work / paths.FILE)
    places[FOOTAGE]["videos"] = [*map(str, present_videos(result))]
    for name, section in sections["data_sets"].items():
        make_portable(section, places.setdefault(name, {}))
        places[name] = within_project(with_places(places[name], partial(present_place, result)), folder)
    teacher, directory = sections["teachers"][TEACHER], arguments.directory if arguments else Path.cwd()
    for key in {"names", "regions", "folder", "answers"} & teacher.keys():  # they may name files
        if teacher[key] is not None and (directory / teacher[key]).exists():
            teacher[key] = str((directory / teacher[key]).absolute())
    if has_model := (model := Path(teacher.get("folder") or "")).is_absolute() and model.is_dir():
        teacher["folder"] = f"teacher_model/{model.name}"
    has_answers = teacher["kind"] == "foundation" and any(each.taught for each in read_answers(result / ANSWERS))
    teacher |= {"answers": ANSWERS} if has_answers else {}
    sections["budget"] = recorded_budget(result)
    files = create_project(folder, text=as_text(f"The recipe of {result.absolute().name!a} as a project", sections))
    paths.write_paths(places, folder / paths.FILE)
    if has_answers:
        shutil.copyfile(result / ANSWERS, folder / ANSWERS)
    if "source_model" in teacher:
        shutil.copytree(work / START, folder / START)
    if has_model:
        shutil.copytree(model, folder / teacher["folder"], ignore=shutil.ignore_patterns(".*"))
    link_features(result, Workspace(folder).predictions)
    return files


def sections_of(config: AdaptConfig, seed: int, network: str = NETWORK, target: str = FOOTAGE) -> dict[str, Any]:
    """Build the content of params.yaml, with the places of the data, and with all presets written out."""
    space, method = config.label_space, _given(config.method)
    method["teacher"] = {**method["teacher"], "name": TEACHER}
    labels = {"train_labels": config.teacher.train_labels} if config.teacher.train_labels else {}
    recipe = {"network": network, "method": method, "steady": True, **labels}
    recipe |= {"fine_tuning": config.fine_tuning} if config.fine_tuning else {}
    data_sets = ({SOURCE: _given(config.source)} if config.source else {}) | {target: _given(config.footage)}
    untrained = {"method": {"name": "supervised"}, "training": {"steps": 0}}
    memory = preset("recipes", MEMORY_RECIPE) | {"name": MEMORY_RECIPE, "start": config.recipe, "network": network}
    continued = [memory | {"method": _given(config.memory)}] if config.memory else []
    networks = {network: dict(config.network)}
    if config.distilled is not None:
        continued.append(_given(config.distilled))
        own = {"pretraining": untrained} if config.source else {}  # without a source, no network is pretrained
        small = {"start": SMALL.for_streets} if all(street_classes(space)) else resolved_network(SMALL.network)
        networks[SMALL_NETWORK] = small | own
    pair: dict[str, Any] = {"source": SOURCE if config.source else NO_SOURCE, "target": target}
    pair |= {"label_space": space.name, "size": [*config.size]}
    pair |= {} if config.flip is None else {"flip": config.flip}
    return {
        "seeds": [seed],
        "pairs": {PAIR: pair},
        "data_sets": data_sets,
        "optical_flow": {name: {"estimator": "none"} for name in data_sets} | {target: _given(config.optical_flow)},
        "networks": networks,
        "teachers": {TEACHER: _given(config.teacher)},
        "pretraining": _given(config.pretraining) if config.pretraining else untrained,
        "adaptation": _given(config.training),
        "recipes": {config.recipe: recipe},
        "continued": {each.pop("name"): each for each in continued},
        "label_spaces": {OWN: listed(space)} if space.name == OWN else {},
    }


def _given(config: BaseModel) -> dict[str, Any]:
    """Return the values that were set, after the key that says what kind of section it is."""
    kind = {key: vars(config)[key] for key in ("kind", "name") if vars(config).get(key)}
    return kind | config.model_dump(mode="json", exclude_unset=True)


def as_text(title: str, content: dict[str, Any]) -> str:
    """Write YAML below a comment."""
    content = json.loads(json.dumps(content))  # without shared values, which YAML would write as aliases
    text = yaml.safe_dump(content, sort_keys=False, default_flow_style=None, allow_unicode=True, width=120)
    return f"# {title}.\n{text}"


def _write(file: Path, title: str, content: dict[str, Any]) -> None:
    advice = "Editing it changes nothing;\n# `crossfade init DIR --from RESULT` makes a project, in which it does"
    with atomic_path(file) as temporary:
        temporary.write_text(as_text(f"{title}. {advice}", content), encoding="utf-8")
