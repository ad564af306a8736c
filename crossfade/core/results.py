"""A result of several files in a folder: lock it, replace it whole or not at all, and check its files.

The folder itself cannot be swapped, because it holds other things too, and may be the current folder or a mount point.
So a new result is written into a hidden journal in it. Then the old entries move into the journal, and the new ones out
of it. Until the last one has moved, an error undoes all moves, and after a kill the next holder of the lock does.
"""

import errno
import os
import secrets
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256, sync, temporary_folder, write_json, writing
from crossfade.core.lease import lease
from crossfade.core.outputs import NotReplacedError

JOURNAL = ".replacing-"
"""How the name of a journal begins."""
NEW, OLD, MOVES = "new", "old", "moves.json"
"""A journal's folders, and its list of the entries that move; a journal without that list has changed nothing."""
REPORT = "report.json"
"""The file that marks a finished result of `adapt`."""
VERDICT = "verdict.json"
"""The file of a pair's report with the `best` recipe, its `seed`, the `sentences`, and any `gain` and `margin`."""


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Keep other processes and threads from working on the result in a folder, and undo an interrupted replacement.

    A missing folder is created, and removed again if it stays empty. One that may only be read is not locked.

    Raises:
        UserError: another process keeps working in the folder (see `lease`), or the disk is full.
    """
    is_new = not folder.exists()
    try:
        with ExitStack() as stack:
            if is_new or os.access(folder, os.W_OK):
                with writing(folder):
                    stack.enter_context(lease(folder, "result"))
                    for journal in sorted(folder.glob(f"{JOURNAL}*")):
                        _close(journal)
            yield
    finally:
        if is_new:
            with suppress(OSError):  # it is not empty
                folder.rmdir()


def recover(folder: Path) -> None:
    """Make a folder's result whole before it is read without the lock: wait for a replacement, or undo a killed one."""
    if any(folder.glob(f"{JOURNAL}*/{MOVES}")):
        with locked(folder):
            pass


@contextmanager
def replacing(folder: Path, names: Sequence[str] = ()) -> Iterator[Path]:
    """Yield an empty folder whose entries replace those of the same names in a `locked` folder, all of them or none.

    `names` are relative paths that belong to the result, and go even if the new one lacks them. They go in this order
    and come in the reverse, so the file by which a reader recognizes a result belongs first.
    """
    journal = folder / f"{JOURNAL}{secrets.token_hex(4)}"
    new = journal / NEW
    with writing(folder, journal, new):
        try:
            new.mkdir(parents=True)
            yield new
            parents = {Path(name).parts[0] for name in names}
            going = [*names, *sorted(entry.name for entry in new.iterdir() if entry.name not in parents)]
            coming = _present(new, going[::-1])
            for written in (*new.rglob("*"), new, folder):
                sync(written)
            write_json(journal / MOVES, {"going": going, "coming": coming})
            _move(_present(folder, going), folder, journal / OLD)
            _move(coming, new, folder)
        except NotReplacedError as error:  # it names a rescued file, which goes with the journal
            cause: BaseException = error
            while isinstance(cause, NotReplacedError) and cause.__cause__ is not None:
                cause = cause.__cause__
            raise cause from None
        except UserError as error:  # name the files as the user knows them
            raise UserError(str(error).replace(str(new), str(folder))) from error
        finally:
            _close(journal)


@contextmanager
def replacing_files(files: Sequence[Path]) -> Iterator[Path]:
    """Do as `replacing` for some files of one folder, which is locked only while they are exchanged."""
    folder = files[0].parent
    with temporary_folder(files[0]) as made:
        try:
            yield made
        except UserError as error:
            error.args = (str(error).replace(str(made), str(folder)),)
            raise
        with locked(folder), replacing(folder, [file.name for file in files]) as new:
            for file in made.iterdir():
                file.rename(new / file.name)


@contextmanager
def creating(folder: Path) -> Iterator[Path]:
    """Yield an empty folder that becomes `folder` in one step; raises UserError if that has been filled meanwhile."""
    with temporary_folder(folder) as new:
        yield new
        for written in (*new.rglob("*"), new):
            sync(written)
        try:
            new.replace(folder)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):  # XFS says the latter
                raise
            raise UserError(f"another process has written {folder} meanwhile: choose a new folder") from error
        sync(folder.parent)


def _close(journal: Path) -> None:
    """Undo the moves of a journal unless all were made, and remove it. An interrupted call can be repeated."""
    folder, new, old = journal.parent, journal / NEW, journal / OLD
    if (journal / MOVES).is_file():
        moves = read_json(journal / MOVES)
        if left := _present(new, moves["coming"]):
            _move(_present(folder, [name for name in moves["coming"] if name not in left]), folder, new)
            _move(_present(old, moves["going"][::-1]), old, folder)
        (journal / MOVES).unlink()
        sync(journal)
    shutil.rmtree(journal, ignore_errors=True)  # what stays is removed by the next holder of the lock


def _present(folder: Path, names: Sequence[str]) -> list[str]:
    return [name for name in names if os.path.lexists(folder / name)]


def _move(names: Sequence[str], source: Path, target: Path) -> None:
    for name in names:
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).replace(target / name)
    for parent in sorted({target / parent for name in names for parent in Path(name).parents}):
        sync(parent)


def checksums(folder: Path, without: Sequence[str] = ()) -> dict[str, str]:
    """Return {relative path: SHA-256} of the files below a folder, except hidden ones and the entries `without`."""
    files = (file.relative_to(folder) for file in sorted(folder.rglob("*")) if file.is_file())
    return {
        file.as_posix(): sha256(folder / file)
        for file in files
        if file.parts[0] not in without and not any(part.startswith(".") for part in file.parts)
    }


def first_damaged(folder: Path, known: Mapping[str, str]) -> Path | None:
    """Return the first file that is missing or has another content than when its `checksums` were taken."""
    files = ((folder / name, checksum) for name, checksum in known.items())
    return next((file for file, checksum in files if not file.is_file() or sha256(file) != checksum), None)
