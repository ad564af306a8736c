"""Find the images of a folder that are the frames of a video, and their order.

Beside the photos there may be other pictures of the same frames, as data sets and cameras name them: "x_mask.png",
"x_L.png", "x_gtFine_color.png", "x_thumb.jpg", "depth_0001.png", or "x.png" for the photo "x.jpg". A renderer
writes its passes beside them, as "albedo_0001.png" for "rgb_0001.png", or into a folder for each.
"""

import re
from collections import defaultdict
from collections.abc import Sequence
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.media.folders import files_with_suffix, is_hidden
from crossfade.media.images import IMAGE_SUFFIXES, read_image
from crossfade.media.pictures.content import content_of, masks_among
from crossfade.media.pictures.likeness import Likeness, Thumbnails
from crossfade.media.pictures.pass_names import names_photos, pair_passes

_NO_PHOTO = re.compile(
    r"(masks?|labels?|label(train)?ids|(train)?ids|annot\w*|seg\w*|gt(fine|coarse)?|instance\w*|depth\w*|disp\w*|flow|"
    r"normals?|thumb\w*|preview\w*|overlay\w*|heatmap\w*)",
    re.IGNORECASE,
)
"""Words in the names of images that are not photos."""
COMPARED_PAIRS = 3
"""On so many frames it is checked whether the pictures of one kind show the same as the photos."""


class _Kind(NamedTuple):
    """The parts of a file name that distinguish a frame's photo from its other images, such as its mask."""

    head: str
    tail: str
    suffix: str

    def rank(self) -> tuple[int, bool, bool]:
        """Return a sort key that puts the likeliest photo first: a plain name, then "color", then "depth" or "mask"."""
        words = [word for word in re.split(r"[\W_]+", f"{self.head} {self.tail}") if word]
        unlike = any(map(_NO_PHOTO.fullmatch, words)) or (self.tail.lower(), self.suffix) == ("_l", ".png")  # CamVid
        colored = any(re.fullmatch("colou?rs?", word, re.IGNORECASE) for word in words)
        return (2 if unlike else int(colored), self.tail != "", self.suffix not in (".jpg", ".jpeg"))


def frame_files(folder: Path) -> tuple[list[Path], list[Path]]:
    """Return the frames of a folder, and the other images of the same frames; hidden files are ignored.

    Frames are in natural order (frame2 before frame10), or by time (0.95 before 1.0).
    """
    files = files_with_suffix(folder, IMAGE_SUFFIXES)
    if not files and (inner := photo_folder(folder)):
        frames, beside = frame_files(inner)
        beside += (
            file for each in _folders(folder) if each != inner for file in files_with_suffix(each, IMAGE_SUFFIXES)
        )
        return frames, sorted(beside)
    pairs = pair_passes((file.name for file in files), lambda name: content_of(folder / name) == "mask")
    others = {folder / name for series, _ in pairs for name in series.paths.values()}
    files = [file for file in files if file not in others]
    shown: dict[_Kind, dict[str, Path]] = defaultdict(dict)
    kinds_of: dict[str, set[_Kind]] = defaultdict(set)
    for file, (frame, kind) in zip(files, _parse_names(files), strict=True):
        shown[kind][frame] = file
        kinds_of[frame].add(kind)
    rivals = sorted(
        {kind for kinds in kinds_of.values() if len(kinds) > 1 for kind in kinds}, key=lambda kind: (kind.rank(), kind)
    )
    for kind in rivals[1:]:
        both = [(file, shown[rivals[0]][frame]) for frame, file in shown[kind].items() if frame in shown[rivals[0]]]
        repeats = len(both) == len(shown[kind])
        if kind.rank()[0] == 2 or (repeats and all(is_view(*pair) for pair in spread_evenly(both, COMPARED_PAIRS))):
            others.update(shown[kind].values())
    others |= masks_among([file for file in files if file not in others])  # whatever they are called
    return in_order([file for file in files if file not in others]), sorted(others)


def photo_folder(folder: Path) -> Path | None:
    """Return the only folder within a folder that has images and is named for photos, as rgb/ beside depth/ is."""
    named = [each for each in _folders(folder) if names_photos(each.name.lower())]
    found = [each for each in named if files_with_suffix(each, IMAGE_SUFFIXES)]
    return found[0] if len(found) == 1 else None


def is_view(file: Path, photo: Path) -> bool:
    """Tell whether a picture is a mask or a copy of a photo, and no photo of its own with a similar name."""
    if content_of(file) != "photo" and content_of(photo) == "photo":
        return True
    try:
        one, other = (Thumbnails(read_image(each.parent, each.name)).of() for each in (file, photo))
    except UserError:  # the reader of the frames reports it
        return False
    return Likeness.of(one, other).is_copy


def _folders(folder: Path) -> list[Path]:
    return [each for each in folder.iterdir() if each.is_dir() and not is_hidden(each.name)]


def _parse_names(files: Sequence[Path]) -> list[tuple[str, _Kind]]:
    """Infer from the file names which frame each image shows, and which kind of image it is."""
    stems = {file.stem for file in files}
    owner: dict[str, str] = {}  # {"x_mask": "x"} where both exist
    for stem in stems:
        shorter = (stem[: match.start()] for match in re.finditer(r"[_\-. ](?=[^\W\d_])", stem))
        first = next((other for other in shorter if other in stems), None)
        if first is not None:
            owner[stem] = first
    owners = set(owner.values())
    found = []
    for file in files:
        frame = owner.get(file.stem, file.stem)
        if file.stem not in owner and file.stem not in owners:  # words behind the last number: "0001_depth"
            match = re.fullmatch(r"(.*\d)([_\-. ](?!.*\d([_\-. ]|$))\D.*)", file.stem)
            frame = match[1] if match else file.stem
        found.append((frame, file.stem.removeprefix(frame), file.suffix.lower()))
    heads = [re.split(r"\d", frame, maxsplit=1)[0] for frame, _, _ in found]
    if not any(_Kind(head, "", "").rank()[0] == 2 for head in heads):
        heads = [""] * len(found)  # "a_0001" and "b_0001" are of two drives
    return [
        (frame.removeprefix(head), _Kind(head, tail, suffix))
        for head, (frame, tail, suffix) in zip(heads, found, strict=True)
    ]


def in_order(files: Sequence[Path]) -> list[Path]:
    """Sort frame files by time if all names end in seconds (such as 0.95), and otherwise in natural order (2, 10)."""
    times = [re.fullmatch(r"(.*[^\d.])?(\d+(?:\.0|\.\d*[1-9])?)", file.stem) for file in files]
    seconds = {file: Decimal(time[2]) for file, time in zip(files, times, strict=True) if time is not None}
    if len(seconds) == len(files) and len({time and time[1] for time in times}) == 1:
        return sorted(files, key=lambda file: (seconds[file], file.name))
    return sorted(files, key=_natural_order)


def _natural_order(path: Path) -> list[tuple[int, int, str]]:
    return [(0, int(piece), "") if piece.isdecimal() else (1, 0, piece) for piece in re.split(r"(\d+)", path.name)]
