"""Finds the labels of a few frames of the user's footage, and plans the clips around them.

Around the labeled frames, clips are kept that no other clip overlaps; labeled frames that are close together share one.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.data.label_space import LabelSpace
from crossfade.data.leaks import NEAR_SECONDS, is_near
from crossfade.datasets.footage.config import EarlierLabels, FootageConfig, FootageLabels
from crossfade.labels.assignment.by_name import assign_by_name
from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.assignment.match import match_at
from crossfade.labels.assignment.rounds import with_other_exports
from crossfade.labels.batches import in_batch
from crossfade.labels.classes.class_list import CLASS_LIST_SUFFIXES
from crossfade.labels.classes.id_table import read_table
from crossfade.labels.files.kinds import label_pictures
from crossfade.labels.matches import Batch, Label, Matches, label_count, left_out, short
from crossfade.media.video.reader import FolderFrames, FrameSource

MAX_CLIP_FACTOR = 5
"""Maximum length of a clip around labeled frames, as a multiple of the usual length; such a clip is held in memory."""

MIN_CLIP_FRAMES = 3
"""Minimum number of frames per clip, which allows optical flow over distances of one and two frames."""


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


def check_classes(config: FootageConfig, space: LabelSpace) -> None:
    """Raise a UserError if the user's class list has a class that the label space lacks; missing files are skipped."""
    config = config.located()
    for path in (expanded(part.table) for each in (config.labels, config.train_labels) if each for part in each.parts):
        if path.suffix.lower() in CLASS_LIST_SUFFIXES and path.is_file():
            table = json.loads(read_table(str(path)).labels)
            space.own_table(table, str(path))


def match_footage(labels: FootageLabels, paths: Sequence[Path], sources: Sequence[FrameSource]) -> Matches[Place]:
    """Match labels with the frames of videos and of folders of frames, `paths`, which are opened as `sources`.

    Raises:
        UserError: there are no labels, or one fits several frames, or no frame of any video.
    """
    matched: dict[Place, Label] = {}
    notes: list[str] = []
    for part in labels.parts:
        own, batch = part.videos or range(len(paths)), Batch(expanded(part.folder), part.table)
        if max(own) >= len(paths):
            raise UserError(
                f"{part.folder} labels video {max(own)}, and the last is {len(paths) - 1}: correct `videos`"
            )
        found = _match_part(part, [paths[v] for v in own], [sources[v] for v in own])
        new = {(own[v], k): in_batch(each, batch) if labels.earlier else each for (v, k), each in found.labels.items()}
        replaced = [each.path for frame, each in matched.items() if frame in new and new[frame].path != each.path]
        notes += [*found.notes, *left_out(replaced, "earlier label", f"{part.folder.name} labels the same frame")]
        matched |= new
    return Matches(dict(sorted(matched.items())), [label_count(matched.values()), *notes])


def _match_part(labels: EarlierLabels, paths: Sequence[Path], sources: Sequence[FrameSource]) -> Matches[Place]:
    place = expanded(labels.folder)
    folders = {v: source for v, source in enumerate(sources) if isinstance(source, FolderFrames)}
    photos = {(v, k): file for v, source in folders.items() for k, file in enumerate(source.files)}
    videos = {v: path for v, path in enumerate(paths) if v not in folders}
    table = read_table(labels.table) if labels.table else None
    frames, assign = (
        Frames(paths, photos, {v: sources[v] for v in videos}),
        partial(assign_by_name, place, photos, videos),
    )
    found = match_at(place, label_pictures(place, [*photos.values()]), assign, frames, table)
    if not any(path.absolute().is_relative_to(place.absolute()) for path in paths):
        found = with_other_exports(place, found, lambda export: match_at(export, (), assign, frames, table))
    if not found.labels:
        raise UserError(
            f"there is no folder with PNGs at {place}, and no export of a labeling tool: correct the path of the labels"
        )
    matched = {
        (v, k): replace(label, photo=photos.get((v, k)), frame=None if v in folders else (sources[v], k))
        for (v, k), label in sorted(found.labels.items())
    }
    return Matches(matched, found.notes)


def by_video(matches: Matches[Place], count: int) -> list[dict[int, Path]]:
    """Group matched labels by video: return {frame index: label path} for each of the `count` videos."""
    found: list[dict[int, Path]] = [{} for _ in range(count)]
    for (v, k), label in matches.labels.items():
        found[v][k] = label.path
    return found


def find_labels(labels: FootageLabels, paths: Sequence[Path], sources: Sequence[FrameSource]) -> list[dict[int, Path]]:
    """Return {index of the frame: its label} for each video; arguments and errors as in `match_footage`."""
    return by_video(match_footage(labels, paths, sources), len(sources))


