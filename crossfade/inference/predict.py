"""Segment a video with a trained model, and write what was asked for (`crossfade predict`)."""

import signal
import statistics
import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from itertools import permutations, zip_longest
from pathlib import Path

from crossfade.data.dataset import MAX_STRETCH, STRETCHED, fitted_size, shrinking_note, stretch
from crossfade.data.input_size import InputSize
from crossfade.data.video.live import DEFAULT_RECONNECT_SECONDS, LiveVideo
from crossfade.data.video.reader import FolderFrames, FrameSource
from crossfade.data.video.tracks import file_of
from crossfade.device import device_name
from crossfade.errors import UserError
from crossfade.inference.averaging import ONCE, AveragingConfig
from crossfade.inference.export import MIN_FRAMES_TO_TRACE
from crossfade.inference.exported import ExportedModel
from crossfade.inference.key_frames import KeyFrameTeacher
from crossfade.inference.outputs.areas import area_writer
from crossfade.inference.outputs.base import Segmented, Write
from crossfade.inference.outputs.coco import coco_writer
from crossfade.inference.outputs.masks import label_writer, mask_writer
from crossfade.inference.outputs.overlay import FOLDER_RATE as FOLDER_RATE
from crossfade.inference.outputs.overlay import overlay_writer
from crossfade.inference.speed_advice import speed_advice
from crossfade.inference.stream import Prediction, is_steady, remembers, segment, segment_live
from crossfade.models.checkpoint_io import Model
from crossfade.progress import ProgressBar
from crossfade.threads import prefetched

MAX_DRIFT_SECONDS = 0.2
"""Seconds by which frames of the overlay may be shown earlier or later without a note."""

MAX_KEPT_DELAYS = 10_000
"""Number of most recent frames whose delay is kept."""


@dataclass(frozen=True)
class Request:
    """Input, output and options of a prediction.

    Attributes:
        video: the Path of a video, a photo, a folder or a pattern, or a str that names live video; see `LiveVideo`.
        out: the overlay: the Path of an .mp4, a picture or a folder, or a str that names a stream; see `StreamWriter`.
        labels: a folder for one PNG of class ids for each frame; None: write none.
        optical_flow: "dis", "farneback" or "none"; None: "dis" where the network uses optical flow.
        device: a torch device; None: a GPU if there is one.
        rate: frames per second of the overlay; None: as the video, or `FOLDER_RATE`.
        browser: write VP9, which web browsers play.
        averaging: the test-time augmentation.
        beside: a second model for comparison. The overlay is then split diagonally and shows its prediction in the
            lower right half.
        runtime: the runtime that runs the network; see `runner_for`.
        drop_frames, reconnect: as in `LiveVideo`.
        teacher: segments key frames for the first model; see `segment` and `segment_live`.
        masks, areas, coco: a folder of PNGs with a palette, a table, and a data set; see `crossfade.inference.outputs`.
        more: further inputs, which follow `video`.

    Raises:
        UserError: there is no output, or one is the video itself or lies inside another.
    """

    video: Path | str = field(repr=False)  # addresses may hold passwords
    model: Model
    out: Path | str | None = field(default=None, repr=False)
    labels: Path | None = None
    optical_flow: str | None = None
    device: str | None = None
    rate: float | None = None
    browser: bool = False
    averaging: AveragingConfig = ONCE
    beside: Model | None = None
    runtime: str | None = None
    drop_frames: bool | None = None
    reconnect: float = DEFAULT_RECONNECT_SECONDS
    teacher: KeyFrameTeacher | None = field(default=None, repr=False)
    masks: Path | None = None
    areas: Path | None = None
    coco: Path | None = None
    more: Sequence[Path] = ()

    def __post_init__(self) -> None:
        if not self.outputs:
            raise UserError("say what to write: --out for an overlay, or --masks, --areas, --coco or --labels")
        if isinstance(self.video, str) and self.more:
            raise UserError("live video cannot be followed by other inputs: give it alone")
        if isinstance(self.out, str) and self.browser:
            raise UserError("--browser applies only to files, because a stream is always H.264: leave it out")
        if isinstance(self.out, Path):
            for video in (self.video, *self.more):
                check_not_input(self.out, video)
        paths = [(name, path) for name, path in self.outputs.items() if isinstance(path, Path)]
        for (_, inner), (name, outer) in permutations(paths, 2):
            if inner.resolve().is_relative_to(outer.resolve()):
                raise UserError(
                    f"{inner} is the folder for the {name}, or inside it: choose separate paths for the two"
                )

    @property
    def outputs(self) -> dict[str, Path | str]:
        """What is written, and where."""
        named = {
            "overlay": self.out,
            "labels": self.labels,
            "masks": self.masks,
            "areas": self.areas,
            "COCO": self.coco,
        }
        return {name: place for name, place in named.items() if place is not None}


