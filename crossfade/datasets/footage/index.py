"""The user's own footage: videos or folders of frames, mostly without labels, from which clips for training are kept.

A first pass over grayscale thumbnails finds the cuts and the static parts of every video, and divides it
into clips. Some of the clips, evenly spaced over all of them, are then read once more and kept, as a zip file of JPEGs
each. Memory does not grow with the length of the footage.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import groupby
from pathlib import Path
from types import MappingProxyType
from typing import final

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import jpeg_bytes, png_bytes, write_json, write_zip
from crossfade.core.progress import ProgressBar
from crossfade.core.spacing import evenly_spaced, spread_evenly
from crossfade.data.labels_apart import APART, save_apart
from crossfade.data.manifest import UNLABELED, Frame, Manifest, Origin, Video
from crossfade.datasets.footage.config import FootageConfig, input_paths
from crossfade.datasets.footage.files import open_videos, origin_of
from crossfade.datasets.footage.labels import (
    MIN_CLIP_FRAMES,
    LabeledClip,
    by_video,
    check_apart,
    check_classes,
    match_footage,
    merge_clips,
    plan_clips,
    read_clips,
)
from crossfade.datasets.footage.survey import Stretch, Survey, find_stretches, join_stretches, shot_starts, survey_video
from crossfade.datasets.spec import DatasetSpec
from crossfade.labels.batches import joined
from crossfade.labels.classes.id_table import IdTable, read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Matches, counted
from crossfade.labels.subset import describe_scored_labels
from crossfade.media.images import is_photo
from crossfade.media.video.reader import FolderFrames, FrameSource

SELECTION = "selection.json"
"""File beside the manifest with sentences about what was read, kept and left out."""
SCORED_CLIP_FRAMES = 12
"""The least length that `score_all` asks of a scored clip, since smoothing and consistency need earlier frames."""


@final
class TooShortError(UserError):
    """The footage has too few clips."""


@dataclass(frozen=True)
class Labeled:
    """A stored clip around labeled frames; `source` is the index of the video that it was taken from."""

    source: int
    video: Video
    is_apart: bool = False

    def overlaps(self, stretch: Stretch, surveys: Sequence[Survey]) -> bool:
        """Return whether a candidate clip overlaps this clip in time."""
        if stretch.video != self.source:
            return False
        times = surveys[stretch.video].times[stretch.first : stretch.first + stretch.count]
        return bool(times[0] <= self.video.frames[-1].time + 1e-6 and times[-1] >= self.video.frames[0].time - 1e-6)


def prepare(config: FootageConfig, folder: Path, workers: int = 1, *, score_all: bool = False) -> Manifest:
    """Select the clips and write them below `folder`; `folder`/manifest.parquet is written last.

    With `score_all`, the split "val" is the clips around all of `labels`, and nothing else.
    Raises a UserError if there is no footage, a file cannot be read, or the footage is too short.
    """
    config = config.located()
    footage, sentences = open_videos(config.patterns)
    sources = [*footage.values()]
    # The duration is known only for files that state their frame count.
    seconds = sum((s.count or 0) / (s.rate or config.rate) for s in sources) or None
    with ProgressBar(f"scanning {folder.name}", seconds, "percent") as bar:
        surveys = [survey_video(source, config.rate, bar.advance) for source in sources]
        bar.advance(seconds or 0)  # the last sampled frames lie before the ends
    sentences += [note for source in sources for note in source.notes]
    for sentence in sentences:
        print(f"{folder.name}: {sentence}")
    origins = [origin_of(*each) for each in footage.items()]

    def placed(clip: Video, v: int) -> Video:
        source, origin = sources[v], origins[v]
        if isinstance(source, FolderFrames) and surveys[v].are_photos:
            origin = Origin("", title=source.files[round(clip.frames[0].time * config.rate)].name)
        return replace(clip, origin=origin)

    labeled: list[Labeled] = []
    ids = UNLABELED
    some = config.labels or config.train_labels
    if some is not None:
        labeled, ids = _write_labeled_clips(folder, config, read_table(some.table), footage, surveys, score_all)
    labeled = [replace(clip, video=placed(clip.video, clip.source)) for clip in labeled]
    apart, labeled = [clip for clip in labeled if clip.is_apart], [clip for clip in labeled if not clip.is_apart]
    least = 1 if any(clip.video.split == "val" for clip in labeled) else 2
    found = _find_unlabeled_clips(config, surveys, labeled, score_all)
    # A few seconds of video make a few short clips.
    while sum(stretch.count > 1 for stretch in found) < least and config.clip_frames > MIN_CLIP_FRAMES:
        shorter = config.model_copy(update={"clip_frames": max(MIN_CLIP_FRAMES, config.clip_frames // 2)})
        others = _find_unlabeled_clips(shorter, surveys, labeled, score_all)
        if len(found) >= least and sum(s.count for s in others) < sum(s.count for s in found):
            break  # there are enough photos, and shorter clips would lose frames
        config, found = shorter, others
    # Labeled clips that are trained on may cover all of the footage, as they do a simulator's.
    is_covered = config.labels is not None and any(clip.video.split == "train" for clip in labeled)
    if len(found) < least and not is_covered:
        raise _too_short_error(config, surveys, least, len(labeled))
    selected, splits = _select_batches(found, config, least - 1) if found else ([], [])
    splits = ["train"] * len(splits) if score_all else splits
    kept = [replace(clip.video, batch=config.batch_of(clip.source)) for clip in labeled]
    same, stored = [], join_stretches([*zip(selected, splits, strict=True)], surveys, config)
    with ProgressBar(f"writing clips of {folder.name}", len(stored)) as bar:
        for v, source in enumerate(sources):
            wanted = [(stretch, split) for stretch, split in stored if stretch.video == v]
            for video in _write_stretches(source, surveys[v], wanted, config, folder):
                kept.append(replace(placed(video, v), batch=config.batch_of(v)))
                same += _same_frames(video, [clip.video for clip in apart if clip.source == v], config.rate)
                bar.advance()
    if apart:
        save_apart(folder, ids, [clip.video for clip in apart], same)
        ids = ids if labeled else UNLABELED
    every = [*labeled, *apart]
    known = sum(frame.label is not None for clip in every for frame in clip.video.frames)
    summary = (
        f"{_describe_found(surveys, found, config.rate)}, kept {len(selected)} of them "
        f"({splits.count('val')} for validation)"
        + (f", and {counted(len(every), 'clip')} around {counted(known, 'labeled frame')}" if every else "")
    )
    used = {stretch.video for stretch in selected} | {clip.source for clip in every}
    unused = _describe_unused([*footage], used, {stretch.video for stretch in found}, config)
    trained = {stretch.video for stretch, split in zip(selected, splits, strict=True) if split == "train"}
    trained |= {clip.source for clip in every if clip.video.split == "train"}
    if not config.validation_of_each and not score_all:
        unused += describe_held_out([path.name for v, path in enumerate(footage) if v in used - trained])
    for sentence in (summary, *unused):
        print(f"{folder.name}: {sentence}")
    write_json(folder / SELECTION, {"sentences": [summary, *unused, *sentences]})
    return Manifest(folder.name, ids, folder, tuple(kept)).save(folder)


def _same_frames(clip: Video, labeled: Sequence[Video], rate: float) -> list[tuple[Video, int]]:
    """Find the frames of a clip that are nearest in time to the labeled ones in other clips of its video."""
    times = np.array([frame.time for frame in clip.frames])
    distances = (np.abs(times - frame.time) for each in labeled for frame in each.frames if frame.label)
    return [(clip, int(each.argmin())) for each in distances if each.min() < 0.75 / rate]


def _describe_found(surveys: Sequence[Survey], found: Sequence[Stretch], rate: float) -> str:
    photos = sum(stretch.count == 1 for stretch in found)
    if not found:
        return "found no clips without labels"
    if photos == len(found):
        return f"found {counted(photos, 'photo')}"
    usable, sampled = sum(s.count for s in found) - photos, sum(len(s.times) for s in surveys) - photos
    videos = sum(not s.are_photos for s in surveys)
    skipping = f", at {rate:g} a second" if any((np.diff(s.indices) > 1).any() for s in surveys) else ""
    return (
        f"read {sampled} frames of {counted(videos, 'video')}{skipping}, found {counted(len(found) - photos, 'clip')} "
        f"({usable} frames)" + (f" and {counted(photos, 'photo')}" if photos else "")
    )


def _describe_unused(paths: Sequence[Path], used: set[int], with_clips: set[int], config: FootageConfig) -> list[str]:
    """Name the videos that nothing is kept of, with the reason; the sets hold positions in `paths`."""
    reasons = {
        f"without {config.clip_frames} frames between two cuts": {*range(len(paths))} - with_clips - used,
        f"beyond the limit of {config.clips} clips": with_clips - used,
    }
    return [
        f"left out {counted(len(videos), 'photo' if is_photo(paths[min(videos)]) else 'video')} {reason}, "
        f"first {paths[min(videos)].name}"
        for reason, videos in reasons.items()
        if videos
    ]


def describe_held_out(names: Sequence[str]) -> list[str]:
    """Name the videos that are never trained on."""
    shown = ", ".join(names[:5]) + (", …" if len(names) > 5 else "")
    way = "`validation_of_each: true` holds out the end of each video instead"
    return [f"held out for validation, and never trained on: {shown}; {way}"] if names else []


def _select_batches(found: Sequence[Stretch], config: FootageConfig, least: int) -> tuple[list[Stretch], list[str]]:
    """Choose the clips of each batch by itself, and their splits; at least `least` of all clips are held out."""
    selected: list[Stretch] = []
    splits: list[str] = []
    for batch in sorted({config.batch_of(stretch.video) for stretch in found}):
        own = _select([stretch for stretch in found if config.batch_of(stretch.video) == batch], config.clips)
        held_out = min(max(least, round(config.validation * len(own))), len(own) - 1)
        splits += _assign_splits([stretch.video if config.validation_of_each else 0 for stretch in own], held_out)
        selected += own
    if splits.count("val") < least:  # each batch has a single clip
        splits[-1] = "val"
    return selected, splits


def _select(found: Sequence[Stretch], count: int) -> list[Stretch]:
    """Choose `count` evenly spaced clips; a video that falls between them takes one from the video that has most."""
    chosen: dict[int, list[Stretch]] = {}
    for k in evenly_spaced(len(found), count):
        chosen.setdefault(found[k].video, []).append(found[k])
    for video, clips in groupby(found, lambda stretch: stretch.video):
        if video not in chosen and len(most := max(chosen.values(), key=len)) > 1:
            most[:] = spread_evenly(most, len(most) - 1)
            chosen[video] = spread_evenly([*clips], 1)
    return [stretch for video in sorted(chosen) for stretch in chosen[video]]


def _assign_splits(groups: Sequence[int], held_out: int) -> list[str]:
    """Assign up to `held_out` clips to "val": the last ones of each group, in proportion to its size.

    The only clip of a group is trained on, unless no group has more.
    """
    sizes = Counter(groups)
    larger = [group for group in groups if sizes[group] > 1]
    wanted, splits = Counter(spread_evenly(larger or groups, held_out)), []
    if larger:
        wanted &= Counter({group: size - 1 for group, size in sizes.items()})
    for group in reversed(groups):
        splits.append("val" if wanted[group] > 0 else "train")
        wanted[group] -= 1
    return splits[::-1]


def _find_unlabeled_clips(
    config: FootageConfig, surveys: Sequence[Survey], labeled: Sequence[Labeled], score_all: bool
) -> list[Stretch]:
    """List the clips that may be kept as unlabeled footage: those that overlap none of the `labeled` clips.

    If that loses most of them to `score_all`, they only avoid the labeled frames themselves.
    """
    found, lengths = [], Counter[int]()
    for v, survey in enumerate(surveys):
        lengths[config.batch_of(v)] += len(survey.times)
    for v, survey in enumerate(surveys):
        usual = find_stretches(v, survey, config)
        is_short = lengths[config.batch_of(v)] <= config.clips * config.clip_frames or not usual
        found += find_stretches(v, survey, config, whole=True) if config.joined_frames and is_short else usual
    apart = [stretch for stretch in found if not any(clip.overlaps(stretch, surveys) for clip in labeled)]
    if not score_all or 2 * len(apart) >= len(found):
        return apart
    taken = {
        (clip.source, int(np.abs(surveys[clip.source].times - frame.time).argmin()))
        for clip in labeled
        for frame in clip.video.frames
        if frame.label is not None
    }
    parts = []
    for stretch in found:
        places = [(stretch.video, stretch.first + k) for k in range(stretch.count)]
        runs = [[*run] for is_taken, run in groupby(places, lambda place: place in taken) if not is_taken]
        parts += [Stretch(*run[0], len(run)) for run in runs if len(run) >= MIN_CLIP_FRAMES]
    return parts


def _too_short_error(config: FootageConfig, surveys: Sequence[Survey], least: int, labeled: int) -> TooShortError:
    """Build the error for footage with fewer than `least` clips beside the `labeled` ones."""
    first, *others = config.patterns
    footage = first + (f" and {len(others)} more" if others else "")
    longest = max(len(survey.times) for survey in surveys)
    if longest == 1:
        return TooShortError(
            f"{footage} is too little: give at least {counted(least, 'photo')} without labels, or a video"
        )
    taken = f", less the {counted(labeled, 'clip')} around labeled frames" if labeled else ""
    return TooShortError(
        f"{footage} is too short: {least * MIN_CLIP_FRAMES} frames without a cut are needed at {config.rate:g} "
        f"frames a second, and the longest video has {longest}{taken}: add footage"
    )


def _write_stretches(
    source: FrameSource, survey: Survey, wanted: Sequence[tuple[Stretch, str]], config: FootageConfig, folder: Path
) -> Iterator[Video]:
    """Decode a video a second time and write each selected clip to its split; `wanted` must be in temporal order."""
    pending = iter(wanted)
    current = next(pending, None)
    images: list[np.ndarray] = []
    frames: Iterator[tuple[int, np.ndarray]] = enumerate(frame for _, _, frame in source.sampled(config.rate))
    if source.rate is None:  # of a folder, only the files that are kept are opened
        needed = [stretch.first + k for stretch, _ in wanted for k in range(stretch.count)]
        frames = ((k, frame) for k, _, frame in source.picked(needed))
    for k, frame in frames:
        if current is None:
            return
        stretch, split = current
        if k < stretch.first:
            continue
        images.append(shrink(frame, config.height))
        if len(images) == stretch.count:
            times = survey.times[stretch.first : stretch.first + stretch.count]
            yield write_clip(folder, split, f"{stretch.video:03d}-{stretch.first:06d}", images, times)
            current, images = next(pending, None), []


def _write_labeled_clips(
    folder: Path,
    config: FootageConfig,
    table: IdTable,
    footage: Mapping[Path, FrameSource],
    surveys: Sequence[Survey],
    score_all: bool,
) -> tuple[list[Labeled], str]:
    """Write the clips around labeled frames, and return them with their label mapping.

    The first `for_oracle` fraction of the evaluation clips goes to the split "train", for the supervised oracle.
    """
    given = filter(None, (config.labels, config.train_labels))
    matches = {labels: match_footage(labels, [*footage], [*footage.values()]) for labels in given}
    reader = LabelReader(joined(*(found.labels.values() for found in matches.values())), table)
    for sentence in (*(note for found in matches.values() for note in found.notes), *reader.sentences()):
        print(f"{folder.name}: {sentence}")
    scored: list[LabeledClip] = []
    splits: dict[int, str] = {}
    if config.labels is not None:
        length = max(config.clip_frames, SCORED_CLIP_FRAMES if score_all else 0)
        longer = config.model_copy(update={"clip_frames": length})
        scored = _plan_labeled(longer, matches[config.labels], footage, surveys, keep_all=score_all)
        share = 0.0 if score_all else config.labels.for_oracle
        for_oracle = len(scored) if share == 1 else round(share * (len(scored) - 1))
        held_out = merge_clips(scored[for_oracle:], length)
        scored = merge_clips(scored[:for_oracle], length)
        splits = {id(plan): "train" for plan in scored} | {id(plan): "val" for plan in held_out}
        scored += held_out
        if held_out:
            lacking = {plan.video for plan in scored} - {plan.video for plan in held_out}
            names = [path.name for v, path in enumerate(footage) if v in lacking]
            count = sum(len(plan.labels) for plan in held_out)
            print(f"{folder.name}: {describe_scored_labels(count, len(matches[config.labels].labels), names)}")
    plans = list(scored)
    if config.train_labels is not None:
        trained = _plan_labeled(config, matches[config.train_labels], footage, surveys, scored, keep_all=True)
        plans += merge_clips(trained, config.clip_frames)
    kept = []
    for v, source in enumerate(footage.values()):
        own = [plan for plan in plans if plan.video == v]
        small = partial(shrink, height=config.height)
        for plan, indices, times, images in read_clips(source, own, config.rate, small):
            size = (images[0].shape[1], images[0].shape[0])
            resized = {
                indices.index(k): cv2.resize(
                    reader.read(path, source.size_of(indices[0])), size, interpolation=cv2.INTER_NEAREST_EXACT
                )
                for k, path in plan.labels.items()
            }
            name, split = f"{v:03d}-labeled-{indices[0]:06d}", splits.get(id(plan), "train")
            is_apart = config.labels_apart and id(plan) not in splits
            clip = write_clip(folder / APART if is_apart else folder, split, name, images, np.array(times), resized)
            kept.append(Labeled(v, clip, is_apart))
    return kept, reader.labels


def _plan_labeled(
    config: FootageConfig,
    labels: Matches[tuple[int, int]],
    footage: Mapping[Path, FrameSource],
    surveys: Sequence[Survey],
    scored: Sequence[LabeledClip] = (),
    keep_all: bool = False,
) -> list[LabeledClip]:
    """Plan the clips around the frames of one label folder, without overlapping the evaluation clips `scored`.

    With `keep_all`, a frame that is too close to a cut for a clip, or lies within one of those, is kept alone.
    """
    plans: list[LabeledClip] = []
    alone: list[Path] = []
    sources = [*footage.values()]
    for v, known in enumerate(by_video(labels, len(sources))):
        step = max(1, round((sources[v].rate or config.rate) / config.rate))
        sampled = surveys[v].indices
        starts = np.flatnonzero(shot_starts(surveys[v], config))
        cuts = [(int(sampled[k - 1]) if k else -1, int(sampled[k])) for k in starts]
        taken = [plan for plan in scored if plan.video == v]
        rate = None if surveys[v].are_photos else sources[v].rate or config.rate
        check_apart(known, {k: file for plan in taken for k, file in plan.labels.items()}, rate)
        cuts += [(plan.indices[0] - 1, plan.indices[-1] + 1) for plan in taken]
        own = plan_clips(v, known, step, config.clip_frames, cuts)
        single = sorted(known.keys() - {k for plan in own for k in plan.labels})
        if keep_all or sources[v].rate is None:
            own, single = [*own, *(LabeledClip(v, (k,), {k: known[k]}) for k in single)], []
        plans += own
        alone += [known[k] for k in single]
    if alone:
        print(
            f"left out {counted(len(alone), 'labeled frame')}, first {alone[0]}: so close to a cut, "
            f"fewer than {MIN_CLIP_FRAMES} frames certainly belong to the same shot"
        )
    return plans


def write_clip(
    folder: Path,
    split: str,
    name: str,
    images: list[np.ndarray],
    times: np.ndarray,
    labels: Mapping[int, np.ndarray] = MappingProxyType({}),
) -> Video:
    """Write one clip as a zip file of JPEGs, and PNGs of the labels that exist."""
    base = f"{split}/{name}.zip"
    members = {f"{k:04d}.jpg": jpeg_bytes(image) for k, image in enumerate(images)}
    members |= {f"{k:04d}.png": png_bytes(label) for k, label in labels.items()}
    write_zip(folder / base, members.items())
    frames = tuple(
        Frame(f"{base}!{k:04d}.jpg", f"{base}!{k:04d}.png" if k in labels else None, round(float(t), 6))
        for k, t in enumerate(times)
    )
    return Video(name, split, (images[0].shape[0], images[0].shape[1]), frames)


def shrink(frame: np.ndarray, height: int) -> np.ndarray:
    """Resize an (H, W, 3) uint8 frame to at most `height` rows, keeping its proportions."""
    if frame.shape[0] <= height:
        return frame
    return cv2.resize(frame, (round(frame.shape[1] * height / frame.shape[0]), height), interpolation=cv2.INTER_AREA)


FOOTAGE = DatasetSpec(config=FootageConfig, prepare=prepare, inputs=input_paths, version=5, check_classes=check_classes)
