"""The clips that the page of a review shows, as JPEGs. They are cached, because decoding long videos takes time."""

import json
import zipfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, jpeg_bytes, write_zip
from crossfade.core.progress import ProgressBar
from crossfade.datasets.footage.index import shrink
from crossfade.media.thumbnails import same_picture, thumbnail, to_text
from crossfade.media.video.identity import find_video
from crossfade.media.video.moments import Moment, read_clips
from crossfade.review.predictions import Predictions
from crossfade.teachers.answers.frames import Seen, search_videos

CACHE = ".clips.zip"
MAX_STILL_HEIGHT, MAX_CLIP_HEIGHT = 1440, 540
"""Maximum height in pixels of the frame to label, which the page magnifies, and of the frames around it."""


@dataclass(frozen=True)
class Pictures:
    """One clip: the index of the reviewed frame in its video, the JPEGs, and that frame's position among them."""

    index: int
    jpegs: list[bytes]
    center: int


def read_pictures(predictions: Predictions, folder: Path) -> list[Pictures]:
    """Return the clip of each frame of the predictions, from the cache in `folder` or else from the videos.

    Raises:
        UserError: a video is gone, or is not the one that was segmented.
    """
    try:
        with zipfile.ZipFile(folder / CACHE) as archive:
            return _unpack(archive.read, predictions.id)
    except DAMAGED_ZIP:  # The cache may also be missing, or belong to other predictions.
        members = dict(_encode_clips(predictions, present_moments(predictions, folder)))
    write_zip(folder / CACHE, members.items())
    return _unpack(members.__getitem__, predictions.id)


def present_moments(predictions: Predictions, folder: Path) -> list[Moment]:
    """Return the moments of the predictions in a folder with the paths that their videos have now; see `find_video`.

    Raises:
        UserError: a video is gone.
    """

    def shows(k: int, video: Path) -> bool:
        try:
            clip = next(read_clips([Moment(str(video), predictions.moments[k].seconds)], predictions.rate), None)
        except UserError:  # it only has the name of the video
            return False
        return clip is not None and same_picture(thumbnail(clip.frames[clip.center]), predictions.thumbnails[k])

    paths: dict[str, str] = {}
    for k, (video, _) in enumerate(predictions.moments):
        if video not in paths:
            paths[video] = str(find_video(Path(video), predictions.contents.get(video), folder, partial(shows, k)))
    moments = [Moment(paths[video], seconds) for video, seconds in predictions.moments]
    shifted = {
        k: Seen(*moment, to_text(predictions.thumbnails[k]))
        for k, moment in enumerate(moments)
        if Path(moment.video).is_dir() and not shows(k, Path(moment.video))
    }
    # The time of a photo is its position in the folder, which changes when others come or go.
    folders = sorted({Path(seen.video) for seen in shifted.values()})
    found = search_videos(folders, shifted.values()) if shifted else {}
    for k, seen in shifted.items():
        if seen in found:
            now = found[seen][1][-1]
            moments[k] = Moment(now.video, now.seconds or 0.0)
    return moments


def _unpack(read: Callable[[str], bytes], name: str) -> list[Pictures]:
    return [
        Pictures(index, [read(f"{k}-{n}.jpg") for n in range(count)], center)
        for k, (index, count, center) in enumerate(json.loads(read(f"{name}.json")))
    ]


def _encode_clips(predictions: Predictions, moments: Sequence[Moment]) -> Iterator[tuple[str, bytes]]:
    about = {}
    with ProgressBar("reading the videos", len(moments)) as bar:
        for clip in read_clips(moments, predictions.rate):
            seen = thumbnail(clip.frames[clip.center])
            for k, moment in enumerate(moments):  # two copies of a video may have become one
                if moment == clip.moment and same_picture(seen, predictions.thumbnails[k]):
                    for n, frame in enumerate(clip.frames):
                        height = MAX_STILL_HEIGHT if n == clip.center else MAX_CLIP_HEIGHT
                        yield f"{k}-{n}.jpg", jpeg_bytes(shrink(frame, height), 90)
                    about[k] = clip.index, len(clip.frames), clip.center
            bar.advance()
    if missing := [moment for k, moment in enumerate(moments) if k not in about]:
        raise UserError(
            f"{missing[0].video} has changed since the models segmented it: put the earlier one back, or repeat the "
            "command that made this folder"
        )
    yield f"{predictions.id}.json", json.dumps([about[k] for k in sorted(about)]).encode()
