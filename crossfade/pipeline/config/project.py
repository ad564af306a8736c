"""Create a project (the folder in which experiments run), and update its copies of crossfade's pipeline files."""

import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, read_json, sha256, write_json
from crossfade.pipeline.config.experiments import DEFAULT, experiment_text

PACKAGED = Path(__file__).parents[2] / "project"
"""The template of a project in an installed wheel; setup.py puts it there."""
CHECKOUT = Path(__file__).parents[3]
"""The root of a source checkout, which serves as the template instead."""
RECORD = Path(".crossfade.json")
"""The file in a project that holds the hashes of its files as crossfade wrote them."""
RELEASED = Path(__file__).parent / "released_project.json"
"""The hashes of the files of release 0.1.0, whose projects have no `RECORD`."""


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
    files = dict(_project_files())
    for name in (Path("params.yaml"), *files):
        if (folder / name).exists():
            raise UserError(f"{folder / name} exists already: choose a folder that is not yet a project")
    for name, source in files.items():
        _copy(source, folder / name)
    with atomic_path(folder / "params.yaml") as temporary:
        temporary.write_text(text, encoding="utf-8")
    _record(folder)
    _use_git(folder)
    return [Path("params.yaml"), *files]


def update_project(folder: Path) -> Update:
    """Update a project's pipeline files to the installed version, except those that the user has changed.

    Raises:
        UserError: the folder is not a project, or is crossfade's source checkout.
    """
    if not (folder / "dvc.yaml").is_file():
        raise UserError(
            f"there is no dvc.yaml in {folder.resolve()}: change to the project's folder, or create one: crossfade "
            "init DIR"
        )
    if folder.resolve() == CHECKOUT:
        raise UserError(f"{CHECKOUT} is the source checkout of crossfade: update it with git pull")
    before = read_json(folder / RECORD if (folder / RECORD).is_file() else RELEASED)
    sources = {name.as_posix(): source for name, source in _project_files()}
    update = Update()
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
    return update


def _copy(source: Path, path: Path) -> None:
    with atomic_path(path) as temporary:
        shutil.copyfile(source, temporary)


def _record(folder: Path) -> None:
    """Record the hashes of the installed version's files, by which a later update detects the user's changes."""
    write_json(folder / RECORD, {name.as_posix(): sha256(source) for name, source in _project_files()})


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
    """Run `git init` unless the folder is in a repository; if git is missing, configure DVC to work without it."""
    try:
        inside = ["git", "-C", str(folder), "rev-parse", "--is-inside-work-tree"]
        if subprocess.run(inside, capture_output=True, check=False).returncode:
            subprocess.run(["git", "init", "-q", str(folder)], capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        (folder / ".dvc" / "config.local").write_text("[core]\n    no_scm = true\n", encoding="utf-8")
