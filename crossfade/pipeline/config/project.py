"""Create a project (the folder in which experiments run), and bring one of an earlier release up to date."""

import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from crossfade.core.errors import UserError, error_context
from crossfade.core.files import atomic_path, sha256
from crossfade.core.migrations.lock import carry_lock
from crossfade.core.migrations.params import is_of_old_release, upgraded_params, without_places
from crossfade.core.migrations.projects import has_outdated_files, recorded_files, write_record
from crossfade.core.migrations.rewrite import rewritten, with_quoted_names
from crossfade.core.yaml_files import FILE, parse, read_text
from crossfade.pipeline.config import paths
from crossfade.pipeline.config.experiments import DEFAULT, experiment_text
from crossfade.pipeline.placeholders import note_training
from crossfade.pipeline.workspace import Workspace

PACKAGED = Path(__file__).parents[2] / "project"
"""The template of a project in an installed wheel; setup.py puts it there."""
CHECKOUT = Path(__file__).parents[3]
"""The root of a source checkout, which serves as the template instead."""
OLD_PARAMS = "params.yaml.old"
"""Keeps the comments of a params.yaml that could not be rewritten with all of them."""


@dataclass(frozen=True)
class Update:
    """The result of `update_project`; all paths are relative to the project.

    Attributes:
        written: the files that were updated to the installed version.
        kept: the files that were left alone because the user has changed them.
        beside: the `.new` files that hold the installed version of kept files, for a manual merge.
    """

    written: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)
    beside: list[str] = field(default_factory=list)


def create_project(folder: Path, experiment: str = DEFAULT, text: str | None = None) -> list[Path]:
    """Create a project with an experiment as its params.yaml, and run `git init` unless it is in a repository.

    `text` is used as params.yaml instead of the experiment's, if given.

    Returns:
        The paths of the written files, relative to the folder.

    Raises:
        UserError: the folder already has one of these files.
    """
    text = text or experiment_text(experiment)
    files = [FILE, *dict(_project_files())]
    for name in files:
        if (folder / name).exists():
            raise UserError(f"{folder / name} exists already: choose a folder that is not yet a project")
    with atomic_path(folder / FILE) as temporary:
        temporary.write_text(text, encoding="utf-8")
    complete_project(folder)
    return files


def complete_project(folder: Path) -> None:
    """Give a folder with a params.yaml those files of a project that it lacks, and a git repository if it needs one."""
    for name, source in _project_files():
        if not (folder / name).exists():
            _copy(source, folder / name)
    _use_git(folder)
    _record(folder)  # last, because it marks the project as complete


def update_project(folder: Path) -> Update:
    """Update a project's params.yaml and dvc.lock, and those of its pipeline files that the user has not changed.

    The source checkout, whose files git updates, and a folder without dvc.yaml get no files. An interrupted call can be
    repeated.

    Raises:
        UserError: the folder is not a project, or params.yaml has a value that this release cannot follow.
    """
    if not (folder / FILE).is_file():
        raise UserError(
            f"there is no {FILE} in {folder.resolve()}: change to the project's folder, or create one: crossfade "
            "init DIR"
        )
    update = Update(_update_params(folder))
    if (folder / "dvc.yaml").is_file() and folder.resolve() != CHECKOUT:
        _update_files(folder, update)
    return update


def _update_params(folder: Path) -> list[str]:
    """Rewrite params.yaml, after the files that need to know its old values; returns the names of what is written."""
    text = read_text(folder / FILE)
    if not isinstance(old := parse(text), dict):
        raise UserError(f"{FILE} has no sections: restore it, or replace it with one of a new project")
    is_old = has_outdated_files(folder) or is_of_old_release(old)
    quoted = with_quoted_names(text) if is_old else text
    with error_context(str(FILE)):
        new, places = without_places(upgraded_params(parse(quoted), is_old))
    written = ["dvc.lock"] if carry_lock(folder, old, new, partial(note_training, Workspace(folder))) else []
    if places:
        known = paths.read_paths(folder / paths.FILE)
        paths.write_paths(known | {name: known.get(name) or each for name, each in places.items()}, folder / paths.FILE)
        written.append(paths.FILE.name)
    if new == old:
        return written
    edited, has_comments = rewritten(quoted, new)
    texts = ({} if has_comments else {OLD_PARAMS: text}) | {FILE.name: edited}
    for name, content in texts.items():
        with atomic_path(folder / name) as temporary:
            temporary.write_text(content, encoding="utf-8")
    return [*texts, *written]


def _update_files(folder: Path, update: Update) -> None:
    before = recorded_files(folder)
    sources = {name.as_posix(): source for name, source in _project_files()}
    for name in sorted(before.keys() | sources.keys()):
        path, source = folder / name, sources.get(name)
        present = sha256(path) if path.is_file() else None
        new = None if source is None else sha256(source)
        if present == new:
            continue
        if present != before.get(name):
            update.kept.append(name)
            if source is not None and new != before.get(name):
                _copy(source, folder / f"{name}.new")
                update.beside.append(f"{name}.new")
            continue
        if source is None:
            path.unlink()
        else:
            _copy(source, path)
        update.written.append(name)
    _record(folder)


def _copy(source: Path, path: Path) -> None:
    with atomic_path(path) as temporary:
        shutil.copyfile(source, temporary)


def _record(folder: Path) -> None:
    """Record the hashes of the installed version's files, by which a later update detects the user's changes."""
    write_record(folder, {name.as_posix(): sha256(source) for name, source in _project_files()})


def _project_files() -> Iterator[tuple[Path, Path]]:
    """Yield each template file as (path within a project, path to copy from)."""
    if PACKAGED.is_dir():
        root, patterns = PACKAGED, ["**/*"]
    else:
        root = CHECKOUT
        settings = tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["crossfade"]
        patterns = settings["project-files"]
    for pattern in patterns:
        for file in sorted(root.glob(pattern)):
            if file.is_file() and "__pycache__" not in file.parts:
                yield file.relative_to(root), file


def _use_git(folder: Path) -> None:
    """Run `git init` unless a repository can track the folder; without git, configure DVC to do without it."""
    try:
        command = ["git", "-C", str(folder), "check-ignore", "dvc.yaml"]
        ignored = subprocess.run(command, capture_output=True, check=False)
        if ignored.returncode != 1:  # 0: DVC would refuse the ignored file; 128: there is no repository
            subprocess.run(["git", "init", "-q", str(folder)], capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        (folder / ".dvc" / "config.local").write_text("[core]\n    no_scm = true\n", encoding="utf-8")
