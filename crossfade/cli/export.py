"""`crossfade export`: write a model as graphs that run without crossfade, or as a smaller model folder."""

import argparse
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from crossfade.cli.options import a_path, at_least, one_of
from crossfade.errors import UserError


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade export`."""
    parser.add_argument("model", metavar="MODEL", help="a model folder, or a name that `crossfade models` lists")
    parser.add_argument(
        "--format",
        type=one_of("torch-export", "onnx", "half", "head"),
        default="torch-export",
        metavar="FORMAT",
        help="torch-export (default), onnx, half: a model folder with weights of 16 bits, or head: the same without an "
        "encoder that was not trained and can be downloaded",
    )
    parser.add_argument(
        "--out", type=a_path, required=True, metavar="OUT", help="ends in .pt2 or .onnx; a folder for half and head"
    )
    parser.add_argument(
        "--labels", action="store_true", help="the graph takes frames of any size and returns class ids of that size"
    )
    parser.add_argument(
        "--size",
        type=at_least(32),
        nargs=2,
        metavar=("H", "W"),
        help="at which the network reads frames; default: its own",
    )


def main(options: argparse.Namespace) -> int:
    """Write the graphs and print how exactly they reproduce the network."""
    from crossfade.inference.export import export
    from crossfade.models.checkpoint_io import halve_model
    from crossfade.pipeline.named_models import load_named_model, model_folder

    if options.format in ("half", "head"):
        if options.labels or options.size:
            raise UserError(
                f"--labels and --size are for graphs: leave them out, or leave out --format {options.format}"
            )
        with TemporaryDirectory() as copies:
            folder = model_folder(options.model, copies=Path(copies))
            halve_model(folder, options.out, with_encoder=options.format == "half")
        print(f"wrote {options.out}")
        return 0
    model = load_named_model(options.model)
    if options.size:
        model = replace(model, size=(options.size[0], options.size[1]))
    exported = export(model, options.format, options.out, options.labels)
    print(f"wrote {', '.join(map(str, exported.files))}")
    if model.steady:
        print("the model is steady on video, but that blending is not in the graph: it computes what --no-steady does")
    if exported.difference is None:
        print("the form of the graphs was checked; install onnxruntime to compare their output, too")
    else:
        print(f"over {exported.frames} frames they differ from the network by {exported.difference:.1e} of its logits")
    return 0
