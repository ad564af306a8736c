"""Put the files of an export in the place of an earlier one, so that a failure leaves the earlier one intact."""

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from crossfade.errors import UserError
from crossfade.io.files import atomic_folder, sync, temporary_folder, writing
from crossfade.io.lease import lease
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, WEIGHTS, check_model_folder


@contextmanager
def replaced_files(files: Sequence[Path]) -> Iterator[Path]:
    """Yield a folder whose files replace `files` of the same names on success; one that is not written is removed.

    `files` are in one folder, and are renamed in order once all are on the disk. If that fails, it is undone. Only a
    kill between two renames leaves a mix, so the first file has to hold the checksums of the others. The last one must
    be written, and should be the largest, because the earlier versions of the others are copied.
    """
    main = files[-1]
    with temporary_folder(main) as staged, _named_as(staged, main.parent):
        yield staged
        for written in staged.iterdir():
            sync(written)
        with _locked(files[0]):
            _move_in(staged, files)


@contextmanager
def replaced_model(out: Path) -> Iterator[Path]:
    """Yield a folder whose model replaces that in `out` on success; whatever else `out` holds stays.

    Raises:
        UserError: `out` exists and is not a model folder.
    """
    held = {entry.name for entry in out.iterdir()} if out.is_dir() else set()
    if not out.is_dir() or any(not name.startswith(".") for name in held):  # a kill may have left hidden files
        check_model_folder(out)
    names, real = (DESCRIPTION, CARD, WEIGHTS), out.resolve()
    if out.is_dir() and (held.difference(names) or not _can_be_renamed(real)):
        with replaced_files([out / name for name in names]) as staged:
            yield staged
        return
    with writing(out), _locked(real), atomic_folder(real) as staged, _named_as(staged, out):
        yield staged
        if out.is_dir():
            shutil.copymode(out, staged)


def _can_be_renamed(folder: Path) -> bool:
    return not folder.is_mount() and not folder.samefile(Path.cwd()) and os.access(folder.parent, os.W_OK)


def _move_in(staged: Path, files: Sequence[Path]) -> None:
    """Move the files out of the folder `staged`, and restore the earlier ones unless the last has been moved."""
    earlier = staged / "earlier"
    earlier.mkdir()
    for file in filter(Path.exists, files[:-1]):
        sync(Path(shutil.copy(file, earlier)))
    try:
        for file in files:
            _replace(file, staged)
    finally:
        for file in files[:-1] if (staged / files[-1].name).exists() else ():
            _replace(file, earlier)
    sync(staged.parent)


def _replace(file: Path, folder: Path) -> None:
    """Replace a file by that of the same name in `folder`, or remove it if there is none."""
    if (folder / file.name).exists():
        (folder / file.name).replace(file)
    else:
        file.unlink(missing_ok=True)


@contextmanager
def _locked(path: Path) -> Iterator[None]:
    """Keep other exports from replacing `path` inside the block."""
    folder = path.with_name(f".{path.name[:50]}.lock")  # shortened, because the name may be as long as names can be
    try:
        with lease(folder):
            yield
    finally:
        with suppress(OSError):  # another export waits in it, and removes it later
            folder.rmdir()


@contextmanager
def _named_as(staged: Path, place: Path) -> Iterator[None]:
    """Let the messages of errors name the user's folder `place` instead of the temporary one."""
    try:
        yield
    except UserError as error:
        error.args = (str(error).replace(str(staged), str(place)),)
        raise
