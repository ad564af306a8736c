"""Labels of a few frames of the user's footage, for evaluation or for training: PNGs in one folder for each.

A PNG is named `<video's name>_<frame number>.png` (frames of the file are counted from 0), or, where the footage is a
folder of frames, like its frame. Its number is enough if there is a single video, or in a folder with the video's name:
`000012.png` (`crossfade predict --labels`) or `frame_000012.png` (CVAT).

Around the labeled frames, clips are kept that no other clip overlaps; labeled frames that are close together share one.
"""

import json
import re
import unicodedata
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np

from crossfade.data.class_list import LISTS, read_classes
from crossfade.data.folders import files_with_suffix
from crossfade.data.images import Palette, read_label
from crossfade.data.label_space import IGNORE, OWN, LabelSpace, published_table
from crossfade.data.video.reader import FileFrames, FrameSource
from crossfade.datasets.footage.config import FootageConfig, FootageLabels
from crossfade.errors import UserError
from crossfade.io.files import expanded

LONGEST = 5
"""Largest length of a clip around labeled frames, in lengths of other clips; such a clip is held in memory."""

FEWEST = 3
"""Smallest number of frames of a clip: enough for two spans of optical flow."""


_NUMBER = re.compile(r"(?:(?:frame|image|img|label|mask)s?[_\-. ]?)?(\d+)", re.IGNORECASE)
"""A name that says the frame, but not the video."""


@dataclass(frozen=True)
class IdTable:
    """The meaning of the ids in the user's label images.

    Attributes:
        labels: name of the table of ids that the labels use after `translate`, or the user's own table.
        ids: {id in a PNG: id in that table}; `where`: its source, for errors.
        palette: the colors that the label images show the ids in, if they do.
    """

    labels: str
    ids: Mapping[int, int]
    where: str
    palette: Palette = field(default_factory=Palette)

    def translate(self, label: np.ndarray, file: Path) -> np.ndarray:
        """Replace the ids of a label image, (H, W) uint8, by those of the table `labels`; 255 remains ignored.

        UserError, with the file's name, if it has an id that is not in `ids`, or another palette than earlier ones.
        """
        self.palette.check(file.parent, file.name, label)
        lookup = np.full(256, IGNORE, np.uint8)
        lookup[list(self.ids)] = list(self.ids.values())
        unknown = np.setdiff1d(np.unique(label), [*self.ids, IGNORE])
        if unknown.size:
            raise UserError(
                f"label image {file} has id {unknown[0]}, which is not in {self.where}: correct one of them"
            )
        return lookup[label]


@dataclass(frozen=True)
class LabeledClip:
    """A clip to be read around labeled frames.

    Attributes:
        video: position of its video in the footage.
        indices: frames of the video, in order; `labels`: {index: its PNG}.
    """

    video: int
    indices: tuple[int, ...]
    labels: Mapping[int, Path]


def read_table(table: str) -> IdTable:
    """Find or read a table of ids, see `FootageLabels.table`; UserError if it is unknown, or its file is wrong."""
    path = expanded(table)
    if path.suffix.lower() in LISTS:
        named = dict(read_classes(path).ids())
        text = json.dumps({str(k): named[k] for k in sorted(named) if named[k] is not None})
        return IdTable(text, {k: IGNORE if name is None else k for k, name in named.items()}, str(path))
    if table == OWN:  # only the pair knows it, which checks the labels when it is indexed
        return IdTable(table, {k: k for k in range(256)}, "the label space")
    return IdTable(table, {int(k): int(k) for k in published_table(table)}, f"the table '{table}'")


def check_classes(config: FootageConfig, space: LabelSpace) -> None:
    """Raise a UserError if a label space lacks a class of a table that the user wrote, as far as the file is there."""
    for labels in (config.labels, config.train_labels):
        path = None if labels is None else expanded(labels.table)
        if path is not None and path.suffix.lower() in LISTS and path.is_file():
            table = json.loads(read_table(str(path)).labels)
            space.own_table(table, str(path))


