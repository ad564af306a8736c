"""Decides by their names which frames of videos, or of folders of frames, labels belong to.

A label is named `<video's name>_<frame number>.png`, with frames counted from 0, or like its frame if the footage is a
folder of frames. The number alone is enough for a single video, or in a folder with the video's name: `000012.png`
(`crossfade predict --labels`) or `frame_000012.png` (CVAT). The images in an export are named in the same way. A
label that comes with the picture that it was drawn on belongs to the frame that this shows, whatever its name.
"""

import os
import re
import unicodedata
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath

from crossfade.core.errors import UserError
from crossfade.data.spelling import plain
from crossfade.labels.assignment.frames import Place
from crossfade.labels.files.paths import Picture, describe, match
from crossfade.media.pictures.names import is_label_ending
from crossfade.media.video.tracks import name_of

_NUMBER = re.compile(r"(?:(?:frame|image|img|label|mask)s?[_\-. ]?)?(\d+)", re.IGNORECASE)
"""Matches a file name that has a frame number but no video name, such as "frame_000012"."""


def assign_by_name(
    place: Path, photos: Mapping[Place, Path], videos: Mapping[int, Path], pictures: Sequence[Picture]
) -> dict[Place, str]:
    """Match label files to the frames of videos and of frame folders by name, and return {frame: label path}."""
    found: dict[Place, str] = {}
    names, unknown = _video_names(videos), []
    of_photos = {describe(file.name).name for file in photos.values()} if videos else set()
    for picture in sorted(pictures, key=lambda picture: picture.colored) if videos else ():
        # "IMG_0012" is that photo if there is one, and not frame 12 of a video.
        frames = _video_frames(picture, names, [] if picture.name in of_photos else [*videos])
        if len(frames) > 1:
            if picture.origin:
                raise UserError(f"{picture.origin} fits frames of several videos: give only the video that it shows")
            raise UserError(
                f"the name of {place / picture.path} fits frames of several videos: put it into a folder with the name "
                "of its video"
            )
        if not frames:
            unknown.append(picture)
        elif (first := found.setdefault(frames[0], picture.path)) != picture.path and not picture.colored:
            both = (each.origin or place / each.path for each in pictures if each.path in (first, picture.path))
            raise UserError(f"{' and '.join(map(str, both))} label the same frame: remove one")
    if photos:
        root = os.path.commonpath([file.absolute().parent for file in photos.values()])
        frames_of = {file.absolute().relative_to(root).as_posix(): frame for frame, file in photos.items()}
        stems, left = {file.stem for file in photos.values()}, unknown if videos else pictures
        left = [p for p in left if p.kind != "other" or PurePosixPath(p.path).stem in stems]
        flat = {name: frame for name, frame in _flat_names(photos).items() if name not in stems}
        own = {flat[stem]: p.path for p in left if (stem := PurePosixPath(_normalize_unicode(p.path)).stem) in flat}
        matched = match([*map(describe, frames_of)], left) if left and not own else {}
        found |= own | {frames_of[image]: label for image, label in matched.items()}
    used = {*found.values()}
    wrong = [p for p in unknown if p.path not in used and p.kind != "other" and "/" not in p.path and not p.frame]
    if wrong or not found:
        raise _no_frame_error(place, (wrong or pictures)[0], videos)
    return found


def _no_frame_error(place: Path, picture: Picture, videos: Mapping[int, Path]) -> UserError:
    known = f"videos: {', '.join(sorted(name_of(path).name for path in videos.values())) or 'none'}"
    if picture.frame:
        return UserError(
            f"{picture.origin} is of another video: give that one or, if it was renamed, correct <source> in the "
            f"export; {known}"
        )
    if picture.origin:
        return UserError(
            f"{picture.origin} fits no frame: name the pictures <video's name>_<frame number> in the export; {known}"
        )
    return UserError(
        f"the name of {place / picture.path} fits no frame: name it <video's name>_<frame number>.png; {known}"
    )


def _joined_names(folder: Path, name: str) -> list[str]:
    """Return `name` prefixed with none, one, two, … of its parent folders, such as "0", "day_0" and "a_day_0"."""
    parts = [*folder.absolute().parts[1:], name]
    return [_normalize_unicode("_".join(parts[k:])) for k in reversed(range(len(parts)))]


def _flat_names(photos: Mapping[Place, Path]) -> dict[str, Place]:
    """Map each frame name, with any number of its parent folders as a prefix, to its frame, unless it is ambiguous."""
    names: dict[str, list[Place]] = defaultdict(list)
    for frame, file in photos.items():
        for name in _joined_names(file.parent, file.stem)[1:]:
            names[name].append(frame)
    return {name: frames[0] for name, frames in names.items() if len(frames) == 1}


def _video_names(videos: Mapping[int, Path]) -> dict[str, list[int]]:
    """Map every name for a video, such as "drive" or "monday_drive", and its simplified form to the matching videos."""
    names: dict[str, list[int]] = defaultdict(list)
    for v, path in videos.items():
        for name in _joined_names(name_of(path).parent, name_of(path).name):
            names[name].append(v)
            names[f"/{plain(name)}"].append(v)  # The slash keeps simplified names apart, as no file name contains one.
    return names


def _video_frames(picture: Picture, names: Mapping[str, Sequence[int]], videos: Sequence[int]) -> list[Place]:
    """List the (video, frame) pairs that the path of a label file could refer to."""
    *folders, stem = PurePosixPath(_normalize_unicode(picture.path)).with_suffix("").parts
    if (found := re.fullmatch(r"(.*\d)(\D+)", stem)) and is_label_ending(found[2]):
        stem = found[1]

    def named(name: str) -> Sequence[int]:
        return names.get(name) or (names.get(f"/{plain(name)}", ()) if plain(name) else ())

    if picture.frame:
        return [(v, picture.frame[1]) for v in dict.fromkeys(named(_normalize_unicode(picture.frame[0])))]
    video, _, number = stem.rpartition("_")
    if number.isdecimal() and (own := named(video)):
        return [(v, int(number)) for v in dict.fromkeys(own)]
    if not (alone := _NUMBER.fullmatch(stem)):
        return []
    own = next(filter(None, map(named, reversed(folders))), () if picture.folder else videos)
    return [(v, int(alone[1])) for v in dict.fromkeys(own)]


def _normalize_unicode(name: str) -> str:
    """Normalize a name to Unicode NFC, because macOS stores é as two characters."""
    return unicodedata.normalize("NFC", name)
