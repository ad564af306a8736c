"""Count what a prediction does, and tell the user what has been done to their video."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from crossfade.data.dataset import STRETCHED, fitted_size, shrinking_note, stretch
from crossfade.data.input_size import InputSize
from crossfade.inference.request import Request
from crossfade.inference.stream import Prediction, is_steady
from crossfade.media.video.live import LiveVideo
from crossfade.media.video.source import FrameSource

MAX_DRIFT_SECONDS = 0.2
"""Seconds by which frames of the overlay may be shown earlier or later without a note."""


@dataclass
class Tally:
    """Sums over the first model's predictions; `partly_read` are among the `carried` frames."""

    frames: int = 0
    carried: int = 0
    partly_read: int = 0
    seconds: float = 0.0
    runtimes: Counter[str] = field(default_factory=Counter)

    @property
    def runtime(self) -> str:
        """The runtime of most frames."""
        return max(self.runtimes, key=self.runtimes.__getitem__, default="torch")

    def add(self, prediction: Prediction) -> None:
        """Count a frame."""
        self.frames += 1
        self.carried += prediction.is_carried
        self.partly_read += 0 < prediction.read < 1
        self.seconds += prediction.seconds
        self.runtimes[prediction.runtime] += 1

    def notes(self, request: Request, without_memory: str | None) -> Iterator[str]:
        """Yield notes on the runtimes and the memory; `without_memory` is why no input has used the latter."""
        whole, memory = f"{self.frames - self.carried} of the {self.frames} frames", request.model.network.memory
        if len(self.runtimes) > 1:
            yield f"PyTorch segmented {self.runtimes['torch']} of the frames, of short inputs or of another shape"
        if memory is not None and without_memory is None:
            parts = f" and what had changed in {self.partly_read} more" if self.partly_read else ""
            yield f"the full network segmented {whole}{parts}, and its memory the rest; --no-memory runs it on all"
        elif memory is not None and self.frames > 1:
            yield f"because of {without_memory}, the full network segmented every frame, without its memory"


def live_notes(video: LiveVideo, skipped: int) -> Iterator[str]:
    """Yield notes on skipped frames, reconnections and the speed of live video."""
    if skipped:
        frames = "frame" if skipped == 1 else f"{skipped} frames"
        yield f"skipped the first {frames}, which arrived while the network was being prepared"
    if video.reconnections:
        times = "once" if video.reconnections == 1 else f"{video.reconnections} times"
        yield f"{video.title} was interrupted and reconnected {times}"
    if video.drops and video.too_fast:
        yield f"{video.title} arrived faster than real time: if it is a recording, add --no-drop-frames"


def video_notes(request: Request, frames: FrameSource | LiveVideo) -> Iterator[str]:
    """Yield notes on temporal smoothing, on what may lower accuracy, and on how the overlay differs from the video."""
    yield from _model_notes(request, frames)
    yield from (note for _, note in _format_notes(request, frames))


@dataclass
class InputNotes:
    """The `video_notes` of many inputs; of those that differ only in their numbers, the first stands for all."""

    first: dict[str, str] = field(default_factory=dict)
    counts: Counter[str] = field(default_factory=Counter)

    def add(self, request: Request, frames: FrameSource) -> None:
        """Take the notes of an input."""
        self.first |= {note: note for note in _model_notes(request, frames)}
        for topic, note in _format_notes(request, frames):
            self.first.setdefault(topic, note)
            self.counts[topic] += 1

    def __iter__(self) -> Iterator[str]:
        for topic, note in self.first.items():
            more = self.counts[topic] - 1
            yield f"{note} (likewise {more} more of the inputs)" if more > 0 else note


def _model_notes(request: Request, frames: FrameSource | LiveVideo) -> Iterator[str]:
    for name, model in (("the model", request.model), ("the second model", request.beside)):
        if model is not None and is_steady(model, frames):
            yield (
                f"{name} uses temporal smoothing: the predictions of neighboring frames are blended along optical "
                "flow; --no-steady turns that off"
            )
        elif model is not None and model.steady and frames.rate is not None:
            yield f"{name} runs without temporal smoothing, because the frames of this video are too far apart in time"
    if request.model.network.uses_optical_flow and request.optical_flow == "none":
        yield "this model uses optical flow between frames; without it, results differ from those of its evaluation"


def _format_notes(request: Request, frames: FrameSource | LiveVideo) -> Iterator[tuple[str, str]]:
    """Yield (topic, note) on the size, the pixels and the rate of the frames."""
    (rows, columns), (height, width) = frames.size, request.model.size
    distortion = stretch(frames.size, request.model.size)
    if distortion > STRETCHED and not isinstance(request.model.size, InputSize):
        yield (
            "shape",
            f"the model was made for frames of {width} by {height} pixels, and these have {columns} by {rows}: adapt "
            "it to them for better results",
        )
    if note := shrinking_note(frames.size, fitted_size(frames.size, request.model.size)):
        yield "size", note
    if isinstance(frames, LiveVideo) or (request.out is None and request.overlays is None):
        return
    if request.rate is None and frames.drift > MAX_DRIFT_SECONDS:
        yield (
            "rate",
            f"the frame rate of the video varies, and that of the overlay is constant: it shows frames up "
            f"to {frames.drift:.1f} s earlier or later",
        )
    if abs(frames.pixel_width - 1) > 0.01:
        yield (
            "pixels",
            f"the video has non-square pixels and is shown {frames.pixel_width:.2f} times as wide as it is stored; "
            "the overlay keeps the stored size",
        )
