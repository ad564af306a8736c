"""Finds the passes that a renderer has written beside the frames, such as normals and albedo.

A series is the files whose paths differ only in the frame's number. Two series with the same numbers may be passes of
the same frames, or two scenes or cameras. What tells them apart is the words in which their paths differ: "rgb" against
anything else, or anything against "albedo", means passes; "day" against "night" does not.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from crossfade.data.picture_content import Content, is_jpeg
from crossfade.data.picture_names import IMAGE, PASS
from crossfade.datasets.folder.pictures import Picture

_IS_PHOTO = re.compile(rf"{IMAGE}|colou?rs?").fullmatch
_IS_PASS = re.compile(PASS).fullmatch
_NUMBER = re.compile(r"\d+(?=\D*$)")


@dataclass
class _Series:
    """Pictures by their frame numbers, the words of their paths, and those of their names and innermost folders."""

    words: frozenset[str]
    near: frozenset[str]
    pictures: dict[int, Picture] = field(default_factory=dict)

    @property
    def first(self) -> Picture:
        return next(iter(self.pictures.values()))


@dataclass(frozen=True)
class Passes:
    """The pictures that show frames in another way.

    Attributes:
        others: those that cannot be labels.
        masks: {picture: its frame} for those that look like labels, if a frame has only one such.
    """

    others: set[Picture]
    masks: dict[Picture, Picture]


def find_passes(pictures: Sequence[Picture], content: Mapping[Picture, Content]) -> Passes:
    """Find the pictures that are passes of others, among those whose names do not say what they are."""
    labeled = {word for series in _series(p for p in pictures if p.kind == "label") for word in series.words}
    scenes: dict[object, list[_Series]] = defaultdict(list)
    for series in _series(p for p in pictures if p.kind == "image"):
        scenes[series.first.split, frozenset(word for word in series.words if word.isdecimal())].append(series)
    others: set[Picture] = set()
    masks: dict[Picture, list[Picture]] = defaultdict(list)
    for scene in scenes.values():
        named = [series for series in scene if any(map(_IS_PHOTO, series.words))]
        for series in scene:
            rivals = scene if any(map(_IS_PASS, series.words)) else named
            frames = next((each for each in rivals if _is_pass_of(series, each, labeled, content)), None)
            if frames is None:
                continue
            if content[series.first] == "mask" and not any(map(_IS_PASS, series.words - frames.words)):
                for k in sorted(series.pictures.keys() & frames.pictures.keys()):
                    masks[frames.pictures[k]].append(series.pictures[k])
            else:
                others |= {*series.pictures.values()}
    return Passes(others, {own[0]: frame for frame, own in masks.items() if len(own) == 1})


def _is_pass_of(series: _Series, frames: _Series, labeled: set[str], content: Mapping[Picture, Content]) -> bool:
    own, theirs = series.words - frames.words, frames.words - series.words
    shared = len(series.pictures.keys() & frames.pictures.keys())  # an interrupted render ends within a frame
    if not own or any(map(_IS_PASS, theirs)) or 2 * shared <= len(series.pictures):
        return False
    telling = {word for word in own if not _IS_PHOTO(word)}
    if telling <= labeled:  # a scene or a camera, since labels are named after it
        return False
    are_photos = bool(theirs) and all(map(_IS_PHOTO, theirs))
    if is_jpeg(series.first.path):  # more likely from a camera
        return are_photos and any(map(_IS_PASS, own))
    if any(map(_IS_PASS, own if are_photos else own & series.near)):
        return True
    is_unnamed = telling == own and 2 * shared > len(frames.pictures)
    return are_photos and is_unnamed and content[frames.first] != "mask"


def _series(pictures: Iterable[Picture]) -> list[_Series]:
    found: dict[tuple[str, ...], _Series] = {}
    for picture in pictures:
        path = PurePosixPath(picture.path)
        if number := _NUMBER.search(path.stem):
            name = _NUMBER.sub(" ", path.stem)
            key = str(path.parent), name, path.suffix
            if key not in found:
                found[key] = _Series(_words(f"{path.parent} {name}"), _words(f"{path.parent.name} {name}"))
            found[key].pictures[int(number[0])] = picture
    return [*found.values()]


def _words(text: str) -> frozenset[str]:
    return frozenset(re.findall(r"\d+|[^\W\d_]+", text.lower()))
