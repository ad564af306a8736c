"""Tell whether a project's copies of dvc.yaml, stages/, tasks/ and flows/ are of an earlier release."""

import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import ModuleType

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256, write_json

RECORD = Path(".crossfade.json")
"""The file in a project that holds the hashes of its files as crossfade wrote them, and their `LAYOUT`."""
LAYOUT = 2
"""Raise it when the files of existing projects cannot work any more. Records up to release 0.8.0 have none."""
RELEASED = Path(__file__).with_name("released_project.json")
"""The hashes of the files of release 0.1.0, whose projects have no `RECORD`."""


def write_record(folder: Path, hashes: Mapping[str, str]) -> None:
    """Record the hashes of the files that this release gives to a project."""
    write_json(folder / RECORD, {"layout": LAYOUT, **hashes})


def recorded_files(folder: Path) -> dict[str, str]:
    """Return the hashes of a project's files as crossfade wrote them."""
    record = read_json(folder / RECORD if (folder / RECORD).is_file() else RELEASED)
    return {name: digest for name, digest in record.items() if name != "layout"}


def has_outdated_files(folder: Path) -> bool:
    """Tell whether a folder is a project whose files cannot work with this release."""
    if (folder / RECORD).is_file():
        return bool(read_json(folder / RECORD).get("layout", 1) < LAYOUT)
    first = "stages/__init__.py"  # the source checkout has no record either
    return (folder / first).is_file() and sha256(folder / first) == read_json(RELEASED)[first]


def check_project(folder: Path) -> None:
    """Raise a UserError if a folder `has_outdated_files`."""
    if has_outdated_files(folder):
        raise UserError(f"the project in {folder.resolve()} is of an earlier release: run `crossfade update` there")


def stop_outdated(packages: Iterable[ModuleType]) -> None:
    """End the process as a command would if one of these packages belongs to an outdated project."""
    try:
        for package in packages:
            for folder in getattr(package, "__path__", ()):
                check_project(Path(folder).parent)
    except UserError as error:
        print(f"error: {error}", file=sys.stderr)
        sys.exit(2)
