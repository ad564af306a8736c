"""Divides the images of a folder into splits, and finds those that are consecutive frames of a video."""

import math
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, groupby, pairwise
from pathlib import Path, PurePosixPath

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly, spread_irregularly
from crossfade.data.leaks import NEAR_SECONDS
from crossfade.data.manifest import Origin
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.labels import id_table
from crossfade.datasets.footage.survey import THUMBNAIL
from crossfade.labels.files.paths import Picture, describe, sort_out
from crossfade.labels.matches import Label
from crossfade.labels.subset import describe_scored_labels, sample_source
from crossfade.media.folders import listed_paths, read_lines
from crossfade.media.images import IMAGE_SUFFIXES, read_image
from crossfade.media.pictures.order import are_frames
from crossfade.media.video.identity import content_id

SHARES: Mapping[str, float] = {"train": 0.8, "val": 0.2}
"""The default split fractions, for a folder that defines no splits."""
MIN_UNSCORED = 0.2
"""The fraction of the frames that must be left to adapt to if all labels are scored."""
SPLIT_LIST_FOLDERS = ("", "ImageSets/Segmentation/")
"""Folders in which train.txt and val.txt are looked for."""
CLIP_FRAMES = 12
"""Length of the clips that sequences are cut into when `frames` limits the size of a split."""
VIDEO_CHECK_PAIRS = 20
"""Number of neighboring image pairs that are compared to detect whether a folder is a video."""
MAX_NEIGHBOR_DIFFERENCE = 0.5
"""A folder is a video if neighboring images differ by less than this fraction of what distant ones do."""

MAX_BOUNDARY_SHIFT = 0.1
"""Largest fraction of the images by which a split boundary may move to coincide with the end of a sequence."""


@dataclass(frozen=True)
class Files:
    """The images and labels that were found in a folder.

    Attributes:
        root: the folder.
        images: its frames in order, those of one subfolder together.
        labels: {path of an image: its label}.
        matched: how each of these labels is read.
        notes: sentences about what was found and what was left out.
    """

    root: Path
    images: Sequence[Picture]
    labels: Mapping[str, Path]
    matched: Mapping[Path, Label] = field(default_factory=dict)
    notes: Sequence[str] = ()

    def labels_of(self, images: Sequence[Picture]) -> list[Label]:
        """Return the labels of those images that have one."""
        paths = [self.labels[image.path] for image in images if image.path in self.labels]
        return [self.matched.get(path) or Label(path) for path in paths]


def find_videos(config: OwnFolderConfig, files: Files) -> list[tuple[str, Sequence[Picture]]]:
    """Return (split, images) of every video; a single image is a video of one frame.

    Raises a UserError if a list names a missing image, or a split has no image.
    """
    sequences = _is_video(files) if config.sequences is None else config.sequences
    if is_split_by_labels(config, files):
        return _split_by_labels(files, CLIP_FRAMES if sequences else 1, config.frames)
    found: list[tuple[str, Sequence[Picture]]] = []
    for split, images in _assign_splits(config, files, sequences).items():
        cut = (config.sequences and config.clip_frames) or CLIP_FRAMES
        length = 1 if not sequences else cut if config.frames else len(images)
        runs = [[*group] for _, group in groupby(images, _sequence_of)]
        clips = [run[k : k + length] for run in runs for k in range(0, len(run), length)]
        if config.frames is not None:
            count = max(1, round(config.frames * len(clips) / len(images)))
            labeled = [k for k, clip in enumerate(clips) if any(p.path in files.labels for p in clip)]
            others = sorted({*range(len(clips))} - {*labeled})
            if config.score_all and split != "train":
                count = max(count, len(labeled))
            if split == "train" and config.is_like_a_source:  # a target's labels must not choose what is trained on
                chosen = sample_source([*map(files.labels_of, clips)], count, id_table(config))
            else:
                chosen = (spread_irregularly if split == "train" else spread_evenly)(labeled, count)
            clips = [clips[k] for k in sorted(chosen + spread_evenly(others, count - len(chosen)))]
        found += [(split, clip) for clip in clips]
    return found


def wants_all_scored(config: OwnFolderConfig, files: Files) -> bool:
    """Return whether there are labels for `score_all`, and no splits of the user's that ask to train on some."""
    return config.score_all and bool(files.labels) and not config.splits and own_splits(files) is None


def is_split_by_labels(config: OwnFolderConfig, files: Files) -> bool:
    """Return whether all labels are scored, which must leave enough images to adapt to."""
    if not wants_all_scored(config, files):
        return False
    rate = config.rate if origins(config, files) else None
    runs = ([*group] for _, group in groupby(files.images, _sequence_of))
    free = sum(count_apart([k for k, p in enumerate(run) if p.path in files.labels], len(run), rate) for run in runs)
    return free >= MIN_UNSCORED * len(files.images)


def count_apart(scored: Sequence[int], count: int, rate: float | None) -> int:
    """Count the frames of a video that are not near the `scored` ones; photos have no `rate`."""
    reach = 1 if rate is None else math.ceil(NEAR_SECONDS * rate - 1e-3)
    return sum(max(0, b - a + 1 - 2 * reach) for a, b in pairwise([-reach, *scored, count - 1 + reach]))