def find_labels(labels: FootageLabels, paths: Sequence[Path], sources: Sequence[FrameSource]) -> list[dict[int, Path]]:
    """Assign label images to frames by their names: {index of the frame: its PNG} of each video.

    `paths` are the videos and folders of frames, and `sources` their frames. UserError if the folder is missing or
    empty, or the name of a PNG fits no frame or several.
    """
    folder = expanded(labels.folder)
    found: list[dict[int, Path]] = [{} for _ in sources]
    by_frame: dict[str, list[tuple[int, int]]] = {}
    by_video: dict[str, list[int]] = {}
    for v, (path, source) in enumerate(zip(paths, sources, strict=True)):
        if isinstance(source, FileFrames):
            by_video.setdefault(_composed(path.stem), []).append(v)
        else:
            for k in range(source.count or 0):
                by_frame.setdefault(_composed(source.name(k)), []).append((v, k))
    files = _label_images(folder, by_video)
    if not files:
        raise UserError(f"there is no folder with PNGs at {folder}: correct the folder of the labels")
    for file, name in files:
        video, _, number = name.rpartition("_")
        places = list(by_frame.get(name, ()))
        if number.isdecimal():
            places += [(v, int(number)) for v in by_video.get(video, ())]
        alone = _NUMBER.fullmatch(name)
        if alone and not places:
            places = [(v, int(alone[1])) for videos in by_video.values() for v in videos]
        if len(places) > 1:
            raise UserError(
                f"the name of {file} fits frames of several videos: put it into a folder with the name of its video"
            )
        if not places:
            raise UserError(
                f"the name of {file} fits no frame: name it <video's name>_<frame number>.png; videos: "
                f"{', '.join(sorted(by_video)) or 'none'}"
            )
        v, k = places[0]
        if k in found[v]:
            raise UserError(f"{file} and {found[v][k]} label the same frame: remove one")
        found[v][k] = file
    return found


def _label_images(folder: Path, videos: Collection[str]) -> list[tuple[Path, str]]:
    """(file, name) of the PNGs in a folder, and of those in folders that are called like a video, with its name."""
    if not folder.is_dir():
        return []
    own = [(file, _composed(file.stem)) for file in files_with_suffix(folder, {".png"})]
    for inner in sorted(path for path in folder.iterdir() if path.is_dir()):
        if (video := _composed(inner.name)) in videos:
            for file in files_with_suffix(inner, {".png"}):
                alone = _NUMBER.fullmatch(_composed(file.stem))
                own.append((file, f"{video}_{alone[1]}" if alone else _composed(file.stem)))
    return own


def _composed(name: str) -> str:
    """The name in the usual one of Unicode's forms; macOS stores é as two characters, which look the same."""
    return unicodedata.normalize("NFC", name)


def check_apart(labels: Mapping[int, Path], scored: Sequence[LabeledClip]) -> None:
    """Raise a UserError if a frame whose label is trained on belongs to a clip around labels that are scored.

    Both are of one video: `labels` is {index: PNG} of its `train_labels`, and `scored` the clips around its `labels`.
    """
    for k, file in labels.items():
        for clip in scored:
            if clip.indices[0] <= k <= clip.indices[-1]:
                near = min(clip.labels, key=lambda other: abs(other - k))
                raise UserError(
                    f"{file} of train_labels would be trained on, and {clip.labels[near]} of labels, which is scored, "
                    f"shows {'the same frame' if near == k else 'nearly the same picture'}: remove one of them"
                )


