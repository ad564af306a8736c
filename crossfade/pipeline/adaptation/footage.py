"""Which videos the clips of an adaptation were taken from, so that both are found again after a move."""

import logging
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from crossfade.core.errors import UserError
from crossfade.core.files import read_note, write_json
from crossfade.core.steps import inputs_of
from crossfade.data.dataset import Place
from crossfade.data.manifest import Manifest, Video
from crossfade.datasets.footage.files import open_videos
from crossfade.labels.matches import counted
from crossfade.media.folders import real_path
from crossfade.media.thumbnails import Thumbnail, thumbnail
from crossfade.media.video.identity import content_id, find_video, likeness, possible_paths
from crossfade.media.video.moments import Moment
from crossfade.pipeline.adaptation.layout import HISTORY, WORK
from crossfade.teachers.answers.frames import FrameFinder

_log = logging.getLogger(__name__)

FOOTAGE, VIDEOS = "footage", "videos.json"
"""The folder of the clips in `WORK`, and the file there with the paths that the videos had in the last adaptation."""


class Recorded(NamedTuple):
    """A video of an adaptation: its absolute path at that time, and its `content_id` if that was recorded."""

    path: Path
    content: str | None


def record_paths(folder: Path, videos: Sequence[Path]) -> None:
    """Note the paths of the videos beside their clips. They are no input of a step, so that a move repeats none."""
    known = {"paths": [str(video) for video in videos]}
    if read_note(folder / VIDEOS) != known:
        write_json(folder / VIDEOS, known, checked=True)


def recorded_videos(result: Path) -> list[Recorded]:
    """List the videos of a result's clips in the order of their numbers; raises UserError if they are not known."""
    folder = result / WORK / FOOTAGE
    inputs = inputs_of(folder)
    if "contents" not in inputs:  # it has the patterns that were typed
        return [Recorded(path, None) for pattern in inputs["options"]["videos"] for path in _matches(pattern, result)]
    if (known := read_note(folder / VIDEOS)) is None:
        raise UserError(f"{folder / VIDEOS} is damaged or missing: repeat crossfade adapt, which makes it again")
    return [Recorded(Path(path), content) for path, content in zip(known["paths"], inputs["contents"], strict=True)]


def present_videos(result: Path) -> list[Path]:
    """Find the videos of a result, also after a move; raises UserError if one is gone."""
    return [find_video(*video, result, lambda _: True).absolute() for video in recorded_videos(result)]


def write_history(result: Path, new: Path, answers: Mapping[str, Any] | None = None) -> None:
    """Note the videos of a result's clips below the folder `new`, and the `answers` if they are known."""
    known = {} if answers is None else {"learned": answers}
    write_json(new / WORK / HISTORY, {"videos": _kept_videos(result), **known}, checked=True)


def _kept_videos(result: Path) -> list[tuple[str, str | None, int]]:
    """List the path, the content and the batch of each video of the clips; none if their record is damaged."""
    try:
        videos, batches = recorded_videos(result), inputs_of(result / WORK / FOOTAGE)["options"].get("batches")
    except UserError:
        return []
    return [(str(each.path), each.content, batches[k] if batches else 0) for k, each in enumerate(videos)]


def with_earlier_videos(patterns: Sequence[str], result: Path) -> tuple[list[str], tuple[int, ...]]:
    """Add the videos that a result's model is from to some patterns, and return these with their `batches`."""
    known = read_note(result / WORK / HISTORY)
    if not (earlier := _kept_videos(result) if known is None else known["videos"]):
        return [*patterns], ()
    named, batch_of, gone = [*open_videos(patterns)[0]], dict[Path, int](), []
    by_content = {content_id(video): video for video in reversed(named)}
    for former, content, batch in earlier:
        try:
            path = by_content.get(content or "") or find_video(Path(former), content, result, lambda _: True)
            batch_of[real_path(path)] = batch
        except UserError:
            gone.append(former)
    if gone:
        _log.warning(
            "earlier footage is no longer among the inputs, because it cannot be found: %s, first %s. The new model "
            "may forget what only that shows: to keep it, stop now, and put it back",
            counted(len(gone), "video"), gone[0],
        )  # fmt: skip
    given = [*map(real_path, named)]
    if kept := [video for video in batch_of if video not in given]:
        said = f"the earlier footage of {result} stays among the inputs: {counted(len(kept), 'video')}, first {kept[0]}"
        print(f"{said}; a new --out starts without it", flush=True)
    new = max(batch_of.values(), default=-1) + 1
    batches = tuple(batch_of.get(video, new) for video in (*given, *kept))
    return [*patterns, *map(str, kept)], batches if any(batches) else ()


def video_number(clip: Video) -> int:
    """Return the position of a clip's video among all, with which the name of the clip begins."""
    return int(clip.name.partition("-")[0])


def moment_of(place: Place, videos: Sequence[Path]) -> Moment:
    """Return the video and the time of a frame of a clip."""
    clip, k = place
    return Moment(str(videos[video_number(clip)]), clip.frames[k].time)


def thumbnail_of(place: Place, clips: Manifest) -> Thumbnail:
    """Shrink a frame of a clip as it is stored, whatever the size at which a model reads it."""
    clip, k = place
    return thumbnail(clips.image(clip.frames[k].image))


def last_kept_frames(result: Path) -> FrameFinder:
    """Open the frames that the last adaptation kept; raises UserError if they or their videos are not known."""
    folder, videos = result / WORK / FOOTAGE, [video.path for video in recorded_videos(result)]
    clips, inputs = Manifest.load(folder), inputs_of(folder)
    # A pattern may match other videos than it did, which would shift their numbers.
    is_listed = "contents" in inputs or [*map(str, videos)] == inputs["options"]["videos"]
    has_same_names = [video.name for video in videos] == [name for name, *_ in inputs["files"][: len(videos)]]
    if not (is_listed or has_same_names) or max(map(video_number, clips.videos)) >= len(videos):
        raise UserError(f"it is not known from which videos the clips in {folder} were taken")
    kept = [(clip, k) for clip in clips.videos for k in range(len(clip.frames))]
    return FrameFinder([moment_of(place, videos) for place in kept], lambda k: thumbnail_of(kept[k], clips))


def _matches(pattern: str, result: Path) -> list[Path]:
    """List the former paths of the videos that a pattern matches, also if they have moved; without any, itself."""
    for place in possible_paths(Path(pattern), result):
        try:
            found, _ = open_videos([str(place)])
        except UserError:  # there is no video at this place
            continue
        same = likeness(pattern, str(place))
        return [Path(*Path(pattern).parts[:-same], *video.parts[len(place.parts) - same :]) for video in found]
    return [Path(pattern)]