@dataclass(frozen=True)
class Summary:
    """Statistics of segmenting one video: frame counts, timings, and notes for the user.

    Attributes:
        frames: how many were segmented.
        seconds: the time of the whole prediction; for live video, from the first frame on.
        network_seconds: the part of it that the first model's network took.
        device: the name of the device.
        notes: remarks for the user.
        runtime: the runtime that ran the first model's network on most frames.
        dropped: how many frames of live video were dropped; None for other video.
        delay: for live video, the median seconds from the decoding of a frame until its overlay was written.
    """

    frames: int
    seconds: float
    network_seconds: float
    device: str
    notes: list[str]
    runtime: str = "torch"
    dropped: int | None = None
    delay: float | None = None


def predict_video(request: Request, progress: bool = True) -> Summary:
    """Segment a video, and write the outputs.

    For a file or a folder, these are complete at the end or not written at all. For live video they grow while it runs
    and are always kept, and Ctrl-C or a request to terminate ends the video instead of raising an exception.

    Raises:
        UserError: an unreadable video, an unusable output or an unknown device; mostly before the first frame.
    """
    start = time.perf_counter()
    models = [model for model in (request.model, request.beside) if model is not None]
    how = (request.device, request.optical_flow, request.averaging, request.runtime)
    done, dropped, network_seconds, delays = 0, 0, 0.0, deque[float](maxlen=MAX_KEPT_DELAYS)
    runtimes, key_frames, carried = Counter[str](), 0, 0
    with ExitStack() as stack:
        frames = stack.enter_context(
            open_video(request.video, request.drop_frames, request.reconnect, request.more, request.out)
        )
        writers = [*map(stack.enter_context, _writers(request, frames, models))]
        found: Iterable[tuple[Prediction, ...]]
        if isinstance(frames, LiveVideo):
            live = segment_live(models, frames, *how, teacher=request.teacher, overlap=True)
            found = stack.enter_context(closing(live))
            stack.enter_context(_stop_on_signals(frames))
            start, total = time.perf_counter(), None
        else:
            segmented = [
                stack.enter_context(closing(segment(model, frames, *how, teacher=teacher, overlap=len(models) == 1)))
                for model, teacher in zip_longest(models, [request.teacher])
            ]
            found = stack.enter_context(closing(prefetched(zip(*segmented, strict=True), ahead=2)))
            total = frames.count
        if progress and (advice := _advice(request, frames)):
            print(f"note: {advice}", file=sys.stderr)
        bar = stack.enter_context(ProgressBar("predict", total, shown=progress))
        for predictions in found:
            for write in writers:
                write(Segmented.of(predictions, frames, done))
            first, position = predictions[0], predictions[0].position
            if position is not None:
                dropped += position.dropped
                delays.append(time.monotonic() - position.received)
            done += 1
            key_frames += first.is_key
            carried += first.is_carried
            runtimes[first.runtime] += 1
            network_seconds += first.seconds
            speed = f"{done / (time.perf_counter() - start):.1f} frames/s"
            bar.advance(1, speed if position is None else f"{speed}, {dropped} dropped")
    if not done:  # live video was stopped before its first frame
        raise KeyboardInterrupt
    seconds, device = time.perf_counter() - start, device_name(next(request.model.network.parameters()).device)
    notes = [*_notes(request, frames, request.rate or frames.rate or FOLDER_RATE)]
    runtime = runtimes.most_common(1)[0][0]
    if len(runtimes) > 1:
        notes.append(f"PyTorch segmented {runtimes['torch']} of the frames, whose shape the graph does not take")
    if remembers(request.model, frames, request.averaging):
        notes.append(
            f"the full network segmented {done - carried} of the {done} frames, and its memory of these key frames "
            "the others; --no-memory runs it on every frame"
        )
    elif request.model.network.memory is not None and done > 1:
        reason = "the time between these pictures" if request.averaging == ONCE else "test-time augmentation"
        notes.append(f"because of {reason}, the full network segmented every frame, without its memory")
    if request.teacher is not None:
        way = "forward" if isinstance(frames, LiveVideo) else "both ways"
        notes.append(
            f"the teacher segmented {key_frames} of the {done} frames, in {request.teacher.precision}; these key "
            f"frames were carried {way} along optical flow"
        )
    if not isinstance(frames, LiveVideo):
        return Summary(done, seconds, network_seconds, device, notes, runtime)
    assert position is not None
    notes += _live_notes(frames, skipped=position.index + 1 - done - dropped)
    return Summary(done, seconds, network_seconds, device, notes, runtime, dropped, statistics.median(delays))


def check_not_input(out: Path, video: object) -> None:
    """Raise a UserError if `video` is a path to the same file as `out`."""
    if isinstance(video, Path) and out.exists() and file_of(video).exists() and out.samefile(file_of(video)):
        raise UserError(f"{out} is the input video: choose another output file")