def plan_clips(
    video: int, labels: Mapping[int, Path], step: int, length: int, cuts: Sequence[tuple[int, int]]
) -> list[LabeledClip]:
    """Clips of one video in which every labeled frame occurs once, preceded by up to `length` - 1 others.

    Labeled frames are left out if fewer than `FEWEST` frames certainly belong to their shot.

    Args:
        video: position of the video in the footage.
        labels: {index: PNG}.
        step: distance of the frames of a clip, in frames of the video.
        length: number of frames of an ordinary clip.
        cuts: (the last index known to belong to a shot, the first known to belong to the next). The frames between may
            belong to either, so no clip contains any of them, nor frames from both sides.
    """
    plans: list[LabeledClip] = []
    run: list[int] = []
    for k in [*sorted(labels), None]:
        joins = (
            run
            and k is not None
            and (k - run[0]) % step == 0
            and k - run[-1] < length * step
            and k - run[0] < (LONGEST - 1) * length * step
            and not any(before < k and run[-1] < begin for before, begin in cuts)
        )
        if run and not joins:
            since = max((min(begin, run[0]) for before, begin in cuts if before < run[0]), default=0)
            until = min((max(before, run[-1]) for before, begin in cuts if run[-1] < begin), default=None)
            back = min((run[0] - since) // step, length - 1)
            first = run[0] - back * step
            last = max(run[-1], first + (FEWEST - 1) * step)  # at the beginning of the video later frames are added
            if until is not None and last > until:
                last = run[-1] + (until - run[-1]) // step * step
            indices = tuple(range(first, last + 1, step))
            if len(indices) >= FEWEST:
                plans.append(LabeledClip(video, indices, {i: labels[i] for i in run}))
            run = []
        if k is not None:
            run.append(k)
    return plans


def read_clips(
    source: FrameSource, plans: Sequence[LabeledClip], rate: float, transform: Callable[[np.ndarray], np.ndarray]
) -> Iterator[tuple[LabeledClip, list[int], list[float], list[np.ndarray]]]:
    """Read the clips of one video in one pass; yield each with its frames: (plan, indices, seconds, frames).

    Each frame, (H, W, 3) uint8 RGB, is transformed before it is held in memory. `rate`, in frames per second, counts
    where the file states no times. UserError if the video does not have a labeled frame.
    """
    waiting = sorted(plans, key=lambda plan: plan.indices[-1])
    held: dict[int, tuple[float, np.ndarray]] = {}
    for k, seconds, frame in source.picked({k for plan in plans for k in plan.indices}):
        held[k] = (k / rate if seconds is None else seconds, transform(frame))
        while waiting and waiting[0].indices[-1] <= k:
            yield _complete(waiting.pop(0), held)
        needed = min((plan.indices[0] for plan in waiting), default=k + 1)
        held = {i: kept for i, kept in held.items() if i >= needed}
    for plan in waiting:
        yield _complete(plan, held)


def _complete(
    plan: LabeledClip, held: Mapping[int, tuple[float, np.ndarray]]
) -> tuple[LabeledClip, list[int], list[float], list[np.ndarray]]:
    """A plan with its frames, of which only unlabeled ones may be missing."""
    absent = [k for k in plan.labels if k not in held]
    if absent:
        raise UserError(f"{plan.labels[absent[0]]} labels frame {absent[0]}, which its video does not have: rename it")
    existing = [k for k in plan.indices if k in held]
    return plan, existing, [held[k][0] for k in existing], [held[k][1] for k in existing]


def read_labels(plan: LabeledClip, table: IdTable, size: tuple[int, int]) -> dict[int, np.ndarray]:
    """Read the label images of a clip: {index: (H, W) uint8 ids of the table `table.labels`}.

    UserError if a PNG is damaged, stores colors, differs in size from the video's frames, (H, W), or has an id that is
    not in the table.
    """
    labels = {}
    for k, path in plan.labels.items():
        label = read_label(path.parent, path.name, "palette")
        if label.shape != tuple(size):
            raise UserError(
                f"label image {path} is {label.shape[1]}x{label.shape[0]}, its frame {size[1]}x{size[0]}: resize it to "
                "the frame's size"
            )
        labels[k] = table.translate(label, path)
    return labels
