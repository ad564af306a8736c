"""Validate a project's configuration, and skip that if no relevant file has changed since the last time.

Every run begins with this check, which takes seconds, mostly for importing torch.
"""

import hashlib
from collections.abc import Iterable, Iterator
from contextlib import suppress
from glob import has_magic
from importlib.metadata import entry_points
from pathlib import Path
from typing import TYPE_CHECKING, Any

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, expanded
from crossfade.core.migrations.projects import check_project
from crossfade.core.yaml_files import FILE
from crossfade.data.files import file_states
from crossfade.pipeline.config.copies import originals
from crossfade.pipeline.config.extensions import GROUP
from crossfade.pipeline.config.paths import FILE as PATHS
from crossfade.pipeline.config.paths import NO_SOURCE
from crossfade.pipeline.workspace import Workspace
from crossfade.training.tracking.database import tracking_uri
from crossfade.training.tracking.relocation import follow_project

if TYPE_CHECKING:
    from crossfade.pipeline.config.schema import Params

LIBRARY = Path(__file__).parents[1]


def check(workspace: Workspace) -> None:
    """Validate params.yaml, build its recipes and call `update_versions`, unless the last check still holds.

    Raises:
        UserError: for the first mistake in params.yaml or paths.yaml.
    """
    check_project(workspace.root)
    follow_project(tracking_uri())  # here, because a run in which nothing is trained may still register a model
    note = workspace.artifacts / ".checked"
    known = note.read_text(encoding="utf-8", errors="replace") if note.is_file() else ""
    if known and known == _state(workspace, known.split("\n")[1:]):
        return
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.dry_run import check_recipes
    from crossfade.pipeline.versions import update_versions

    params = read_params(workspace.root / FILE)
    check_recipes(params, params.pairs)
    update_versions(workspace)
    names = sorted({*_referenced_paths(params)} - {""})
    state = _state(workspace, names)
    # A file that changed before `state` was taken is noticed here; a later change invalidates `state`.
    update_versions(workspace)
    if params == read_params(workspace.root / FILE) and _is_cacheable(workspace, params, names):
        with suppress(UserError), atomic_path(note) as temporary:  # a project that can only be read is checked, too
            temporary.write_text(state, encoding="utf-8")


def _state(workspace: Workspace, names: Iterable[str]) -> str:
    """Return a hash of the names, sizes and modification times of all files that the configuration check uses.

    `names` are the paths that params.yaml refers to. They are included in the hash, and listed after it, one per line.
    """
    written = (workspace.versions, workspace.data(NO_SOURCE), workspace.optical_flow(NO_SOURCE))
    read = (workspace.root / FILE, workspace.root / PATHS, LIBRARY, *map(expanded, names))
    files = [file[:3] for file in file_states([*written, *read]) if "__pycache__" not in file[0]]
    return "\n".join([hashlib.sha256(repr(files).encode()).hexdigest(), *names])


def _referenced_paths(params: "Params") -> Iterator[str]:
    """Yield every path that params.yaml might refer to: all of its strings, and the data sets' input files."""
    from crossfade.datasets import data_set_spec

    yield from _strings(params.model_dump(mode="json"))
    for config in params.data_sets.values():
        yield from (str(path) for _, path in data_set_spec(vars(config)).inputs(config))


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _strings(each)


def _is_cacheable(workspace: Workspace, params: "Params", names: Iterable[str]) -> bool:
    """Return whether `names` covers all user files that the check reads, so that its result can be cached.

    It does not if the project has extensions, glob patterns, or files in an original project of which it is a copy.
    """
    paths = [expanded(name) for name in names]
    copied = any(path.is_relative_to(original) for original in originals(workspace.root) for path in paths)
    patterns = any(has_magic(str(path)) and not path.exists() for path in paths)
    return not (copied or patterns or params.extensions or entry_points(group=GROUP))
