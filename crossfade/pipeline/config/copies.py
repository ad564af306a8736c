"""Find untracked files from a copy of a project: a git worktree, a local clone, or a queued DVC experiment.

Such a copy has only the files that git tracks. The user's data and paths.yaml are looked up in the original project.
"""

import os
import re
from collections.abc import Iterator
from glob import iglob
from pathlib import Path
from typing import Any

PATH_KEYS_WITH_ROOT = ("root", "ahead", "archives", "more_roots")
"""The keys that hold paths relative to the project in a section with a `root`; its other paths are below `root`."""
PATH_KEYS_WITHOUT_ROOT = ("videos", "folder", "table", "encoder_weights", "weights", "start", "labels_root")
"""The keys that hold paths relative to the project in a section without a `root`."""


def originals(folder: Path) -> Iterator[Path]:
    """Yield the chain of projects from which a folder was copied, nearest first; most folders have none."""
    known = {folder.resolve()}
    original = _original(folder.resolve())
    while original is not None and original not in known:
        yield original
        known.add(original)
        original = _original(original)


def in_original(name: str, folder: Path) -> Path | None:
    """Look up the file, folder or glob `name` in the projects from which `folder` was copied.

    Its path there is returned only if `folder` itself lacks it.
    """
    files = name.rpartition("#")[0] or name  # a video may be followed by its track
    for place in (folder, *originals(folder)):
        # Unlike those of Path, these functions accept any text.
        if any(os.path.exists(place / each) or any(iglob(each, root_dir=place)) for each in {name, files}):  # noqa: PTH110, PTH207
            return None if place is folder else place / name
    return None


def with_originals(section: Any, folder: Path) -> Any:
    """Return a section of params.yaml with absolute paths for the files that only an original project has.

    An original project is one from which git or DVC copied `folder`.
    """
    if isinstance(section, list):
        return [with_originals(value, folder) for value in section]
    if not isinstance(section, dict):
        return section
    paths = PATH_KEYS_WITH_ROOT if "root" in section else PATH_KEYS_WITHOUT_ROOT
    return {key: _locate(v, folder) if key in paths else with_originals(v, folder) for key, v in section.items()}


def _locate(value: Any, folder: Path) -> Any:
    if isinstance(value, list):
        return [_locate(each, folder) for each in value]
    return value if not isinstance(value, str) else str(in_original(value, folder) or value)


def _original(folder: Path) -> Path | None:
    """Return the project from which git or DVC copied this folder, or None."""
    for place in folder.parents:
        if place.parts[-3:] == (".dvc", "tmp", "exps"):
            return place.parents[2]
    top = next((place for place in (folder, *folder.parents) if (place / ".git").exists()), None)
    if top is None:
        return None
    git = top / ".git"
    if git.is_file():  # "gitdir: …/.git/worktrees/<name>"
        kept = Path(git.read_text(encoding="utf-8").removeprefix("gitdir:").strip())
        source = kept.parents[2] if kept.parent.name == "worktrees" else None
    else:
        config = (git / "config").read_text(encoding="utf-8") if (git / "config").is_file() else ""
        origin = re.search(r'\[remote "origin"\][^\[]*?url = (/.*)', config)
        source = Path(origin[1]) if origin else None
    if source is None:
        return None
    found = (source / folder.relative_to(top)).resolve()
    return found if found.is_dir() and found != folder else None