@contextmanager
def open_video(
    video: Path | str,
    drop_frames: bool | None,
    reconnect: float,
    more: Sequence[Path] = (),
    out: Path | str | None = None,
) -> Iterator[FrameSource | LiveVideo]:
    """Open files and folders (a Path), or live video (a str); the arguments are those of `Request`."""
    from crossfade.datasets.footage.files import open_as_one  # which imports every kind of data set

    if isinstance(video, str):
        with LiveVideo(video, drop_frames, reconnect) as live:
            yield live
    elif drop_frames:
        raise UserError(
            f"only frames of live video can be dropped, and {video} is a file or folder: leave out --drop-frames"
        )
    else:
        yield open_as_one([*map(str, (video, *more))], out if isinstance(out, Path) else None)


def _writers(
    request: Request, video: FrameSource | LiveVideo, models: Sequence[Model]
) -> Iterator[AbstractContextManager[Write]]:
    if request.out is not None:
        yield overlay_writer(request.out, video, models, request.rate, request.browser, request.reconnect)
    if request.labels is not None:
        is_single = isinstance(video, FolderFrames) and Path(request.video).is_file() and not request.more
        yield label_writer(request.labels, video, "000000" if is_single else None)  # as for any file
    for out, writer in ((request.masks, mask_writer), (request.areas, area_writer), (request.coco, coco_writer)):
        if out is not None:
            yield writer(out, video, request.model)


@contextmanager
def _stop_on_signals(video: LiveVideo) -> Iterator[None]:
    """Let the first Ctrl-C or request to terminate end the video; a second one has its usual effect."""
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    handlers = {number: signal.getsignal(number) for number in numbers}
    if threading.current_thread() is not threading.main_thread():  # only the main thread can handle signals
        handlers = {}
    handlers = {number: handler for number, handler in handlers.items() if handler not in (None, signal.SIG_IGN)}

    def end(*_: object) -> None:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        video.stop()

    for number in handlers:
        signal.signal(number, end)
    try:
        yield
    finally:
        end()  # after an error, this also wakes the thread that waits for the next frame


def _advice(request: Request, frames: FrameSource | LiveVideo) -> str | None:
    """Say how a long video could be segmented faster, unless the user has chosen how."""
    is_long = isinstance(frames, LiveVideo) or (frames.count or 0) >= MIN_FRAMES_TO_TRACE
    is_chosen = request.runtime is not None or request.averaging != ONCE
    if not is_long or is_chosen or not next(request.model.network.parameters()).is_cpu:
        return None
    return speed_advice(request.model.network, request.teacher is not None)


def _live_notes(video: LiveVideo, skipped: int) -> Iterator[str]:
    """Yield notes on skipped frames, reconnections and the speed of live video."""
    if skipped:
        frames = "frame" if skipped == 1 else f"{skipped} frames"
        yield f"skipped the first {frames}, which arrived while the network was being prepared"
    if video.reconnections:
        times = "once" if video.reconnections == 1 else f"{video.reconnections} times"
        yield f"{video.title} was interrupted and reconnected {times}"
    if video.drops and video.too_fast:
        yield f"{video.title} arrived faster than real time: if it is a recording, add --no-drop-frames"


def _notes(request: Request, frames: FrameSource | LiveVideo, rate: float) -> Iterator[str]:
    """Yield notes on temporal smoothing, on what may lower accuracy, and on how the overlay differs from the video."""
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
    (rows, columns), (height, width) = frames.size, request.model.size
    distortion = stretch(frames.size, request.model.size)
    if isinstance(request.model, ExportedModel) and distortion > MAX_STRETCH:
        yield (
            f"the graph stretches these frames of {columns} by {rows} pixels to {width} by {height}: export it with a "
            "--size of their aspect ratio for better results"
        )
    elif distortion > STRETCHED and not isinstance(request.model.size, InputSize):
        yield (
            f"the model was made for frames of {width} by {height} pixels, and these have {columns} by {rows}: adapt "
            "it to them for better results"
        )
    if note := shrinking_note(frames.size, fitted_size(frames.size, request.model.size)):
        yield note
    if isinstance(frames, LiveVideo) or request.out is None:
        return
    if rate == frames.rate and frames.drift > MAX_DRIFT_SECONDS:
        yield (
            f"the frame rate of the video varies, and that of the overlay is {rate:.3g} throughout: it shows frames up "
            f"to {frames.drift:.1f} s earlier or later"
        )
    if abs(frames.pixel_width - 1) > 0.01:
        yield (
            f"the video has non-square pixels and is shown {frames.pixel_width:.2f} times as wide as it is stored; "
            "the overlay keeps the stored size"
        )
