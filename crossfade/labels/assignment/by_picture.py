"""Decides by the pictures that labels were drawn on which frames they belong to.

A name is right unless another frame is clearly closer to the picture, so a fixed camera keeps its labels.
Videos are read to their end only if a picture is not an exact copy of the frame that its name says.
"""

import io
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.assignment.picture_search import Sighting, compare_suggested, search
from crossfade.labels.exports.tree import PictureFile
from crossfade.labels.files.paths import Picture
from crossfade.media.folders import real_path
from crossfade.media.pictures.content import content_of


@dataclass(frozen=True)
class Placed:
    """What the pictures say about labels, which are known by their paths. The others' pictures say nothing.

    Attributes:
        found: the frames that the pictures show.
        lost: the labels whose pictures show none of the frames.
    """

    found: Mapping[str, Sighting]
    lost: Sequence[str]


def place_by_pictures(
    labels: Sequence[Picture], named: Mapping[str, Place], pictures: Mapping[str, PictureFile], frames: Frames
) -> Placed:
    """Find the frames of the labels that have `pictures`; `named` are the frames that their names say.

    A label whose name fits no frame may belong to footage that was not given. Unless the other names prove wrong, it is
    therefore looked for only in videos and folders that have no label.
    """
    unlabeled = {*range(len(frames.paths))} - {v for v, _ in named.values()}
    suggested = {
        label.path: [named[label.path]] if label.path in named else _numbered(label, unlabeled, frames)
        for label in labels
        if label.path in pictures and not _is_frame(pictures[label.path], named.get(label.path), frames)
    }
    seen, beaten = compare_suggested(pictures, suggested, frames)
    unsure = [path for path in suggested if path not in seen or path in beaten or not seen[path].likeness.is_exact]
    sought = unsure if unlabeled or named.keys() & unsure else []
    closest = search({path: pictures[path] for path in sought}, frames) if sought else {}
    found = {}
    for path in suggested:
        own, best = seen.get(path), closest.get(path)
        is_unbeaten = own is not None and not (best and best.likeness.beats(own.likeness))
        if own and is_unbeaten and (own.likeness.is_related if path in named else own.likeness.is_copy):
            found[path] = own
        elif best and best.likeness.is_copy:
            found[path] = best
    # A mask of the same name may have been taken for the picture.
    lost = [path for path in sought if path not in found and content_of(io.BytesIO(pictures[path].read())) != "mask"]
    if all(found[path].place == named[path] for path in found.keys() & named.keys()):
        found = {path: each for path, each in found.items() if path in named or each.place[0] in unlabeled}
    return Placed(found, lost)


def _is_frame(picture: PictureFile, place: Place | None, frames: Frames) -> bool:
    """Return whether a picture is the file of a frame, or has the same bytes."""
    if place is None or (photo := frames.photos.get(place)) is None:
        return False
    return real_path(Path(picture.where)) == real_path(photo) or picture.read() == photo.read_bytes()


def _numbered(label: Picture, videos: Collection[int], frames: Frames) -> list[Place]:
    """List the frames of some videos that have the number of a label, as they would if one was renamed."""
    number = re.search(r"\d+(?=\D*$)", label.name)
    k = label.frame[1] if label.frame else int(number[0]) if number else None
    return [(v, k) for v, video in frames.videos.items() if v in videos and k is not None and k < (video.count or 0)]
