"""`crossfade predict`: segment a video with a model."""

import argparse
import sys

from crossfade.cli.options import a_path, add_device, add_steady, one_of


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade predict`."""
    parser.add_argument("video", type=a_path, metavar="VIDEO", help="a video file or a folder of frames")
    parser.add_argument(
        "--model", default="street-lite0", help="a folder, a name or a repository; default: street-lite0"
    )
    parser.add_argument("--out", type=a_path, required=True, metavar="OUT.mp4", help="the video to write")
    parser.add_argument("--beside", metavar="MODEL", help="a second model, shown at the lower right of a diagonal")
    parser.add_argument("--labels", type=a_path, metavar="DIR", help="also write class ids, a PNG per frame")
    parser.add_argument(
        "--optical-flow",
        type=one_of("dis", "farneback", "none"),
        metavar="FLOW",
        help="dis, farneback or none; default: dis if used",
    )
    add_steady(parser)
    parser.add_argument("--flip", action="store_true", help="average with mirrored frames: twice the time")
    parser.add_argument(
        "--scales", type=float, nargs="+", default=[1.0], metavar="S", help="average over sizes, such as 0.75 1 1.5"
    )
    parser.add_argument(
        "--runtime", type=one_of("torch", "onnx"), metavar="NAME", help="torch or onnx; default: the faster one"
    )
    parser.add_argument("--rate", type=float, help="frames per second; default: as VIDEO")
    parser.add_argument("--browser", action="store_true", help="write VP9 for web browsers (slower)")
    parser.add_argument("--quiet", action="store_true", help="show no progress bar")
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Segment the video and print how long it took."""
    from crossfade.data.label_space import label_space_names
    from crossfade.inference.averaging import AveragingConfig
    from crossfade.inference.predict import Request, predict_video
    from crossfade.pipeline.named_models import load_named_model
    from crossfade.validation import validated

    request = Request(
        video=options.video,
        model=load_named_model(options.model).with_steady(options.steady),
        out=options.out,
        labels=options.labels,
        optical_flow=options.optical_flow,
        device=options.device,
        rate=options.rate,
        browser=options.browser,
        averaging=validated(AveragingConfig, {"flip": options.flip, "scales": options.scales}),
        runtime=options.runtime,
        beside=None if options.beside is None else load_named_model(options.beside).with_steady(options.steady),
    )
    summary = predict_video(request, progress=not options.quiet)
    print(
        f"{summary.frames} frames in {summary.seconds:.1f} s: {summary.frames / summary.seconds:.1f} frames/s with "
        f"decoding and writing, {summary.frames / summary.network_seconds:.1f} the network alone, on {summary.device}"
    )
    for note in summary.notes:
        print(f"note: {note}", file=sys.stderr)
    print(f"overlay: {options.out}" + (f"; labels: {options.labels}" if options.labels else ""))
    if request.model.label_space in label_space_names():
        print(f"what its colors mean: crossfade labels {request.model.label_space}")
    return 0
