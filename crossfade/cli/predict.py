"""`crossfade predict`: segment a video with a model."""

import argparse
import sys
from contextlib import redirect_stdout
from typing import TYPE_CHECKING

from crossfade.cli.options import (
    a_path,
    add_device,
    add_model_options,
    add_no_memory,
    add_steady,
    at_least,
    one_of,
    read_models,
)
from crossfade.data.video.addresses import PIPE, parse_input, parse_output, shown

if TYPE_CHECKING:
    from crossfade.inference.predict import Request, Summary


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade predict`."""
    parser.add_argument(
        "video",
        type=parse_input,
        metavar="VIDEO",
        help="a video, a photo, a folder, a pattern, a ROS bag (BAG#TOPIC), a camera's number, a stream such as "
        "rtsp://…, or - for standard input",
    )
    parser.add_argument("more", type=a_path, nargs="*", default=[], metavar="MORE", help="further files or folders")
    parser.add_argument(
        "--model", default="street-lite0", help="a folder, name, repository or .onnx file; default: street-lite0"
    )
    parser.add_argument(
        "--out",
        type=parse_output,
        metavar="OUT",
        help="the overlay: an .mp4, a picture, a folder, a stream such as udp://…, or - for standard output",
    )
    parser.add_argument(
        "--beside", metavar="MODEL", help="a second model, shown in the lower right half of a split screen"
    )
    parser.add_argument("--masks", type=a_path, metavar="DIR", help="write colored PNGs, and their class list")
    parser.add_argument("--labels", type=a_path, metavar="DIR", help="write gray PNGs of class ids")
    parser.add_argument("--areas", type=a_path, metavar="CSV", help="write each class's share of each frame")
    parser.add_argument("--coco", type=a_path, metavar="DIR", help="write a data set in COCO's format")
    parser.add_argument(
        "--optical-flow",
        type=one_of("dis", "farneback", "none"),
        metavar="FLOW",
        help="dis, farneback or none; default: dis if used",
    )
    add_steady(parser)
    add_no_memory(parser)
    parser.add_argument(
        "--key-frames", type=at_least(1), metavar="N", help="also run an adapted model's teacher, on every N-th frame"
    )
    parser.add_argument(
        "--flip", action="store_true", help="test-time augmentation with flipped frames, which takes twice the time"
    )
    parser.add_argument(
        "--scales",
        type=float,
        nargs="+",
        default=[1.0],
        metavar="S",
        help="multi-scale inference with these factors, such as 0.75 1 1.5",
    )
    parser.add_argument(
        "--runtime",
        type=one_of("torch", "onnx", "openvino"),
        metavar="NAME",
        help="torch, onnx or openvino; default: onnx where it saves time",
    )
    parser.add_argument(
        "--drop-frames",
        action=argparse.BooleanOptionalAction,
        help="skip frames of live video when the network is behind; default: yes, unless it is a recording",
    )
    parser.add_argument(
        "--reconnect",
        type=float,
        metavar="SECONDS",
        help="how long to try to reconnect to a stream, or inf; default: 30",
    )
    parser.add_argument("--rate", type=float, help="frames per second; default: as VIDEO")
    parser.add_argument("--browser", action="store_true", help="write VP9 for web browsers (slower)")
    parser.add_argument("--quiet", action="store_true", help="show no progress bar")
    add_model_options(parser)
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Segment the video and print how long it took."""
    from crossfade.inference.predict import predict_video

    messages = sys.stderr if options.out == PIPE else sys.stdout
    with redirect_stdout(messages):
        request = _request(options)
    summary = predict_video(request, progress=not options.quiet)
    with redirect_stdout(messages):
        _print_summary(request, summary)
    return 0


def _request(options: argparse.Namespace) -> "Request":
    from crossfade.data.video.live import DEFAULT_RECONNECT_SECONDS
    from crossfade.inference.averaging import AveragingConfig
    from crossfade.inference.predict import Request
    from crossfade.pipeline.result_teacher import key_frame_teacher
    from crossfade.validation import validated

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
        optical_flow=options.optical_flow,
        device=options.device,
        rate=options.rate,
        browser=options.browser,
        averaging=validated(AveragingConfig, {"flip": options.flip, "scales": options.scales}),
        runtime=options.runtime,
        beside=None if beside is None else beside.with_steady(options.steady),
        drop_frames=options.drop_frames,
        reconnect=DEFAULT_RECONNECT_SECONDS if options.reconnect is None else options.reconnect,
        teacher=None if options.key_frames is None else key_frame_teacher(model, options.key_frames, options.device),
    )


def _print_summary(request: "Request", summary: "Summary") -> None:
    from crossfade.data.label_space import label_space_names
    from crossfade.inference.runtimes import NAMES

    runtime = "" if summary.runtime == "torch" else f" with {NAMES[summary.runtime]}"
    network = "network" if request.teacher is None else "student"
    print(
        f"{summary.frames} frames in {summary.seconds:.1f} s: {summary.frames / summary.seconds:.1f} frames/s with "
        f"decoding and writing, {summary.frames / summary.network_seconds:.1f} the {network} alone, on "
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