def _split_by_labels(files: Files, length: int, most: int | None) -> list[tuple[str, Sequence[Picture]]]:
    """Put the clips of `length` images that have a label into "val", and about `most` other images into "train".

    If most clips have a label, the images between their labeled ones are trained on too.
    """

    def is_labeled(image: Picture) -> bool:
        return image.path in files.labels

    runs = [[*group] for _, group in groupby(files.images, _sequence_of)]
    clips = [run[k : k + length] for run in runs for k in range(0, len(run), length)]
    scored = [clip for clip in clips if any(map(is_labeled, clip))]
    others = [clip for clip in clips if not any(map(is_labeled, clip))]
    if len(others) < len(scored):
        others = [[*part] for clip in clips for has_labels, part in groupby(clip, is_labeled) if not has_labels]
    if most is not None:
        others = spread_evenly(others, max(1, round(most * len(others) / sum(map(len, others)))))
    return [(split, clip) for split, own in (("train", others), ("val", scored)) for clip in own]


def held_out_sequences(config: OwnFolderConfig, found: Sequence[tuple[str, Sequence[Picture]]]) -> list[str]:
    """Name the sequences of `find_videos` that a fraction, and not the user, has kept out of the split "train"."""
    is_chosen = any(isinstance(value, str) for value in config.splits.values())
    if is_chosen or all(len(clip) == 1 or clip[0].split for _, clip in found):
        return []
    trained = {_sequence_of(clip[0]) for split, clip in found if split == "train"}
    return sorted(name.strip("/") for name in {_sequence_of(clip[0]) for _, clip in found} - trained)


def scored_split(files: Files, found: Sequence[tuple[str, Sequence[Picture]]]) -> str:
    """Choose the split of `find_videos` to evaluate on: "val", unless only "test" exists or has labels."""
    labeled = {split for split, clip in found if files.labels_of(clip)} & {"val", "test"}
    return "val" if "val" in (labeled or {split for split, _ in found}) else "test"


def count_scored(files: Files, found: Sequence[tuple[str, Sequence[Picture]]]) -> list[str]:
    """Say how many of the labels are in the scored split of `find_videos`, and name the folders that these lack."""
    held_out = {split for split, _ in found} & {"val", "test"}
    if not files.labels or not held_out:
        return []
    name = scored_split(files, found)
    labeled = {image for image in files.images if image.path in files.labels}
    scored = labeled & {image for split, clip in found if split == name for image in clip}
    lacking = sorted({image.folder for image in labeled if image.folder} - {image.folder for image in scored})
    return [describe_scored_labels(len(scored), len(labeled), lacking, name)]


def origins(config: OwnFolderConfig, files: Files) -> dict[str, Origin]:
    """Place each image in its recording, by its path, if the images are frames; some of them may be read as stills."""
    found: dict[str, Origin] = {}
    runs = [[*group] for _, group in groupby(files.images, _sequence_of)]
    longest = max(runs, key=len, default=[])
    is_video = config.sequences or are_frames(lambda k: read_image(files.root, longest[k].path, 4), len(longest))
    for images in runs if is_video or _is_video(files) else ():
        recording = content_id(files.root / images[0].path)
        found |= {image.path: Origin(recording, k / config.rate) for k, image in enumerate(images)}
    return found


def own_splits(files: Files) -> Mapping[str, str] | None:
    """Return {split: its list of images} if the folder has such lists, {} if its folders name splits, and else None."""
    named = {picture.split for picture in files.images if picture.split}
    if "train" in named and len(named) > 1:
        return {}
    lists = ({s: f"{place}{s}.txt" for s in SHARES} for place in SPLIT_LIST_FOLDERS)
    return next((both for both in lists if all((files.root / file).is_file() for file in both.values())), None)


def _assign_splits(config: OwnFolderConfig, files: Files, sequences: bool) -> dict[str, Sequence[Picture]]:
    """Assign the images to splits by `config.splits`, folder names or list files, or else by default fractions."""
    found: dict[str, Sequence[Picture]] = {}
    own = own_splits(files)
    if not config.splits and own == {}:
        named = sorted({picture.split for picture in files.images if picture.split})
        return {split: [p for p in files.images if p.split == split] for split in named}
    given: Mapping[str, float | str] = config.splits or own or SHARES
    for split, value in given.items():
        if isinstance(value, str):
            found[split] = _select_listed(files, value)
    taken = {picture for pictures in found.values() for picture in pictures}
    left = [picture for picture in files.images if picture not in taken]
    shares = {split: value for split, value in given.items() if not isinstance(value, str)}
    of_each = not files.labels if config.validation_of_each is None else config.validation_of_each
    divide = _divide_each if of_each and shares else _divide
    found |= zip(shares, divide(left, [*shares.values()], files), strict=True)
    if "train" in shares:
        found |= _unlabeled_to_train({split: found[split] for split in shares}, files, sequences)
    for split in given:
        if not found[split]:
            raise UserError(f"the split '{split}' of {files.root} has no image: change `splits`, or add images")
    return found


