"""Find the frame that an answer was given on, by its time and its picture."""

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from functools import cache
from pathlib import Path
from typing import final

from crossfade.data.answers import Answer, editing_answers
from crossfade.data.folders import real_path
from crossfade.data.thumbnails import Thumbnail, difference, from_text, to_text
from crossfade.data.video.moments import Moment
from crossfade.review.videos import likeness

DIGITS = 4
"""The decimal places to which seconds are compared."""


@final
class FrameFinder:
    """Some frames of videos; `thumbnail` computes that of the frame at a position among the `moments`."""

    def __init__(self, moments: Sequence[Moment], thumbnail: Callable[[int], Thumbnail]) -> None:
        self._moments, self.thumbnail = moments, cache(thumbnail)
        self._by_time: dict[float, list[int]] = defaultdict(list)
        for k, moment in enumerate(moments):
            self._by_time[round(moment.seconds, DIGITS)].append(k)
        self._find = cache(self._search)

    def at_time_of(self, answer: Answer) -> list[int]:
        """Return the positions of the frames that have an answer's time, in any of the videos."""
        return self._at(answer.seconds)

    def find(self, answer: Answer) -> int | None:
        """Return the position of the frame with an answer's time and picture, or else None.

        An answer without a picture is matched by the path of its video.
        """
        return self._find(answer.video, answer.seconds, answer.picture)

    def _at(self, seconds: float | None) -> list[int]:
        return [] if seconds is None else self._by_time.get(round(seconds, DIGITS), [])

    def _search(self, video: str, seconds: float | None, picture: str | None) -> int | None:
        names = {k: self._moments[k].video for k in self._at(seconds)}
        if picture is None:
            return next((k for k, name in names.items() if real_path(Path(name)) == real_path(Path(video))), None)
        differences = {k: difference(from_text(picture), self.thumbnail(k)) for k in names}
        same = [k for k in names if differences[k] <= 1]
        return min(same, key=lambda k: (-likeness(names[k], video), differences[k]), default=None)


def add_pictures(file: Path, frames: FrameFinder, reviews: Collection[str]) -> None:
    """Give the answers of some reviews that have no picture that of their frame, if it is among `frames`."""
    with editing_answers(file) as answers:
        for n, answer in enumerate(answers):
            if answer.picture is None and answer.review in reviews and (k := frames.find(answer)) is not None:
                answers[n] = answer.model_copy(update={"picture": to_text(frames.thumbnail(k))})
