"""Finds the user's files that a manifest names, after they or their project were moved or copied.

In a project, a manifest names them relative to the data set's `root`, so it is the same on every machine. A hidden note
beside its folder says where that root is on this one.
"""

import filecmp
import os
from contextlib import suppress
from pathlib import Path

from crossfade.data.folders import real_path
from crossfade.data.manifest_io import FRAMES
from crossfade.errors import UserError
from crossfade.io.files import read_note, write_json

DATA_SETS = ("artifacts", "data")
"""The folders between a project and its manifests' folders."""
ROOT = "@root"
"""What stands for the data set's `root` in a saved path."""


def note_place(folder: Path, root: Path) -> None:
    """Note where the `root` of the data set in a project's `folder` is."""
    known = {"root": str(real_path(root)), "project": str(project_of(folder))}
    if project_of(folder) is not None and read_note(_note(folder)) != known:
        with suppress(UserError):  # A read-only project must still open.
            write_json(_note(folder), known)


def noted_root(folder: Path) -> Path | None:
    """Return the `root` of the data set in a folder; None if it is not noted."""
    known = read_note(_note(folder))
    return None if known is None else present_place(Path(known["root"]), folder, known["project"])


def saved_place(path: Path, root: Path | None) -> str:
    """Write a path relative to the data set's `root`, if that is known."""
    return str(path) if root is None else f"{ROOT}/{os.path.relpath(path, root)}"


def loaded_place(saved: str, folder: Path, saved_in: str | None) -> Path:
    """Return where a path is that the manifest in `folder` has saved, by `saved_place` or in the project `saved_in`."""
    if not saved.startswith(f"{ROOT}/"):
        return present_place(Path(saved), folder, saved_in)
    root = noted_root(folder) or (project_of(folder) or Path.cwd()) / "data" / folder.name
    return Path(os.path.normpath(root / saved.removeprefix(f"{ROOT}/")))


def _note(folder: Path) -> Path:
    return folder.with_name(f".{folder.name}.place.json")


def project_of(folder: Path) -> Path | None:
    """Return the project that a manifest's folder belongs to, or None."""
    above = Path(os.path.abspath(folder)).parent  # noqa: PTH100 (artifacts/ may be a link to another disk)
    return real_path(above.parents[1]) if above.parts[-2:] == DATA_SETS else None


def present_place(path: Path, folder: Path, saved_in: str | None) -> Path:
    """Return where a folder that the manifest in `folder` names is now.

    What lay inside of the project `saved_in` is read from the manifest's present project, if that has it; a git
    worktree does not. Without `saved_in`, a path has moved if it is gone, or lies in a project with the same manifest.
    """
    project = project_of(folder)
    if project is None or (saved_in is None and path.is_relative_to(project)):
        return path
    if saved_in is not None:
        earlier = [Path(saved_in)] if path.is_relative_to(saved_in) else []
    else:
        earlier = [above for above in reversed(path.parents) if not path.exists() or _has_twin(above, folder)]
    return next((now for above in earlier if (now := project / path.relative_to(above)).exists()), path)


def _has_twin(project: Path, folder: Path) -> bool:
    twin = project.joinpath(*DATA_SETS, folder.name, FRAMES)
    return twin.is_file() and filecmp.cmp(twin, folder / FRAMES, shallow=False)
