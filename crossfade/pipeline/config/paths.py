"""Read and write paths.yaml, the untracked file that says where the data sets of params.yaml are on this machine.

Only the download stage depends on it, separately for each data set. DVC needs an entry for every data set; the entry is
empty if the data set is rendered or is in its default folder `data/<name>`.
"""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError, unknown_key
from crossfade.core.files import atomic_path
from crossfade.core.yaml_files import dump, parse, read_text
from crossfade.pipeline.config.copies import originals

FILE = Path("paths.yaml")
FOLDER_KEYS = ("root", "archives", "fetch", "more_roots")
FOOTAGE_KEYS = ("videos", "found", "labels_root")
KEYS = (*FOLDER_KEYS, *FOOTAGE_KEYS)
"""Keys of a data set that say where its files are. They belong in paths.yaml and nowhere else."""

NO_SOURCE = "none"
"""The value of a pair's `source` in source-free adaptation, where there is only a model to start from."""

_HEADER = """\
# Where the data sets of params.yaml are on this machine; git ignores this file. Edit it, or type
#   crossfade use data_set=PATH
# An empty entry means the folder data/<data set>. Comments are not kept when a command changes the file.
"""

Paths = dict[str, dict[str, Any]]
"""The content of paths.yaml: data set name → values of the keys in `KEYS`."""


def read_paths(path: Path = FILE) -> Paths:
    """Read paths.yaml, falling back to the original project's in a copy; a missing file has no entries.

    Raises:
        UserError: the file does not map data sets to mappings from known keys to paths.
    """
    places = (path, *(original / path.name for original in originals(path.parent)))
    path = next((place for place in places if place.exists()), path)
    if not path.exists():
        return {}
    raw = parse(read_text(path), path.name) or {}
    if not isinstance(raw, dict):
        raise UserError(f"{path.name} should hold entries such as `camvid: {{root: PATH}}`, not {raw!r:.80}")
    entries = {str(name): {} if entry is None else entry for name, entry in raw.items()}
    for name, entry in entries.items():
        if not isinstance(entry, dict):
            raise UserError(f"{path.name}: {name} should be a mapping such as {{root: PATH}}, not {entry!r:.80}")
        for key, value in entry.items():
            if key not in KEYS:
                raise UserError(f"{path.name}: {unknown_key(f'{name}.{key}', KEYS)}")
            paths = value if isinstance(value, list) else [value]
            if key != "fetch" and not all(isinstance(each, str) for each in paths):
                raise UserError(f"{path.name}: {name}.{key} should be a path, or a list of paths, not {value!r:.80}")
    return {name: dict(entry) for name, entry in entries.items()}


def write_paths(paths: Mapping[str, Mapping[str, Any]], path: Path = FILE) -> None:
    """Replace paths.yaml, unless it has these entries already."""
    entries = {name: dict(entry) for name, entry in paths.items()}
    if path.exists() and read_paths(path) == entries:
        return
    lines = dump(entries, sort_keys=False, allow_unicode=True, width=1 << 20) if entries else ""
    with atomic_path(path) as temporary:
        temporary.write_text(_HEADER + lines, encoding="utf-8")


def add_missing(data_sets: Iterable[str], path: Path = FILE) -> None:
    """Give every data set without an entry in paths.yaml an empty one."""
    paths = read_paths(path)
    write_paths(paths | {name: {} for name in data_sets if name not in paths}, path)


def location_keys(fields: Iterable[str]) -> list[str]:
    """Return the keys of paths.yaml that apply to a data set whose configuration has these `fields`.

    The first key has a default location. A rendered data set has no such keys. If there is a `root`, then `videos` is a
    subfolder of it and belongs in params.yaml.
    """
    fields = set(fields)
    return [key for key in (FOLDER_KEYS if "root" in fields else FOOTAGE_KEYS) if key in fields]


def with_path(name: str, section: Mapping[str, Any], fields: Iterable[str], paths: Paths) -> dict[str, Any]:
    """Merge a data set's entry of paths.yaml into its section of params.yaml; `fields` are the keys of its kind.

    Raises:
        UserError: the entry has a key that this kind of data set does not have, or the section has a location.
    """
    known = location_keys(fields)
    entry = paths.get(name) or {}
    for key in entry:
        if key not in known:
            allowed = f"it has {', '.join(known)}" if known else "it is generated and needs no paths"
            kind = section.get("kind")
            raise UserError(f"paths.yaml: {name}.{key}: a data set of kind '{kind}' has no {key}; {allowed}")
    for key in section.keys() & {*known}:
        raise UserError(
            f"params.yaml: data_sets.{name}.{key} belongs in paths.yaml: run `crossfade update`, which moves it there"
        )
    default: dict[str, Any] = {known[0]: f"data/{name}"} if known else {}
    return {**section, **default, **entry}
