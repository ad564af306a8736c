"""Copy the plan of a result into a new project (`crossfade init --from`)."""

import glob
import shutil
from functools import partial
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import FILE, parse, read_text
from crossfade.datasets.places import make_portable, with_places, within_project
from crossfade.pipeline.adaptation.arguments import link_features, present_place, recorded_arguments
from crossfade.pipeline.adaptation.footage import present_videos
from crossfade.pipeline.adaptation.layout import Parts
from crossfade.pipeline.adaptation.plan import as_text
from crossfade.pipeline.adaptation.result import is_result
from crossfade.pipeline.adaptation.write import MODEL_FILES
from crossfade.pipeline.config import paths
from crossfade.pipeline.config.project import create_project, update_project
from crossfade.pipeline.config.students import FOOTAGE, START, TEACHER
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import ANSWERS, read_answers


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
        rest = [each.name for each in model.iterdir() if is_result(model) and each.name not in MODEL_FILES]
        shutil.copytree(model, folder / teacher["folder"], ignore=shutil.ignore_patterns(".*", *map(glob.escape, rest)))
    link_features(cache, Workspace(folder).predictions)
    update_project(folder)  # the result may be of an earlier release
    return files
