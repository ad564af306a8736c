"""One camera of a robot's recording as a video: an image topic of a ROS 1 bag, a ROS 2 bag or an MCAP file."""

import logging
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice, pairwise
from pathlib import Path
from statistics import median_low
from typing import Any, NamedTuple, final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.media.value_range import VideoRange
from crossfade.media.video.bag_files import Bag, DamagedBagError, Topic, open_bag
from crossfade.media.video.decoding import SAMPLED_FRAMES
from crossfade.media.video.ros_images import ASSUMED_BGR, COMPRESSED, RAW, pixels_of
from crossfade.media.video.sizes import usual_size
from crossfade.media.video.source import DEFAULT_FRAME_RATE, TimedFrames
from crossfade.media.video.tracks import dotted, split_track

RUN_LENGTH = 4
"""Successive messages that are read at each sampled place, for the time between them."""
NANOSECONDS = 10**9
"""The unit of a bag's times, per second."""

_log = logging.getLogger(__name__)


class _Times(NamedTuple):
    """Nanoseconds at which a frame was taken, as its header says (0: unknown), and at which it was recorded."""

    taken: int
    recorded: int


@final
class BagFrames(TimedFrames[Any]):
    """The images of one topic, at the times in their headers; arguments as in `open_frames`.

    Raises:
        UserError: the bag is damaged, it does not have the topic, it has several and none is named, or the images
            cannot be decoded.
    """

    def __init__(self, path: Path, partly: bool = False, own_sizes: bool = False) -> None:
        super().__init__(path, partly, own_sizes)
        self._file, wanted = split_track(path)
        with open_bag(self._file, partly) as bag:
            if bag.is_cut:
                self._report_damage(f"{self._file} is truncated")
            self._name = _choose_topic(self._file, bag.topics, wanted)
            self._topic = bag.topics[self._name]
            self.count = self._topic.messages
            runs, messages = self._sample(bag)
        self._set_rate(runs)
        if wanted is None:
            self._note(f"read the topic {self._name} of {self._file}: {self.count} frames, {self.rate:.3g} per second")
        images = self._decode_samples(messages)
        self.size = usual_size((image.shape[0], image.shape[1]) for image in images)
        self._range = VideoRange(str(path), self._note, (image for image in images if image.dtype != np.uint8))
        self._previous: np.ndarray | None = None
        self._to_8_bit_rgb(images[0])  # so that its notes come before any work

    def _sample(self, bag: Bag) -> tuple[list[list[_Times]], list[Any]]:
        """Return the times of runs of messages from all over the topic, with its last one, and a message of each."""
        first, last = next(self._messages(bag))[0], self._last_times(bag)
        runs, messages = [], []
        for k in range(SAMPLED_FRAMES + 1):
            start = first.recorded + (last.recorded - first.recorded) * k // SAMPLED_FRAMES
            run = [*islice(self._messages(bag, start), RUN_LENGTH)]
            runs.append([times for times, _ in run])
            messages += [message for _, message in run[:1]]
        return [*runs, [last]], messages

    def _last_times(self, bag: Bag) -> _Times:
        """Find the topic's last message in ever longer ends of the bag."""
        reach = NANOSECONDS
        while not (found := [times for times, _ in self._messages(bag, max(0, bag.end - reach))]) and reach < bag.end:
            reach *= 4
        return found[-1]

    def _set_rate(self, runs: Sequence[Sequence[_Times]]) -> None:
        """Choose the clock, and set the mean rate; or the usual one, if the recording pauses or its clock is set."""
        steps = [_Times(b.taken - a.taken, b.recorded - a.recorded) for run in runs for a, b in pairwise(run)]
        self._has_stamps = not steps or median_low(step.taken for step in steps) > 0
        if not self._has_stamps:
            self._note(f"the headers in {self._path} have no usable times: those of the recording are used")
        usual = median_low([self._time(step) for step in steps] or [0])
        mean = (self._time(runs[-1][-1]) - self._time(runs[0][0])) / max(1, self._topic.messages - 1)
        interval = (mean if usual / 2 <= mean <= 2 * usual else usual) / NANOSECONDS
        self.rate = 1 / interval if interval >= 1e-3 else DEFAULT_FRAME_RATE
        if interval < 1e-3:
            self._note(f"the times in {self._path} give no frame rate: {self.rate:g} frames per second are assumed")

    def _time(self, times: _Times) -> int:
        return times.taken if self._has_stamps else times.recorded

    def _decode_samples(self, messages: Sequence[Any]) -> list[np.ndarray]:
        """Return the pixels of those messages that can be decoded; UserError if there are none."""
        images, errors = [], []
        for message in messages:
            try:
                images.append(pixels_of(message))
            except ValueError as error:
                errors.append(error)
        if not images:
            raise UserError(
                f"no image of {self._name} in {self._file} can be decoded, because {errors[0]}: choose another topic, "
                "or convert this one to a video"
            )
        if (encoding := getattr(messages[0], "encoding", "")).lower() in ASSUMED_BGR:
            self._note(f"the encoding {encoding} of {self._path} states no order of colors: BGR is assumed")
        return images

    def _messages(self, bag: Bag, start: int | None = None) -> Iterator[tuple[_Times, Any]]:
        for recorded, data in bag.messages(self._name, start):
            message = self._topic.deserialize(data)
            yield _Times(message.header.stamp.sec * NANOSECONDS + message.header.stamp.nanosec, recorded), message

    def _stamped(self) -> Iterator[tuple[Any, float | None]]:
        self._previous = None
        try:
            with open_bag(self._file, self._partly) as bag:
                for times, message in self._messages(bag):
                    yield message, self._time(times) / NANOSECONDS
        except DamagedBagError:
            if not self._partly:  # otherwise `_check_end` notes how far it could be read
                raise

    def _to_rgb(self, frame: Any) -> np.ndarray:
        try:
            self._previous = self._to_8_bit_rgb(pixels_of(frame))
        except ValueError as error:
            substitute = "a black frame" if self._previous is None else "the last frame that could be read"
            _log.warning(
                "an image of %s cannot be decoded, because %s; %s is used instead", self._path, error, substitute
            )
        return np.zeros((*self.size, 3), np.uint8) if self._previous is None else self._previous

    def _to_8_bit_rgb(self, pixels: np.ndarray) -> np.ndarray:
        image = pixels if pixels.dtype == np.uint8 else self._range.to_8_bits(pixels)
        return image if image.ndim == 3 else image[..., None].repeat(3, 2)

    def _check_end(self, frames: int, seconds: float) -> None:
        if frames < self._topic.messages:
            self._report_damage(f"{self._path} ends after {frames} of its {self._topic.messages} frames")


def _choose_topic(file: Path, topics: Mapping[str, Topic], wanted: str | None) -> str:
    """Return the name of the wanted image topic, or else of the only one."""
    images = sorted(
        name for name, topic in topics.items() if topic.kind in (RAW, COMPRESSED) and topic.encoding in ("ros1", "cdr")
    )
    if not images:
        kinds = ", ".join(sorted({f"{topic.kind} ({topic.encoding})" for topic in topics.values()})) or "no messages"
        raise UserError(
            f"the bag {file} has no images of the types {RAW} or {COMPRESSED}: give one that has, or convert its "
            f"camera to a video. It holds {kinds}"
        )
    fitting = [name for name in images if wanted is None or dotted(name) == dotted(wanted)]
    if len(fitting) == 1:
        return fitting[0]
    problem = f"has {len(images)} image topics" if wanted is None else f"has no image topic {wanted}"
    listed = ", ".join(f"{name} ({topics[name].messages} frames)" for name in images)
    raise UserError(f"the bag {file} {problem}: name one of {listed}, as in {file}#{images[0]}")
