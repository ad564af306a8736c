"""Find files in a clone, and in its history."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZipFile

from crossfade.core.errors import UserError


def files_in(clone: Path, pattern: str) -> list[Path]:
    """List the files that match a pattern, alphabetically; UserError if there is none."""
    if not (files := sorted(clone.glob(pattern))):
        raise UserError(f"{clone} has no {pattern}: delete it and clone it again")
    return files


def numbered_files_in(clone: Path, pattern: str) -> list[Path]:
    """List the same with 9 before 10."""

    def parts(file: Path) -> list[str]:
        return [part.rjust(32, "0") if part.isdigit() else part for part in re.split(r"(\d+)", file.as_posix())]

    return sorted(files_in(clone, pattern), key=lambda file: "".join(parts(file)))


@contextmanager
def folder_at(clone: Path, commit: str, folder: str) -> Iterator[Path]:
    """Yield a temporary copy of a folder as it was at a commit; UserError if the clone lacks it."""
    with TemporaryDirectory() as temporary:
        archive = Path(temporary, "folder.zip")
        command = ["git", "-C", str(clone), "archive", "-0", f"--output={archive}", f"{commit}:{folder}"]
        if (ended := subprocess.run(command, capture_output=True, text=True, check=False)).returncode:
            raise UserError(
                f"git cannot read {folder} of the commit {commit} in {clone} ({ended.stderr.strip()}): delete it and "
                "clone it again, without --depth"
            )
        with ZipFile(archive) as opened:
            opened.extractall(copy := Path(temporary, "files"))
        yield copy
