"""The rule by which an answer finds its frame.

It belongs to the frame that shows its picture. If several do, as with a fixed camera, that at its time comes first,
unless one nearby shows it exactly. An answer without a picture belongs to the frame with its video and its time.
"""

import math
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple, Self, final

import numpy as np

from crossfade.core.progress import ProgressBar
from crossfade.media.folders import real_path
from crossfade.media.thumbnails import Thumbnail, difference, from_text, thumbnail, to_text
from crossfade.media.video.identity import likeness
from crossfade.media.video.moments import CLIP_RATE, TIME_TOLERANCE, Moment
from crossfade.media.video.reader import open_frames
from crossfade.teachers.answers.file import Answer, editing_answers

Rank = tuple[float, ...]
"""How badly a frame fits an answer."""
NO_MATCH: Rank = (math.inf,)
MAX_SHIFT = 50
"""By so many frames, an answer follows its photo among look-alikes when others are added or removed."""
RECENT = 6
"""Among so many frames of a video with up to 60 a second, one is kept if they lie within a clip."""


class Seen(NamedTuple):
    """What an answer says about its frame."""

    video: str
    seconds: float | None
    picture: str | None

    @classmethod
    def of(cls, answer: Answer) -> Self:
        """Take it from an answer."""
        return cls(answer.video, answer.seconds, answer.picture)

    def is_at(self, moment: Moment) -> bool:
        """Tell whether a frame has this time, in whichever video."""
        return self.seconds is not None and abs(self.seconds - moment.seconds) <= TIME_TOLERANCE

    def rank(self, moment: Moment, small: Thumbnail) -> Rank:
        """Rate a frame with the thumbnail `small`; the lowest rank wins."""
        if self.picture is None:
            fits = self.is_at(moment) and real_path(Path(self.video)) == real_path(Path(moment.video))
            return (0,) if fits else NO_MATCH
        if (apart := difference(from_text(self.picture), small)) > 1:
            return NO_MATCH
        return (0, -likeness(moment.video, self.video), apart) if self.is_at(moment) else (1, apart)


@final
class FrameFinder:
    """Some frames of videos; `thumbnail` computes that of the frame at a position among the `moments`."""

    def __init__(self, moments: Sequence[Moment], thumbnail: Callable[[int], Thumbnail]) -> None:
        self.moments, self.thumbnail = moments, cache(thumbnail)
        self.best = cache(self._best)

    def find(self, answer: Answer) -> int | None:
        """Return the position of an answer's frame, if it is among these."""
        return self.best(Seen.of(answer))

    def in_time(self, seen: Seen) -> int | None:
        """Look only among the frames with the right time, which most often saves reading the others."""
        return self._among(seen, (k for k, moment in enumerate(self.moments) if seen.is_at(moment)))

    def _best(self, seen: Seen) -> int | None:
        k = self.in_time(seen)
        if seen.picture is None:
            return k
        if k is None:
            return self._among(seen, range(len(self.moments)))
        nearby = sorted(range(len(self.moments))[max(k - MAX_SHIFT, 0) : k + MAX_SHIFT + 1], key=lambda j: abs(j - k))
        return next((j for j in nearby if to_text(self.thumbnail(j)) == seen.picture), k)

    def _among(self, seen: Seen, some: Iterable[int]) -> int | None:
        rank, k = min(((seen.rank(self.moments[k], self.thumbnail(k)), k) for k in some), default=(NO_MATCH, 0))
        return k if rank < NO_MATCH else None


def search_videos(videos: Sequence[Path], wanted: Collection[Seen]) -> dict[Seen, tuple[np.ndarray, list[Seen]]]:
    """Find frames (H, W, 3) in whole videos, each with the `RECENT` frames that end with it.

    The videos are read once, and only until each frame was seen at its time.
    """
    ranks, found = dict.fromkeys(wanted, NO_MATCH), {}
    likeliest = sorted(videos, key=lambda video: -max(likeness(str(video), seen.video) for seen in wanted))
    with ProgressBar("looking for the frames of answers", len(videos)) as bar:
        for video in likeliest:
            recent = deque[Seen](maxlen=1 if video.is_dir() else RECENT)  # a clip skips no frame of a folder
            for moment, frame in _all_frames(video):
                small = thumbnail(frame)
                recent.append(Seen(*moment, to_text(small)))
                for seen, best in [*ranks.items()]:
                    if (rank := seen.rank(moment, small)) < best:
                        ranks[seen], found[seen] = rank, (frame, [*recent])
                        # Of two recordings of a fixed camera, the answer's own may be yet to come.
                        if seen.is_at(moment) and (seen.video == moment.video or Path(seen.video) not in videos):
                            del ranks[seen]
                if not ranks:
                    return found
            bar.advance()
    return found


def add_pictures(file: Path, frames: FrameFinder, reviews: Collection[str]) -> None:
    """Give the answers of some reviews that have no picture that of their frame, if it is among `frames`."""
    with editing_answers(file) as answers:
        for n, answer in enumerate(answers):
            if answer.picture is None and answer.review in reviews and (k := frames.find(answer)) is not None:
                answers[n] = answer.model_copy(update={"picture": to_text(frames.thumbnail(k))})


def _all_frames(video: Path) -> Iterator[tuple[Moment, np.ndarray]]:
    """Yield also the frames between those that are trained on, because trimming a video changes which these are."""
    source = open_frames(video, partly=True)
    for _, seconds, frame in source.sampled(CLIP_RATE if source.rate is None else 1 / TIME_TOLERANCE):
        yield Moment(str(video), round(seconds, 6)), frame
