"""Helpers for data sets that are read from a published folder layout; each missing file gives one clear error."""

import logging
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from pathlib import Path, PurePosixPath

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.core.text import read_text
from crossfade.media.pictures.names import is_label_ending

SYSTEM_NAMES = {
    "@eaDir", "@tmp", "@Recycle", "#recycle", "#snapshot", "$RECYCLE.BIN", "System Volume Information", "__MACOSX",
    "lost+found", "Thumbs.db", "desktop.ini",
}  # fmt: skip
"""Files and folders that operating systems and network storage create beside the user's files."""


TITLES = {
    "image", "images", "label", "labels", "mask", "masks", "video", "videos", "frame", "frames", "name", "names",
    "file", "files", "filename", "path", "paths", "id", "ids", "split",
}  # fmt: skip
"""Common column headers, which mark the first line of a list file as a header."""

_log = logging.getLogger(__name__)

ROOT_KEY = "this data set's `root`"


def is_hidden(name: str) -> bool:
    """Return whether a file name starts with a dot, as "._a.png" (macOS) does, or is one of `SYSTEM_NAMES`."""
    return name.startswith(".") or name in SYSTEM_NAMES


def listed_paths(line: str) -> list[str]:
    """Return the paths in a line of a list file, with slashes between their components.

    They are separated by white space, or by commas or semicolons as in a spreadsheet. Paths that end in .png or .jpg
    may contain spaces; if a line has such paths, its other words are dropped.
    """
    path = r"""[^\s,;"'].*?\.(?:png|jpg)(?=[\s,;"']|$)|[^\s,;"']+"""
    found: list[str] = re.findall(path, line.replace("\\", "/"), re.IGNORECASE)
    return [path for path in found if path.lower().endswith((".png", ".jpg"))] or found


def listed_lines(text: str) -> list[tuple[int, str]]:
    """Return (number, text) of the lines of a list file, without empty lines, comments and the header."""
    lines = [(number, line.strip()) for number, line in enumerate(text.splitlines(), 1)]
    lines = [(number, line) for number, line in lines if listed_paths(line) and not line.startswith(("#", "sep="))]
    titled = lines and all(word.lower() in TITLES for word in listed_paths(lines[0][1]))
    return lines[1:] if titled else lines


def real_path(path: Path) -> Path:
    """Return the absolute path with links resolved; a link that leads to itself is kept."""
    return Path(os.path.realpath(path))  # Path.resolve raises an error for such links before Python 3.13


def named_path(path: Path) -> Path:
    """Return `real_path`, but keep the name of a link to a file, whose target in DVC's cache has no suffix."""
    return real_path(path.parent) / path.name if path.is_file() else real_path(path)


def existing_folder(root: Path, key: str = ROOT_KEY) -> Path:
    """Return the absolute path of a folder that the user has named under `key`; UserError if there is none."""
    found = real_path(expanded(root))
    if not found.is_dir():
        key += " in paths.yaml" * (key == ROOT_KEY)
        raise UserError(f"there is no folder {found}: set {key} to the folder that contains the files")
    return found


def list_files(folder: Path, ending: str, hint: str) -> list[str]:
    """List the sorted names of a folder's files that end in `ending`, without hidden ones.

    Raises a UserError if there are none; its message ends in `hint`, which tells the user what to do.
    """
    if not folder.is_dir():
        raise UserError(f"there is no folder {folder}: {hint}")
    with os.scandir(folder) as entries:
        found = sorted(entry.name for entry in entries if entry.name.endswith(ending) and not is_hidden(entry.name))
    if not found:
        raise UserError(f"{folder} contains no file …{ending}: {hint}")
    return found


def files_with_suffix(folder: Path, suffixes: Collection[str]) -> list[Path]:
    """List the files of a folder whose suffix in lower case is one of `suffixes`, sorted and without hidden ones."""
    return sorted(path for path in folder.iterdir() if path.suffix.lower() in suffixes and not is_hidden(path.name))


