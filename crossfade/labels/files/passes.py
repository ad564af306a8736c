"""Finds the passes that a renderer has written beside the frames of a data set, and the labels among them."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from crossfade.labels.files.paths import Picture
from crossfade.media.pictures.content import Content
from crossfade.media.pictures.pass_names import group_series, names_pass, pair_passes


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
    labeled = {word for series in group_series(p.path for p in pictures if p.kind == "label") for word in series.words}
    known = {picture.path: picture for picture in pictures if picture.kind == "image"}
    others: set[Picture] = set()
    masks: dict[Picture, list[Picture]] = defaultdict(list)

    def is_mask(path: str) -> bool:
        return content[known[path]] == "mask"

    for split in dict.fromkeys(picture.split for picture in known.values()):
        for series, frames in pair_passes((path for path in known if known[path].split == split), is_mask, labeled):
            if is_mask(series.first) and not any(map(names_pass, series.words - frames.words)):
                for k in sorted(series.paths.keys() & frames.paths.keys()):
                    masks[known[frames.paths[k]]].append(known[series.paths[k]])
            else:
                others.update(known[path] for path in series.paths.values())
    return Passes(others, {own[0]: frame for frame, own in masks.items() if len(own) == 1})
