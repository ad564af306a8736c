"""Infers from file paths which frame an image file shows, whether it is a photo or a label, and which files pair up.

Pictures of the same frame are, for example, "train/images/a.jpg" and "train/masks/a.png", "a.jpg" and "a_mask.png",
"a.jpg" and "a.png", and "leftImg8bit/val/a_leftImg8bit.png" and "gtFine/val/a_gtFine_labelIds.png".
"""

import re
import unicodedata
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatch
from functools import cache
from pathlib import Path, PurePosixPath

from crossfade.core.errors import UserError
from crossfade.media.folders import files_below
from crossfade.media.pictures.names import LABEL, OTHER, WORD, with_short_passes

_SPLIT = re.compile(rf"(train|val|test)(?:ing|id|idation)?(?:20\d\d)?(?:[_\-. ]*({WORD}))?", re.IGNORECASE)
"""The name of a folder that holds a split, or the images or labels of one."""
_ONLY_WORDS = re.compile(rf"({WORD}[_\-. ]+)*{WORD}", re.IGNORECASE)
_IS_OTHER = re.compile(OTHER).fullmatch
_IS_LABEL = re.compile(f"{LABEL}|l").fullmatch
_NAME = re.compile(rf"((?:{WORD}[_\-. ]+)*)(.*?)((?:[_\-. ]+(?:{WORD}|l))*)", re.IGNORECASE)
"""Splits a file name into prefix, frame name and suffix; prefix and suffix are words such as "image" or "mask"."""
_JOINED = re.compile(r"([a-z]+)(\d+)", re.IGNORECASE)
"""A word and a number without a separator, as Blender writes them: "Image0001"."""
_FOLDER_ADVICE = "put it into a folder with the name of its image's folder"


@dataclass(frozen=True)
class Picture:
    """An image file, and what can be inferred from its path relative to the data set's folder.

    Attributes:
        split: the split that a folder above it names, if one does.
        folder: the other folders above it, without words such as "images".
        name: the name of the frame that it shows.
        kind: "image", "label" or "other", such as depth.
        colored: whether its path contains a word such as "color", as color-coded labels do.
        origin: for an annotation in an export, which has no file of its own, how messages name it.
        frame: the name of its video and its index in it, if the export states them.
        words: those in its path, such as "mask", which tell it from other pictures of its frame.
    """

    path: str
    split: str | None
    folder: str
    name: str
    kind: str
    colored: bool
    origin: str | None = None
    frame: tuple[str, int] | None = None
    words: str = field(default="", compare=False, repr=False)

    @property
    def bare_name(self) -> str:
        """The name without a word that is joined to its number, such as "0001" of "Mask0001"."""
        return self.name.removeprefix(_joined_word(self.name))


def describe(path: str) -> Picture:
    """Infer the split, the frame name and the kind of an image file from its path."""
    composed = unicodedata.normalize("NFC", path)  # macOS stores é as two characters
    above, _, file = with_short_passes(composed).rpartition("/")
    split, folder, words = _parse_folders(above)
    before, name, behind = _split_name(PurePosixPath(file).stem)
    known = [word.lower() for word in re.split(r"[_\-. ]+", f"{words} {before} {behind} {_joined_word(name)}")]
    kind = "other" if any(map(_IS_OTHER, known)) else "label" if any(map(_IS_LABEL, known)) else "image"
    return Picture(
        path, split, folder, name, kind, any(word.startswith("colo") for word in known), words=" ".join(known)
    )


def is_named_by_chance(path: str) -> bool:
    """Return whether a file counts as a non-photo only because of a word in a folder name, as in "traffic_flow"."""
    *folders, file = with_short_passes(path).split("/")
    return describe("/".join([*filter(_ONLY_WORDS.fullmatch, folders), file])).kind == "image"


@cache
def _parse_folders(above: str) -> tuple[str | None, str, str]:
    """Split a folder path into the split's name, the remaining folders, and words such as "images" or "masks"."""
    split, folders, words = None, [], ""
    for part in PurePosixPath(above).parts:
        if found := _SPLIT.fullmatch(part):
            split, words = found[1].lower(), f"{words} {found[2] or ''}"
        elif _ONLY_WORDS.fullmatch(part):
            words += f" {part}"
        else:
            before, rest, behind = _split_name(part)
            words += f" {before} {behind}"
            folders.append(rest)
    return split, "/".join(folders), words


