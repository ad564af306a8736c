"""Finds the files that a manifest names by an absolute path, after their project was moved or copied."""

import filecmp
import os
from pathlib import Path

from crossfade.data.folders import real_path
from crossfade.data.manifest_io import FRAMES

DATA_SETS = ("artifacts", "data")
"""The folders between a project and its manifests' folders."""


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
