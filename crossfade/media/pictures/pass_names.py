"""Tells by their paths which pictures are a renderer's passes of other pictures, such as normals and albedo.

A series is the files whose paths differ only in the frame's number. Two series with the same numbers may be passes of
the same frames, or two scenes or cameras. What tells them apart is the words in which their paths differ: "rgb" against
anything else, or anything against "albedo", means passes; "day" against "night" does not.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Set
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from crossfade.media.pictures.content import is_jpeg
from crossfade.media.pictures.names import IMAGE, PASS

names_photos = re.compile(rf"{IMAGE}|colou?rs?").fullmatch
names_pass = re.compile(PASS).fullmatch
_NUMBER = re.compile(r"\d+(?=\D*$)")


@dataclass
class Series:
    """Paths by their frame numbers, all their words, and those of their names and innermost folders."""

    words: frozenset[str]
    near: frozenset[str]
    paths: dict[int, str] = field(default_factory=dict)

    @property
    def first(self) -> str:
        """One of the paths."""
        return next(iter(self.paths.values()))


def group_series(paths: Iterable[str]) -> list[Series]:
    """Group the paths that have a number in their name."""
    found: dict[tuple[str, ...], Series] = {}
    for text in paths:
        path = PurePosixPath(text)
        if number := _NUMBER.search(path.stem):
            name = _NUMBER.sub(" ", path.stem)
            key = str(path.parent), name, path.suffix
            if key not in found:
                found[key] = Series(_words(f"{path.parent} {name}"), _words(f"{path.parent.name} {name}"))
            found[key].paths[int(number[0])] = text
    return [*found.values()]


def pair_passes(
    paths: Iterable[str], is_mask: Callable[[str], bool], labeled: Set[str] = frozenset()
) -> Iterator[tuple[Series, Series]]:
    """Yield each series that is a pass, with the series of its frames; `labeled` are the words of the labels' paths."""
    scenes: dict[frozenset[str], list[Series]] = defaultdict(list)
    for series in group_series(paths):
        scenes[frozenset(word for word in series.words if word.isdecimal())].append(series)
    for scene in scenes.values():
        named = [series for series in scene if any(map(names_photos, series.words))]
        for series in scene:
            rivals = scene if any(map(names_pass, series.words)) else named
            if frames := next((each for each in rivals if _is_pass_of(series, each, labeled, is_mask)), None):
                yield series, frames


def _is_pass_of(series: Series, frames: Series, labeled: Set[str], is_mask: Callable[[str], bool]) -> bool:
    own, theirs = series.words - frames.words, frames.words - series.words
    shared = len(series.paths.keys() & frames.paths.keys())  # an interrupted render ends within a frame
    if not own or any(map(names_pass, theirs)) or 2 * shared <= len(series.paths):
        return False
    telling = {word for word in own if not names_photos(word)}
    if telling <= labeled:  # a scene or a camera, since labels are named after it
        return False
    are_photos = bool(theirs) and all(map(names_photos, theirs))
    if is_jpeg(series.first):  # more likely from a camera
        return are_photos and any(map(names_pass, own))
    if any(map(names_pass, own if are_photos else own & series.near)):
        return True
    is_unnamed = telling == own and 2 * shared > len(frames.paths)
    return are_photos and is_unnamed and not is_mask(frames.first)


def _words(text: str) -> frozenset[str]:
    return frozenset(re.findall(r"\d+|[^\W\d_]+", text.lower()))