def list_pictures(root: Path, suffixes: Iterable[str]) -> list[str]:
    """List the relative paths of the files below a folder that end in one of `suffixes`, without hidden ones."""
    endings = tuple(suffixes)
    found = (path for path in files_below(root) if path.lower().endswith(endings))
    return sorted(found, key=lambda path: path.rpartition("/"))


def sort_out(paths: Sequence[str], chosen: str | None) -> tuple[list[Picture], list[Picture]]:
    """Separate images from labels by their paths, which are relative to the data set's folder.

    `chosen` is the folder of the images, or a glob pattern for them; without it, file and folder names decide.
    """
    pictures = [describe(path) for path in paths]
    if chosen is not None:
        images = [p for p in pictures if p.path.startswith(f"{chosen.rstrip('/')}/") or fnmatch(p.path, chosen)]
        taken = {*images}
        return images, [p for p in pictures if p.kind == "label" and p not in taken]
    images = [p for p in pictures if p.kind == "image"]
    # Labels are PNGs, so a path such as "segment-7/a.jpg" only sounds like one.
    if not images and not any(p.path.lower().endswith(".png") for p in pictures):
        return [p for p in pictures if p.kind == "label"], []
    same: dict[tuple[str | None, str, str], list[Picture]] = defaultdict(list)
    for picture in images:
        same[picture.split, picture.folder, picture.name].append(picture)
    twins = [p for group in same.values() if len(group) == 2 for p in group if p.path.lower().endswith(".png")]
    if len(twins) * 2 != len(images):  # "a.png" is the label of "a.jpg" if all images have one
        twins = []
    taken = {*twins}
    return [p for p in images if p not in taken], [*(p for p in pictures if p.kind == "label"), *twins]


def match(images: Sequence[Picture], labels: Sequence[Picture]) -> dict[str, str]:
    """Pair images with their labels, and return {path of an image: path of its label}.

    They are matched by split, folder and name, or by as many of these three as both paths contain.

    If a folder has several labels for one image, the one with ids is preferred to the color-coded one.

    Raises:
        UserError: no image has a label, one has several in different folders, or a label fits several images.
    """
    folders = [{part for p in side for part in p.folder.split("/")} for side in (images, labels)]
    # Only folder names on both sides count: not "left" and "truth" in "drive/left/0.png" and "drive/truth/0.png".
    shared = folders[0] & folders[1] - {""}
    keys: tuple[Callable[[Picture], object], ...] = (
        lambda p: (p.split, p.folder, p.name),
        lambda p: (p.folder, p.name),
        lambda p: (p.split, *(part for part in p.folder.split("/") if part in shared), p.name),
        lambda p: (p.folder.rpartition("/")[2], p.name),
        lambda p: p.name,
    )
    for key in keys:
        known = {key(p): p for p in sorted(labels, key=lambda p: (p.colored, p.path), reverse=True)}
        owners: dict[object, Picture] = {}
        for image in (p for p in images if key(p) in known):
            if (other := owners.setdefault(key(image), image)) is not image:
                label = known[key(image)]
                raise UserError(
                    f"{label.origin or f'the label {label.path}'} fits several images, {other.path} and {image.path}: "
                    + ("give only the images that were annotated" if label.origin else _FOLDER_ADVICE)
                )
        for label in labels:
            if key(label) in owners and keys[0](label) != keys[0](same := known[key(label)]):
                raise UserError(
                    f"{same.origin or same.path} and {label.origin or label.path} may both be the label of an image: "
                    "give the folder of the right one as `labels` of the data set, or with --labels, "
                    "--source-labels or --target-labels"
                )
        if owners:
            return {image.path: known[each].path for each, image in owners.items()}
    if any(p.name != p.bare_name for p in (*images, *labels)):  # only now, as "img1" and "photo1" may be two frames
        return match(*([replace(p, name=p.bare_name) for p in side] for side in (images, labels)))
    problem = "the only image has no label" if len(images) == 1 else f"none of {len(images)} images has a label"
    raise UserError(
        f"{problem} of its name: the first image is {images[0].path}, and the first label "
        f"{labels[0].origin or labels[0].path}; give both the same names"
    )


def _joined_word(name: str) -> str:
    found = _JOINED.fullmatch(name)
    return found[1] if found and _ONLY_WORDS.fullmatch(found[1]) else ""


def _split_name(text: str) -> tuple[str, str, str]:
    found = _NAME.fullmatch(text)
    return (found[1], found[2], found[3]) if found else ("", text, "")