def files_below(root: Path) -> Iterator[str]:
    """Yield the relative paths of the files below a folder, without hidden ones, and each linked folder's once."""
    seen: set[Path] = set()
    for folder, inner, files in os.walk(root, followlinks=True):
        place = real_path(Path(folder))
        inner[:] = [] if place in seen else sorted(name for name in inner if not is_hidden(name))
        if place not in seen:
            seen.add(place)
            prefix = "".join(f"{part}/" for part in Path(folder).relative_to(root).parts)
            yield from (prefix + name for name in files if not is_hidden(name))


def list_folders(folder: Path, hint: str) -> list[str]:
    """List the sorted names of a folder's subfolders, without hidden ones; errors as in `list_files`."""
    if not folder.is_dir():
        raise UserError(f"there is no folder {folder}: {hint}")
    found = sorted(entry.name for entry in folder.iterdir() if entry.is_dir() and not is_hidden(entry.name))
    if not found:
        raise UserError(f"{folder} is empty: {hint}")
    return found


def read_lines(path: Path, hint: str, key: Callable[[str], str] = str) -> list[tuple[int, str]]:
    """Read (number, text) of each line of a list file, see `listed_lines`; numbers count from 1, as in an editor.

    Raises a UserError if two lines have the same `key`, or if the file is missing or empty; in the latter cases, the
    message ends in `hint`.
    """
    if not path.is_file():
        raise UserError(f"there is no list {path}: {hint}")
    lines = listed_lines(read_text(path))
    if not lines:
        raise UserError(f"the list {path} is empty: {hint}")
    first: dict[str, int] = {}
    for number, line in lines:
        before = first.setdefault(key(line), number)
        if before != number:
            raise UserError(f"{path} lists {key(line)} twice, in lines {before} and {number}: remove one of them")
    return lines


def match_labels(images: Iterable[str], labels: Iterable[str]) -> dict[str, str]:
    """Return {image: its label image}, matched by the file names without folders and suffixes.

    A label's name may have an ending that says "label", as in "a_L.png" and "a_train_id.png". A file with any other
    ending, such as "a_drivable_id.png", shows something else and matches no image. Raises a UserError if an image has
    several labels, none of which has exactly its name.
    """
    known = {PurePosixPath(image).stem: image for image in images}
    found: dict[str, list[str]] = {}
    for label in sorted(labels):
        stem = PurePosixPath(label).stem
        ends = [len(stem), *(match.start() for match in re.finditer(r"[_\-.]", stem))]
        end = max((end for end in ends if stem[:end] in known), default=None)
        if end is not None and is_label_ending(stem[end:]):
            found.setdefault(known[stem[:end]], []).append(label)
    matched = {}
    for image, own in found.items():
        exact = [label for label in own if PurePosixPath(label).stem == PurePosixPath(image).stem]
        if len(own) > 1 and not exact:
            raise UserError(f"{image} has several labels, {own[0]} and {own[1]}: keep only the one with class ids")
        matched[image] = (exact or own)[0]
    return matched


def labels_of(images: Sequence[str], folder: Path, labels: Sequence[str], hint: str | None) -> dict[str, str]:
    """Return {image: its label image in `folder`} by `match_labels`, and warn of the files that stay unmatched.

    Raises a UserError if no image has a label or, when a `hint` on what to do is given, if any image lacks one.
    """
    matched = match_labels(images, labels)
    if not matched:
        problem = "the only image has no label" if len(images) == 1 else f"none of {len(images)} images has a label"
        raise UserError(
            f"{problem} of its name in {folder}: the first image is {images[0]}, and the first label {labels[0]}; "
            "a label's name may only add an ending such as _L, _mask or _train_id"
        )
    bare, unused = [image for image in images if image not in matched], sorted({*labels} - {*matched.values()})
    if hint is not None:
        check_complete([folder / f"{PurePosixPath(image).stem}.png" for image in bare], len(images), hint)
    for alone, noun, other in ((bare, "image", "a label"), (unused, "label", "an image")):
        if alone:
            what = f"{noun}{'s' * (len(alone) != 1)} without {other}"
            _log.warning("left out %d %s in %s, first %s", len(alone), what, folder, alone[0])
    return matched


def check_complete(missing: Sequence[Path], expected: int, hint: str) -> None:
    """Raise a UserError if any of the `expected` files are `missing`; `hint` says what the user should do."""
    if missing:
        raise UserError(f"{len(missing)} of {expected} files are missing, first {missing[0]}: {hint}")
