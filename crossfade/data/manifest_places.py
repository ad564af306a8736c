"""Finds the user's files that a manifest names, after they or their project were moved or copied.

In a project, a manifest names them relative to the data set's `root`, so it is the same on every machine. A hidden note
beside its folder says where that root is on this one.
"""

import filecmp
import os
from contextlib import suppress
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import read_note, write_json
from crossfade.data.manifest_io import FRAMES
from crossfade.media.folders import real_path

DATA_SETS = ("artifacts", "data")
"""The folders between a project and its manifests' folders."""
ROOT = "@root"
"""What stands for the data set's `root` in a saved path; with a number, for one of its `more_roots`."""


def root_name(position: int) -> str:
    """Name one of a data set's folders: "root", "root2", …."""
    return f"root{position + 1}" if position else "root"


def note_place(folder: Path, *roots: Path) -> None:
    """Note where the `root` and any `more_roots` of the data set in a project's `folder` are."""
    known = {root_name(k): str(real_path(root)) for k, root in enumerate(roots)} | {"project": str(project_of(folder))}
    if project_of(folder) is not None and read_note(_note(folder)) != known:
        with suppress(UserError):  # A read-only project must still open.
            write_json(_note(folder), known)


def noted_root(folder: Path, name: str = "root") -> Path | None:
    """Return the `root` of the data set in a folder, or that of another `root_name`; None if it is not noted."""
    known = read_note(_note(folder)) or {}
    return present_place(Path(known[name]), folder, known["project"]) if name in known else None


def saved_place(path: Path, folder: Path, name: str = "root") -> str:
    """Write a path relative to the root of that name, or else to the `root` of the data set in `folder`, if known."""
    roots = ((each, noted_root(folder, each)) for each in (name, "root"))
    return next((f"@{each}/{os.path.relpath(path, root)}" for each, root in roots if root), str(path))


def loaded_place(saved: str, folder: Path, saved_in: str | None) -> Path:
    """Return where a path is that the manifest in `folder` has saved, by `saved_place` or in the project `saved_in`."""
    if not saved.startswith(ROOT):
        return present_place(Path(saved), folder, saved_in)
    name, _, below = saved[1:].partition("/")
    default = (project_of(folder) or Path.cwd()) / "data" / f"{folder.name}{name.removeprefix('root')}"
    return Path(os.path.normpath((noted_root(folder, name) or default) / below))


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
