"""Which videos the clips of an adaptation were taken from, so that both are found again after a move."""

import logging
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from crossfade.core.errors import UserError
from crossfade.core.files import read_note, write_json
from crossfade.data.dataset import Place
from crossfade.data.files import forget_files
from crossfade.data.manifest import Manifest, Video
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import open_videos
from crossfade.labels.matches import counted
from crossfade.media.folders import real_path
from crossfade.media.thumbnails import Thumbnail, thumbnail
from crossfade.media.video.identity import content_id, find_video, likeness, possible_paths
from crossfade.media.video.moments import Moment
from crossfade.pipeline.adaptation.layout import HISTORY, WORK, Parts
from crossfade.teachers.answers.frames import FrameFinder

_log = logging.getLogger(__name__)

VIDEOS = "videos.json"
"""The file in `WORK` with the videos of the clips: their paths in the last adaptation, their contents and batches."""


class Recorded(NamedTuple):
    """A video of an adaptation: its absolute path at that time, its `content_id` if that is known, and its batch."""

    path: Path
    content: str | None
    batch: int = 0


def record_videos(result: Path, videos: Sequence[Path], config: FootageConfig) -> None:
    """Note from which videos the clips of a result have just been taken."""
    rows = [[str(video), content_id(video), config.batch_of(k)] for k, video in enumerate(videos)]
    if read_note(result / WORK / VIDEOS) != (known := {"videos": rows, "rate": config.rate}):
        write_json(result / WORK / VIDEOS, known, checked=True)


def notice_replaced(result: Path) -> None:
    """Read the footage again if a video has new content at the same size and time: some cameras lack a clock."""
    known = {Path(path): content for path, content, _ in _kept_videos(result) if content}
    if any(path.exists() and content_id(path) != content for path, content in known.items()):
        forget_files(Parts.of(result).footage)


def recorded_videos(result: Path) -> list[Recorded]:
    """List the videos of a result's clips in the order of their numbers; raises UserError if they are not known."""
    if "patterns" in (known := _note(result)):
        return [Recorded(path, None) for pattern in known["patterns"] for path in _matches(pattern, result)]
    return [Recorded(Path(path), content, batch) for path, content, batch in known["videos"]]


def recorded_rate(result: Path) -> float:
    """Return the frames per second of a result's clips."""
    return float(_note(result)["rate"])


def _note(result: Path) -> dict[str, Any]:
    if (known := read_note(file := result / WORK / VIDEOS)) is None:
        raise UserError(f"{file} is damaged or missing: repeat crossfade adapt, which makes it again")
    return known


def present_videos(result: Path) -> list[Path]:
    """Find the videos of a result, also after a move; raises UserError if one is gone."""
    return [
        find_video(video.path, video.content, result, lambda _: True).absolute() for video in recorded_videos(result)
    ]


def write_history(result: Path, new: Path, answers: Mapping[str, Any] | None = None) -> None:
    """Note the videos of a result's clips below the folder `new`, and the `answers` if they are known."""
    known = {} if answers is None else {"learned": answers}
    write_json(new / WORK / HISTORY, {"videos": _kept_videos(result), **known}, checked=True)


def _kept_videos(result: Path) -> list[tuple[str, str | None, int]]:
    """List the path, the content and the batch of each video of the clips; none if their record is damaged."""
    try:
        return [(str(each.path), each.content, each.batch) for each in recorded_videos(result)]
    except UserError:
        return []


def with_earlier_videos(patterns: Sequence[str], result: Path) -> tuple[list[str], tuple[int, ...]]:
    """Add the videos that a result's model is from to some patterns, and return these with their `batches`.

    Raises:
        UserError: one of them is missing, without which the new model would forget what only that one shows.
    """
    known = read_note(result / WORK / HISTORY)
    if not (earlier := _kept_videos(result) if known is None else known["videos"]):
        return [*patterns], ()
    named, found = [*open_videos(patterns)[0]], dict[Path, int]()
    by_content = {content_id(video): video for video in reversed(named)}
    for former, content, batch in earlier:
        try:
            found[by_content.get(content or "") or find_video(Path(former), content, result, lambda _: True)] = batch
        except UserError as error:
            raise UserError(f"{error}; a new --out starts without it") from error
    # A link keeps its own name, by which labels refer to it.
    batch_of, given = {real_path(video): batch for video, batch in found.items()}, [*map(real_path, named)]
    if kept := [video.absolute() for video in found if real_path(video) not in given]:
        said = f"the earlier footage of {result} stays among the inputs: {counted(len(kept), 'video')}, first {kept[0]}"
        print(f"{said}; a new --out starts without it", flush=True)
    new = max(batch_of.values(), default=-1) + 1
    batches = tuple(batch_of.get(real_path(video), new) for video in (*given, *kept))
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
    folder, videos, known = Parts.of(result).footage, [each.path for each in recorded_videos(result)], _note(result)
    clips = Manifest.load(folder)
    # A pattern may match other videos than it did, which would shift their numbers.
    is_listed = [*map(str, videos)] == known.get("patterns", [*map(str, videos)])
    has_same_names = [video.name for video in videos] == known.get("names", [])[: len(videos)]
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
