"""`crossfade use`: make an experiment the active one, and record where its data are on this machine."""

import argparse
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import expanded

BACKUP = Path("params.yaml.bak")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade use`."""
    parser.add_argument("name", nargs="?", metavar="NAME", help="the experiment to copy to params.yaml")
    parser.add_argument(
        "paths",
        nargs="*",
        default=[],
        metavar="data_set=PATH",
        help="the location of a data set: a folder, archive, video or glob (repeat it for several); without any "
        "argument, all experiments are listed",
    )
    parser.add_argument("--force", action="store_true", help="replace an edited params.yaml (kept as params.yaml.bak)")


def main(options: argparse.Namespace) -> int:
    """Check everything first, then write params.yaml, paths.yaml and artifacts/versions.json."""
    words = [options.name, *options.paths] if options.name else []
    names = [word for word in words if "=" not in word]
    given = [word for word in words if "=" in word]
    if len(names) > 1:
        raise UserError(f"one experiment at a time, not {', '.join(names)}; a path is given as data_set=PATH")
    if not words:
        return _list()
    use(names[0] if names else None, given, options.force)
    return 0


def use(name: str | None, given: Sequence[str], force: bool = False) -> None:
    """Activate an experiment in the current folder.

    Args:
        name: the experiment; None keeps params.yaml.
        given: arguments of the form `data_set=PATH`. Several for one data set are its archives, videos or folders.
        force: replace params.yaml even if it has been edited; the old file is kept as params.yaml.bak.

    Raises:
        UserError: this is not a project's folder, there is no such experiment or path, or params.yaml has been edited.
    """
    from crossfade.core.files import atomic_path
    from crossfade.core.migrations.projects import check_project
    from crossfade.core.yaml_files import parse, read_text
    from crossfade.pipeline.config.experiments import check_replaceable, experiment_names, experiment_text
    from crossfade.pipeline.config.paths import KEYS, location_keys, read_paths, with_path, write_paths
    from crossfade.pipeline.config.schema import FILE, check_params, data_set_fields
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    if not Path("dvc.yaml").is_file():
        raise UserError("there is no dvc.yaml here: change to the project's folder, or create one: crossfade init DIR")
    check_project(Path())
    text = read_text(FILE) if name is None else experiment_text(name)
    check_params(text)  # without paths.yaml, which this command may have to correct
    old = read_text(FILE) if FILE.exists() else None
    if name is not None and old is not None and old != text and not force:
        check_replaceable(old, name)
    data_sets = parse(text)["data_sets"]
    paths = read_paths()
    for data_set, values in _by_data_set(given, data_sets).items():
        known = location_keys(data_set_fields(data_sets[data_set]))  # other keys are left from an earlier kind
        kept = {key: value for key, value in paths.get(data_set, {}).items() if key in known}
        paths[data_set] = kept | _entry(data_set, data_sets[data_set], values)
    check_params(text, paths)
    if old is not None and name is not None and old not in map(experiment_text, experiment_names()):
        with atomic_path(BACKUP) as temporary:
            temporary.write_text(old, encoding="utf-8")
    if old != text:
        with atomic_path(FILE) as temporary:
            temporary.write_text(text, encoding="utf-8")
    write_paths(paths)
    update_versions(Workspace())
    if name is not None:
        print(f"params.yaml is the experiment {name}")
    paths = read_paths()  # now with the default entries
    for data_set, section in data_sets.items():
        complete = with_path(data_set, section, data_set_fields(section), paths)
        for key in KEYS:
            if key in complete:
                print(f"{data_set}: {key} {complete[key]}")


def _by_data_set(given: Sequence[str], data_sets: Mapping[str, Any]) -> dict[str, list[str]]:
    """Group `data_set=PATH` arguments by data set, keeping their order."""
    found: dict[str, list[str]] = {}
    for word in given:
        data_set, _, path = word.partition("=")
        if data_set not in data_sets:
            raise unknown_name("data set of this experiment (given as data_set=PATH)", data_set, data_sets)
        found.setdefault(data_set, []).append(path)
    return found


def _entry(data_set: str, section: Mapping[str, Any], values: Sequence[str]) -> dict[str, Any]:
    """Build a data set's entry in paths.yaml from the paths that the user gave."""
    from crossfade.datasets.footage.files import listing
    from crossfade.pipeline.config.paths import location_keys
    from crossfade.pipeline.config.schema import data_set_fields

    keys = location_keys(data_set_fields(section))
    if "videos" in keys:
        videos = [_normalize_path(value) for value in values]
        entry = {"videos": videos[0] if len(videos) == 1 else videos}
        return entry | {"found": listing({**section, **entry})}
    if not keys:
        raise UserError(f"data set '{data_set}' is rendered and takes no path: remove {data_set}=…")
    paths = [expanded(value) for value in values]
    if len(paths) == 1 and values[0] and paths[0].is_dir():
        return {"root": _normalize_path(values[0])}
    if "more_roots" in keys and all(values) and all(map(Path.is_dir, paths)):
        return {"root": _normalize_path(values[0]), "more_roots": [*map(_normalize_path, values[1:])]}
    for value, path in zip(values, paths, strict=True):
        if not path.is_file():
            raise UserError(
                f"there is no folder or archive '{value}' for data set '{data_set}': give one folder "
                f"({data_set}=PATH), or all archives, each as {data_set}=FILE"
            )
    return {"archives": [_normalize_path(value) for value in values]}


def _normalize_path(value: str) -> str:
    """Normalize a path or glob for paths.yaml: relative if it is inside the project, and absolute otherwise."""
    value.encode()  # raises for a name that is not UTF-8, which a YAML file cannot hold
    path = Path(os.path.abspath(expanded(value)))  # noqa: PTH100 (keeps links and patterns as they are)
    return str(path.relative_to(Path.cwd())) if path.is_relative_to(Path.cwd()) else str(path)


def _list() -> int:
    """Print all experiments with their titles; the active one is marked."""
    from crossfade.core.yaml_files import FILE, read_text
    from crossfade.pipeline.config.experiments import active_experiment, experiment_names, experiment_title

    active = active_experiment(read_text(FILE)) if FILE.is_file() else None
    width = max(map(len, experiment_names()))
    for name in experiment_names():
        print(f"{'*' if name == active else ' '} {name:<{width}}  {experiment_title(name)}")
    return 0