def check_apart(trained: Mapping[int, Path], scored: Mapping[int, Path], rate: float | None) -> None:
    """Refuse at once, and by its name, a label to train on that the stage `index` would find to leak.

    Both arguments are {frame index: label} of one video; photos have no `rate`.
    """
    for k, file in trained.items():
        near = min(scored, key=lambda other: abs(other - k), default=None)
        if near == k or (near is not None and rate is not None and is_near(k / rate, [near / rate])):
            shows = "the same frame" if near == k else f"a frame less than {NEAR_SECONDS:g} s from it"
            raise UserError(
                f"{short(file)} would be trained on, and {short(scored[near])}, which is scored, shows {shows}: remove "
                "one of them"
            )


def plan_clips(
    video: int, labels: Mapping[int, Path], step: int, length: int, cuts: Sequence[tuple[int, int]]
) -> list[LabeledClip]:
    """Plan clips of one video in which every labeled frame occurs once, preceded by up to `length` - 1 others.

    Labeled frames are left out if fewer than `MIN_CLIP_FRAMES` frames certainly belong to their shot.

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
            and k - run[0] < (MAX_CLIP_FACTOR - 1) * length * step
            and not any(before < k and run[-1] < begin for before, begin in cuts)
        )
        if run and not joins:
            since = max((min(begin, run[0]) for before, begin in cuts if before < run[0]), default=0)
            until = min((max(before, run[-1]) for before, begin in cuts if run[-1] < begin), default=None)
            back = min((run[0] - since) // step, length - 1)
            first = run[0] - back * step
            last = max(
                run[-1], first + (MIN_CLIP_FRAMES - 1) * step
            )  # at the beginning of the video later frames are added
            if until is not None and last > until:
                last = run[-1] + (until - run[-1]) // step * step
            indices = tuple(range(first, last + 1, step))
            if len(indices) >= MIN_CLIP_FRAMES:
                plans.append(LabeledClip(video, indices, {i: labels[i] for i in run}))
            run = []
        if k is not None:
            run.append(k)
    return plans


def merge_clips(plans: Iterable[LabeledClip], length: int) -> list[LabeledClip]:
    """Join planned clips that share frames, up to `MAX_CLIP_FACTOR` times the `length` of an ordinary clip.

    Where labels lie closer than a clip's frames, `plan_clips` gives each a clip, which repeats most of an earlier one.
    """
    merged: list[LabeledClip] = []
    holder: dict[tuple[int, int], int] = {}
    for plan in plans:
        k = holder.get((plan.video, plan.indices[0]))
        if k is not None and len(indices := {*merged[k].indices, *plan.indices}) <= MAX_CLIP_FACTOR * length:
            merged[k] = LabeledClip(plan.video, tuple(sorted(indices)), {**merged[k].labels, **plan.labels})
        else:
            k = len(merged)
            merged.append(plan)
        holder |= {(plan.video, index): k for index in plan.indices}
    return merged


def read_clips(
    source: FrameSource, plans: Sequence[LabeledClip], rate: float, transform: Callable[[np.ndarray], np.ndarray]
) -> Iterator[tuple[LabeledClip, list[int], list[float], list[np.ndarray]]]:
    """Read the planned clips of one video in one pass, and yield (plan, frame indices, timestamps, frames) for each.

    Each frame, (H, W, 3) uint8 RGB, is transformed before it is held in memory. `rate`, in frames per second, is used
    if the file has no timestamps. Raises a UserError if a label refers to a frame that the video does not have.
    """
    waiting = sorted(plans, key=lambda plan: plan.indices[-1])
    held: dict[int, tuple[float, np.ndarray]] = {}
    for k, seconds, frame in source.picked({k for plan in plans for k in plan.indices}):
        held[k] = (k / rate if seconds is None else seconds, transform(frame))
        while waiting and waiting[0].indices[-1] <= k:
            yield _collect_frames(waiting.pop(0), held)
        needed = min((plan.indices[0] for plan in waiting), default=k + 1)
        held = {i: kept for i, kept in held.items() if i >= needed}
    for plan in waiting:
        yield _collect_frames(plan, held)


def _collect_frames(
    plan: LabeledClip, held: Mapping[int, tuple[float, np.ndarray]]
) -> tuple[LabeledClip, list[int], list[float], list[np.ndarray]]:
    """Collect the decoded frames of a planned clip; raises UserError if a labeled frame is missing."""
    absent = [k for k in plan.labels if k not in held]
    if absent:
        raise UserError(f"{plan.labels[absent[0]]} labels frame {absent[0]}, which its video does not have: rename it")
    existing = [k for k in plan.indices if k in held]
    return plan, existing, [held[k][0] for k in existing], [held[k][1] for k in existing]
