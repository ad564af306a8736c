"""Run `dvc repro` for one stage: ``python -m crossfade.pipeline.engines.repro STAGE``.

Only that stage's entry in dvc.lock is rewritten, and the file is replaced atomically. DVC itself rewrites the whole
file in place after every stage, which takes half a minute with 5,000 stages and leaves it incomplete after a kill.
"""

import re
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import yaml
from dvc import dvcfile, rwlock
from dvc.cli import main
from dvc.utils.serialize import dumps_yaml, load_yaml

from crossfade.core.files import atomic_path

COMMAND = ("--wait-for-lock", "repro", "--single-item")
"""DVC's command-line arguments, to which the stage's name is appended."""

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # libyaml is several times faster, but optional
_ALIAS = re.compile(r" \*id\d+$", re.MULTILINE)


def adapt_dvc() -> None:
    """Replace DVC's functions that write dvc.lock and release file locks, since DVC has no setting for either.

    This is tested with DVC 3.67.1. A version that lacks one of these functions keeps its own behavior.
    """
    dvcfile.modify_yaml = modify_lock
    for name in ("_release_read", "_release_write"):
        if hasattr(rwlock, name):
            setattr(rwlock, name, partial(release_known, getattr(rwlock, name)))


@contextmanager
def modify_lock(path: str | Path, fs: object = None) -> Iterator[dict[str, Any]]:
    """Yield the content of dvc.lock, then write the entries that the caller replaced or added, in DVC's format."""
    lock = Path(path)
    content: dict[str, Any] = load_yaml(lock) if lock.is_file() else {"schema": "2.0"}
    known = content.get("stages") or {}
    content["stages"] = dict(known)
    yield content
    if not content["stages"]:  # DVC refuses a file without stages
        return
    parts = _split_entries(lock.read_text(encoding="utf-8")) if known else None
    if parts is None:
        replace_text(lock, dumps_yaml(_unshared(content)))
        return
    before, entries, after = parts
    for name, entry in content["stages"].items():
        if entry is not known.get(name):
            entries[name] = dumps_yaml({"stages": {name: _unshared(entry)}}).removeprefix("stages:\n")
    replace_text(lock, "".join([before, *entries.values(), after]))


def _unshared(value: Any) -> Any:
    """Copy what params.yaml has named by aliases, which would get anchors of the same name in several entries."""
    if isinstance(value, dict):
        return {key: _unshared(each) for key, each in value.items()}
    return [*map(_unshared, value)] if isinstance(value, list) else value


def _split_entries(text: str) -> tuple[str, dict[str, str], str] | None:
    """Split dvc.lock into the text before the stages, the text of each stage by name, and the text after them.

    Returns None if another program has formatted the stages differently from DVC, or if they have YAML aliases, so
    that entries cannot be mixed.
    """
    text = text.removesuffix("\n") + "\n"
    lines = text.splitlines(keepends=True)
    root: Any = yaml.compose(text, _LOADER)
    (stages,) = (value for key, value in root.value if key.value == "stages")
    if stages.flow_style or stages.start_mark.column != 2 or _ALIAS.search(text):
        return None
    starts = [*(key.start_mark.line for key, _ in stages.value), stages.end_mark.line]
    entries = {key.value: "".join(lines[starts[k] : starts[k + 1]]) for k, (key, _) in enumerate(stages.value)}
    return "".join(lines[: starts[0]]), entries, "".join(lines[starts[-1] :])


def replace_text(file: Path, text: str) -> None:
    """Replace a file's content atomically, so that a kill leaves either the old or the new text."""
    with atomic_path(file) as temporary:
        temporary.write_text(text, encoding="utf-8")


def release_known(release: Callable[..., None], users: object, process: object, paths: Iterable[str]) -> None:
    """Release a process's file locks in DVC, ignoring locks that are already gone.

    DVC on another machine drops the locks because it finds no process with that id. Releasing them again would fail the
    stage after its work is done.
    """
    for path in paths:
        with suppress(AssertionError):
            release(users, process, [path])


if __name__ == "__main__":
    adapt_dvc()
    command = [*COMMAND, *sys.argv[1:]]
    sys.argv = ["dvc", *command]  # the name of this process in DVC's rwlock file
    sys.exit(main(command))
