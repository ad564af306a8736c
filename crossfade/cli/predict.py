"""`crossfade predict`: segment a video with a model."""

import argparse
import math
import re
import sys
from contextlib import redirect_stdout
from typing import TYPE_CHECKING

from crossfade.cli.options import (
    a_path,
    a_time,
    add_device,
    add_model_options,
    add_no_memory,
    add_steady,
    at_least,
    one_of,
    read_models,
)
from crossfade.core.errors import UserError
from crossfade.media.video.addresses import PIPE, parse_input, parse_output, shown

if TYPE_CHECKING:
    from crossfade.inference.request import Request, Summary


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade predict`."""
    add = parser.add_argument
    what = "a video, photo, folder, pattern, ROS bag (BAG#TOPIC), camera's number, stream (rtsp://…) or -"
    add("video", type=parse_input, metavar="VIDEO", help=what)
    add("more", type=a_path, nargs="*", default=[], metavar="MORE", help="further files or folders")
    add("--model", default="street-lite0", help="folder, name or .onnx file; default: street-lite0")
    add("--out", type=parse_output, help="one overlay: .mp4, picture, folder, stream, or -")
    add("--overlays", type=a_path, metavar="DIR", help="an overlay for each input")
    add("--browser", action="store_true", help="write videos as VP9, which browsers play")
    add("--masks", type=a_path, metavar="DIR", help="colored PNGs, whose palette indices are class ids")
    add("--labels", type=a_path, metavar="DIR", help="gray PNGs of class ids")
    add("--areas", type=a_path, metavar="CSV", help="each class's share of each frame")
    add("--coco", type=a_path, metavar="DIR", help="a COCO data set, with polygons")
    add("--min-area", type=at_least(0), metavar="PIXELS", help="of a region in --coco; default: 25")
    add("--renew", action="store_true", help="replace outdated results, but no edited file")
    add("--start", type=a_time, default=0.0, metavar="TIME", help="where to start in each video, as 90 or 1:30")
    add("--end", type=a_time, default=math.inf, metavar="TIME", help="where to stop in each video")
    add("--every", type=_frames_or_seconds, default={}, metavar="N", help="take every N-th frame, or one in every 0.5s")
    add("--rate", type=float, help="frames per second of a folder, and of an overlay")
    add("--beside", metavar="MODEL", help="a second model, shown in a split screen")
    add_steady(parser)
    add_no_memory(parser)
    add("--flip", action="store_true", help="test-time augmentation: also read the mirror image")
    add("--scales", type=float, nargs="+", default=[1.0], metavar="S", help="average over scales, such as 0.75 1 1.5")
    flows, runtimes = one_of("dis", "farneback", "none"), one_of("torch", "onnx", "openvino")
    add("--optical-flow", type=flows, metavar="FLOW", help="dis, farneback or none; default: dis if used")
    add("--runtime", type=runtimes, metavar="NAME", help="torch, onnx or openvino; default: the fastest")
    add("--reconnect", type=float, metavar="SECONDS", help="how long to retry a broken stream, or inf; default: 30")
    add("--no-drop-frames", dest="drop_frames", action="store_false", default=None, help="never skip a live frame")
    add("--drop-frames", action="store_true", default=None, help="skip frames when the model falls behind")
    add("--quiet", action="store_true", help="show no progress bar")
    add_model_options(parser)
    add_device(parser)


def _frames_or_seconds(text: str) -> dict[str, float]:
    """Parse the value of `--every` as arguments of a `Selection`."""
    if text.isdecimal():
        return {"every": at_least(1)(text)}
    if not re.search("s$|:", text) or not a_time(text):
        raise argparse.ArgumentTypeError(f"'{text}' is neither a number of frames, as 10, nor of seconds, as 0.5s")
    return {"period": a_time(text)}


def main(options: argparse.Namespace) -> int:
    """Segment the video and print how long it took."""
    messages = sys.stderr if options.out == PIPE else sys.stdout
    try:
        from crossfade.inference.predict import predict_video

        with redirect_stdout(messages):
            request = request_of(options)
        summary = predict_video(request, progress=not options.quiet)
    except KeyboardInterrupt as interruption:
        raise KeyboardInterrupt(str(interruption) or "what was finished is kept") from None
    with redirect_stdout(messages):
        print_summary(request, summary)
    return 0


def request_of(options: argparse.Namespace) -> "Request":
    """Load the models, and collect what the options ask for."""
    from crossfade.core.validation import validated
    from crossfade.inference.averaging import AveragingConfig
    from crossfade.inference.outputs.coco import MIN_AREA
    from crossfade.inference.request import Request
    from crossfade.media.video.live import DEFAULT_RECONNECT_SECONDS
    from crossfade.media.video.selection import Selection

    if options.min_area is not None and options.coco is None:
        raise UserError("--min-area applies to --coco alone, and masks stay exact: leave it out")
    selection = Selection(options.start, options.end, **options.every)
    model, beside = read_models(options, options.model, options.beside)
    return Request(
        video=options.video,
        more=options.more,
        model=model.with_steady(options.steady),
        out=options.out,
        labels=options.labels,
        masks=options.masks,
        areas=options.areas,
        coco=options.coco,
        overlays=options.overlays,
        selection=selection,
        min_area=MIN_AREA if options.min_area is None else options.min_area,
        renew=options.renew,
        optical_flow=options.optical_flow,
        device=options.device,
        rate=options.rate,
        browser=options.browser,
        averaging=validated(AveragingConfig, {"flip": options.flip, "scales": options.scales}),
        runtime=options.runtime,
        beside=None if beside is None else beside.with_steady(options.steady),
        drop_frames=options.drop_frames,
        reconnect=DEFAULT_RECONNECT_SECONDS if options.reconnect is None else options.reconnect,
    )


def print_summary(request: "Request", summary: "Summary") -> None:
    """Print the speed, the notes, and where the results are."""
    from crossfade.data.label_space import label_space_names
    from crossfade.inference.runtimes import NAMES

    runtime = "" if summary.runtime == "torch" else f" with {NAMES[summary.runtime]}"
    if summary.finished:
        print(f"{summary.finished} of the inputs had been finished by an earlier run, and were kept")
    if summary.frames:
        print(
            f"{summary.frames} frames in {summary.seconds:.1f} s: {summary.frames / summary.seconds:.1f} frames/s with "
            f"decoding and writing, {summary.frames / summary.network_seconds:.1f} the network alone, on "
            f"{summary.device}{runtime}"
        )
    if summary.dropped is not None and summary.delay is not None:
        print(
            f"dropped {summary.dropped} of {summary.frames + summary.dropped} frames; the median delay from decoding "
            f"to writing was {1000 * summary.delay:.0f} ms"
        )
    for note in summary.notes:
        print(f"note: {note}", file=sys.stderr)
    places = {name: "standard output" if out == PIPE else shown(str(out)) for name, out in request.outputs.items()}
    print("; ".join(f"{name}: {place}" for name, place in places.items()))
    if request.model.label_space in label_space_names():
        print(f"what its colors mean: crossfade labels {request.model.label_space}")
    else:
        print(f"classes: {', '.join(f'{k} {name}' for k, name in enumerate(request.model.classes))}")
