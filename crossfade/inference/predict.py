"""Segment a video file with a trained model and write an overlay video and label images (`crossfade predict`)."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

from crossfade import visualization
from crossfade.data.dataset import STRETCHED, stretch
from crossfade.data.video.reader import FrameSource, open_frames
from crossfade.data.video.writer import BROWSER_CODEC, FAST_CODEC, LOWEST_RATE, VideoWriter
from crossfade.device import device_name
from crossfade.errors import UserError
from crossfade.inference.averaging import ONCE, AveragingConfig
from crossfade.inference.stream import is_steady, prefetched, segment
from crossfade.io.files import write_png
from crossfade.io.outputs import new_folder
from crossfade.models.checkpoint_io import Model
from crossfade.progress import ProgressBar

FOLDER_RATE = 12.0
"""Frames per second of the overlay video of a folder of images."""

DRIFT = 0.2
"""Seconds by which frames of the overlay may be shown earlier or later without a note."""


@dataclass(frozen=True)
class Request:
    """Input, output and options of a prediction.

    Attributes:
        video: a video file or a folder of frames.
        out: the overlay video, which ends in .mp4.
        labels: a folder for one PNG of class ids for each frame; None: write none.
        optical_flow: "dis", "farneback" or "none"; None: "dis" where the network uses optical flow.
        device: a torch device; None: a GPU if there is one.
        rate: frames per second of the overlay; None: as the video, or `FOLDER_RATE`.
        browser: write VP9, which web browsers play.
        averaging: forms of each frame over which probabilities are averaged.
        beside: a second model, which the overlay shows at the lower right of a diagonal; None: the model alone.
        runtime: what computes the network: "torch" or, on a CPU, "onnx" (ONNX Runtime); None: the faster one.

    Raises:
        UserError: an output is the video itself or lies inside the other one.
    """

    video: Path
    model: Model
    out: Path
    labels: Path | None = None
    optical_flow: str | None = None
    device: str | None = None
    rate: float | None = None
    browser: bool = False
    averaging: AveragingConfig = ONCE
    beside: Model | None = None
    runtime: str | None = None

    def __post_init__(self) -> None:
        if self.out.exists() and self.video.exists() and self.out.samefile(self.video):
            raise UserError(f"{self.out} is the input video: choose another output file")
        if self.labels is not None and self.labels.resolve() in (self.out.resolve(), *self.out.resolve().parents):
            raise UserError(f"{self.out} is the folder for the labels, or inside it: choose another place for one")


@dataclass(frozen=True)
class Summary:
    """What a prediction did; `network_seconds` leaves out a second network, and `notes` are remarks for the user."""

    frames: int
    seconds: float
    network_seconds: float
    device: str
    notes: list[str]


def predict_video(request: Request, progress: bool = True) -> Summary:
    """Segment a video; the overlay and the labels are complete at the end, or not written at all.

    Raises:
        UserError: an unreadable video, an unusable output or an unknown device; mostly before the first frame.
    """
    start = time.perf_counter()
    frames = open_frames(request.video)
    rate = (frames.rate or FOLDER_RATE) if request.rate is None else request.rate
    if request.rate is None and rate < LOWEST_RATE:
        raise UserError(f"{request.video} shows a frame every {1 / rate:.0f} s, too rarely for an mp4: add --rate 10")
    models = [model for model in (request.model, request.beside) if model is not None]
    how = (request.device, request.optical_flow, request.averaging, request.runtime)
    done, network_seconds = 0, 0.0
    with ExitStack() as stack:
        writer = stack.enter_context(VideoWriter(request.out, rate, BROWSER_CODEC if request.browser else FAST_CODEC))
        folder = None if request.labels is None else stack.enter_context(new_folder(request.labels))
        segmented = [stack.enter_context(closing(segment(model, frames, *how))) for model in models]
        bar = stack.enter_context(ProgressBar("predict", frames.count, shown=progress))
        for found in stack.enter_context(closing(prefetched(zip(*segmented, strict=True), ahead=2))):
            shown = [visualization.overlay(p.frame, p.labels, m.colors) for p, m in zip(found, models, strict=True)]
            writer.add(shown[0] if len(shown) == 1 else visualization.split_diagonally(shown[0], shown[1]))
            if folder is not None:
                write_png(folder / f"{frames.name(done)}.png", found[0].labels)
            done += 1
            network_seconds += found[0].seconds
            bar.advance(1, f"{done / (time.perf_counter() - start):.1f} frames/s")
    device = device_name(next(request.model.network.parameters()).device)
    return Summary(done, time.perf_counter() - start, network_seconds, device, [*_notes(request, frames, rate)])


def _notes(request: Request, frames: FrameSource, rate: float) -> Iterator[str]:
    """Whether video is steady, why it may be segmented worse than in an evaluation, and how the overlay differs."""
    for name, model in (("the model", request.model), ("the second model", request.beside)):
        if model is not None and is_steady(model, frames):
            yield f"{name} is steady: neighboring frames are blended along optical flow; --no-steady turns that off"
        elif model is not None and model.steady:
            yield f"{name} is not steady here, because the frames of this video are too far apart in time"
    if request.model.network.uses_optical_flow and request.optical_flow == "none":
        yield "this model uses optical flow between frames; without it, results differ from those of its evaluation"
    if stretch(frames.size, request.model.size) > STRETCHED:
        (rows, columns), (height, width) = frames.size, request.model.size
        yield (
            f"the model was made for frames of {width} by {height} pixels, and these have {columns} by {rows}: adapt "
            "it to them for better results"
        )
    if rate == frames.rate and frames.drift > DRIFT:
        yield (
            f"the frame rate of the video varies, and that of the overlay is {rate:.3g} throughout: it shows frames up "
            f"to {frames.drift:.1f} s earlier or later"
        )
    if abs(frames.pixel_width - 1) > 0.01:
        yield (
            f"the video is to be shown {frames.pixel_width:.2f} times as wide as its frames are, and the overlay is not"
        )