def _unlabeled_to_train(
    splits: Mapping[str, Sequence[Picture]], files: Files, sequences: bool
) -> dict[str, Sequence[Picture]]:
    """Move the videos or single images without any label from the splits that have labels to the split "train".

    They would add nothing to a score, and they are what a model adapts to.
    """

    def video_of(image: Picture) -> str:
        return _sequence_of(image) if sequences else image.path

    labeled = {video_of(image) for image in files.images if image.path in files.labels}
    kept = {
        split: [image for image in images if video_of(image) in labeled] or images
        for split, images in splits.items()
        if split != "train"
    }
    trained = {image for images in splits.values() for image in images}.difference(*kept.values())
    return {"train": [image for image in files.images if image in trained], **kept}


def _divide_each(images: Sequence[Picture], shares: Sequence[float], files: Files) -> list[Sequence[Picture]]:
    """Divide each sequence by itself. Images that are too few for that, such as single photos, are divided together."""
    runs = [[*group] for _, group in groupby(images, _sequence_of)]
    least = 1 / min(shares)
    groups = [run for run in runs if len(run) >= least]
    others = [image for run in runs if len(run) < least for image in run]
    position = dict.fromkeys(others if groups and len(others) < least else (), 0)
    for group in [*groups, others] if others and not position else groups:
        position |= {image: k for k, part in enumerate(_divide(group, shares, files)) for image in part}
    return [[image for image in images if position.get(image) == k] for k in range(len(shares))]


def _divide(images: Sequence[Picture], shares: Sequence[float], files: Files) -> list[Sequence[Picture]]:
    """Divide the images into consecutive parts, each of which gets its fraction of the labeled images.

    A boundary moves to the end of a sequence if one is nearby, so that two splits do not show the same scene.
    """
    labeled = [k for k, image in enumerate(images) if image.path in files.labels]
    labeled = labeled if len(labeled) >= len(shares) else [*range(len(images))]
    starts = [k for k, (a, b) in enumerate(pairwise(images), 1) if _sequence_of(a) != _sequence_of(b)]
    parts, first = [], 0
    for k, total in enumerate(accumulate(shares), 1):
        end = min(max(k, round(total * len(labeled))), len(labeled) - len(shares) + k)
        last = labeled[end] if end < len(labeled) else len(images)
        near = min((k for k in starts if labeled[0] < k <= labeled[-1]), key=lambda k: abs(k - last), default=last)
        if last < len(images) and abs(near - last) <= MAX_BOUNDARY_SHIFT * len(images):
            last = near
        parts.append(images[first:last])
        first = last
    return parts


def _select_listed(files: Files, value: str) -> Sequence[Picture]:
    """Return the images that a list, a pattern or a single path names."""
    if Path(value).suffix.lower() in IMAGE_SUFFIXES or not (files.root / value).is_file():
        return sort_out([picture.path for picture in files.images], value)[0]
    times = Counter(image.name for image in files.images)
    known = {image.name: image for image in files.images if times[image.name] == 1}
    for image in files.images:
        known |= {f"{image.folder}/{image.name}".lstrip("/"): image, image.path: image}
    found = set()
    for number, line in read_lines(files.root / value, "correct `splits`"):
        named = describe(listed_paths(line)[0])
        parts = [*PurePosixPath(named.folder).parts, named.name]
        # Leading folders are dropped one by one, because the list may have been written on another machine.
        forms = (named.path, *("/".join(parts[k:]) for k in range(len(parts))))
        picture = next((known[form] for form in forms if form in known), None)
        if picture is None:
            raise UserError(
                f"line {number} of {files.root / value} names {named.path}, and there is no such image: correct the "
                "line, or remove it"
            )
        found.add(picture)
    return [picture for picture in files.images if picture in found]


def _is_video(files: Files) -> bool:
    """Return whether the images are video frames, that is, neighboring ones are much more alike than distant ones."""
    pairs = spread_evenly(
        [(a, b) for a, b in pairwise(files.images) if _sequence_of(a) == _sequence_of(b)], VIDEO_CHECK_PAIRS
    )
    if len(pairs) < 3:
        return False

    def thumbnail(picture: Picture) -> np.ndarray:
        small = cv2.resize(read_image(files.root, picture.path, 8), THUMBNAIL, interpolation=cv2.INTER_AREA)
        return np.asarray(small, np.float32)

    shown = [(thumbnail(a), thumbnail(b)) for a, b in pairs]
    near = np.median([np.abs(a - b).mean() for a, b in shown])
    far = np.median([np.abs(a - shown[k - len(shown) // 2][0]).mean() for k, (a, _) in enumerate(shown)])
    return bool(near < MAX_NEIGHBOR_DIFFERENCE * far)


def _sequence_of(picture: Picture) -> str:
    """Return the sequence that an image belongs to: its folder and its name without the trailing frame number."""
    return re.sub(r"\d+$", "", f"{picture.path.rpartition('/')[0]}/{picture.name}")
