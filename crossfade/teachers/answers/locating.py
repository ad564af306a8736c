"""Give answers their frames and classes in a target, and say why any of them cannot be used."""

import hashlib
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, final

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json, write_png
from crossfade.core.steps import make_once
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE, LabelSpace
from crossfade.data.manifest import Frame, Video
from crossfade.media.thumbnails import thumbnail, to_text
from crossfade.media.video.identity import content_id, possible_paths
from crossfade.media.video.moments import Moment
from crossfade.media.video.reader import open_frames
from crossfade.teachers.answers.file import Answer, describe_left_out
from crossfade.teachers.answers.frames import FrameFinder, Seen, search_videos
from crossfade.teachers.base import LabeledPoint

FOLDER, FOUND = "answered_frames", "found.json"
"""The folder in a teacher's cache with the frames that were read from videos, and the list of those of one search."""


class Found(NamedTuple):
    """The frame of an answer, and what a new answer about it would record."""

    place: Place
    seen: Seen


@dataclass(frozen=True)
class Located:
    """The answers that can be used, in their order, and the number of the others by the reason."""

    points: dict[Answer, LabeledPoint]
    unused: Counter[str]

    @property
    def labeled(self) -> dict[Answer, LabeledPoint]:
        """The `points` without "can't tell"."""
        return {answer: point for answer, point in self.points.items() if point.label != IGNORE}

    @property
    def sentences(self) -> list[str]:
        """What the user is told."""
        used = self.labeled
        by_path = sum(answer.picture is None for answer in used)
        assumed = f"; assumed: the video of the {by_path} without a `picture` has not changed" if by_path else ""
        said = [f"the teacher gets {len(used)} answers of crossfade review{assumed}"] if used else []
        return said + ([describe_left_out(self.unused, "not used")] if self.unused else [])


@final
class Locator:
    """Looks for answers among the frames of a data set, and then in its videos, of which it keeps only some frames."""

    def __init__(
        self, target: Domain, videos: Sequence[Path], cache: Path, video_of: Callable[[Video], str] = lambda clip: ""
    ) -> None:
        """`video_of` names the video that a clip of the data set was taken from, where that is known."""
        self._target, self._videos, self._cache = target, videos, cache.absolute() / FOLDER
        self._kept = [(clip, k) for clip in target.manifest.videos for k in range(len(clip.frames))]
        moments = [Moment(video_of(clip), clip.frames[k].time) for clip, k in self._kept]
        images = [clip.frames[k].image for clip, k in self._kept]
        self._finder = FrameFinder(moments, lambda k: thumbnail(target.manifest.image(images[k])))
        self._found: dict[Seen, Found | None] = {}
        self._before: dict[Seen, list[Seen]] = {}

    def kept(self, place: Place) -> Found:
        """Describe a frame of the data set."""
        return self._kept_at(self._kept.index(place))

    def frames(self, answers: Sequence[Answer]) -> list[Found | None]:
        """Find the frame of each answer; None if the footage lacks it."""
        new = [seen for seen in dict.fromkeys(map(Seen.of, answers)) if seen not in self._found]
        read = self._search([seen for seen in new if not self._is_kept(seen)])
        for seen in new:
            found = read.get(seen)
            if found is None or self._is_kept(found.seen):
                k = self._finder.best(seen if found is None else found.seen)
                found = None if k is None else self._kept_at(k)
            self._found[seen] = found
            if found is not None:
                self._found.setdefault(found.seen, found)
        return [self._found[Seen.of(answer)] for answer in answers]

    def locate(self, answers: Sequence[Answer], space: LabelSpace, splits: Collection[str] | None = None) -> Located:
        """Convert answers for a teacher; with `splits`, without those that show a frame of any other split."""
        located = Located({}, Counter())
        for answer, found in zip(answers, self.frames(answers), strict=True):
            name, label = answer.label, space.id_of(answer.label)
            if name is not None and label == IGNORE:
                reason = f"there is no class '{name}' (if it was renamed, give the class as \"NEW = {name}\")"
            elif found is None and answer.picture is None:
                reason = "they have no `picture`, and the footage has no frame with their `video` and `seconds`"
            elif found is None:
                reason = f"their picture is no longer in the footage (they teach again with {answer.video} as it was)"
            elif splits is not None and self._is_held_out(found, splits):
                reason = "their frame is held out of training"
            else:
                point = LabeledPoint(found.place, answer.x, answer.y, label, answer.stroke, answer.region)
                located.points.pop(answer, None)  # an answer that is given again lies on top again
                located.points[answer] = point
                continue
            if name is not None:
                located.unused[reason] += 1
        return located

    def _kept_at(self, k: int) -> Found:
        return Found(self._kept[k], Seen(*self._finder.moments[k], to_text(self._finder.thumbnail(k))))

    def _is_kept(self, seen: Seen) -> bool:
        return self._finder.in_time(seen) is not None

    def _is_held_out(self, found: Found, splits: Collection[str]) -> bool:
        """Tell whether a frame is one of another split, or lies between two of these."""
        near = self._finder.best(found.seen), *map(self._finder.in_time, self._before.get(found.seen, ()))
        return any(k is not None and self._kept[k][0].split not in splits for k in near)

    def _search(self, wanted: Sequence[Seen]) -> dict[Seen, Found]:
        """Read frames from the videos, each as a clip of its own. The search is cached, as it may take minutes."""
        if not wanted or not self._videos:
            return {}
        inputs = {"wanted": [*map(list, wanted)], "videos": [[str(each), content_id(each)] for each in self._videos]}
        folder = self._cache / _name(repr(inputs).encode())

        def search() -> None:
            rows = []
            for seen, (image, recent) in search_videos(self._videos, wanted).items():
                write_png(folder / f"{(name := _name(image.tobytes()))}.png", image)
                rows.append([seen, recent, name, image.shape[:2]])
            write_json(folder / FOUND, {"frames": rows})

        make_once(folder, inputs, search)
        found = {}
        for seen, (*before, now), name, size in read_json(folder / FOUND)["frames"]:
            clip = Video(name, self._target.splits[0], tuple(size), (Frame(str(folder / f"{name}.png"), None, 0.0),))
            found[Seen(*seen)] = Found((clip, 0), Seen(*now))
            self._before[Seen(*now)] = [Seen(*each) for each in before]
        return found


def named_videos(answers: Sequence[Answer], folder: Path) -> Iterator[Path]:
    """Find the videos of some answers where they were, or where they have moved along with a folder."""
    for video in dict.fromkeys(answer.video for answer in answers):
        for path in possible_paths(Path(video), folder):
            try:
                open_frames(path, partly=True)
            except UserError:  # there is no video at this place
                continue
            yield path
            break


def _name(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]
