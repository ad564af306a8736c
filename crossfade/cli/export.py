"""`crossfade export`: write a model as graphs that run without crossfade, or as a smaller model folder."""

import argparse
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from crossfade.cli.options import a_path, add_model_options, one_of, read_model_folders, read_models
from crossfade.core.errors import UserError

if TYPE_CHECKING:
    from crossfade.inference.export import Exported
    from crossfade.models.checkpoint_io import Model


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade export`."""
    parser.add_argument("model", metavar="MODEL", help="a model folder, or a name that `crossfade models` lists")
    parser.add_argument(
        "--format",
        type=one_of("torch-export", "onnx", "half", "head"),
        default="torch-export",
        metavar="FORMAT",
        help="torch-export (default), or onnx, which an OUT that ends in .onnx implies; half: a model folder with "
        "16-bit weights; head: the same without a frozen encoder that can be downloaded",
    )
    parser.add_argument(
        "--out", type=a_path, required=True, metavar="OUT", help="ends in .pt2 or .onnx; a folder for half and head"
    )
    parser.add_argument(
        "--labels", action="store_true", help="the graph takes frames of any size and returns class ids of that size"
    )
    parser.add_argument(
        "--int8",
        type=a_path,
        nargs="+",
        default=[],
        metavar="VIDEO",
        help="quantize an ONNX graph to int8, calibrated on these videos, or folders of videos or frames",
    )
    add_model_options(parser)


def main(options: argparse.Namespace) -> int:
    """Write the graphs and print how exactly they reproduce the network."""
    from crossfade.inference.export import export
    from crossfade.inference.runtimes import NAMES

    form = "onnx" if (options.format, options.out.suffix) == ("torch-export", ".onnx") else options.format
    if form in ("half", "head"):
        if options.labels or options.size or options.int8:
            raise UserError(f"--labels, --size and --int8 are for graphs: leave them out, or leave out --format {form}")
        with TemporaryDirectory() as copies:
            (folder,) = read_model_folders(options, Path(copies), options.model)
            _write_halved(folder, options.out, with_encoder=form == "half")
        print(f"wrote {options.out}")
        return 0
    (model,) = read_models(options, options.model)
    size = None if options.size is None else (options.size[0], options.size[1])
    exported = export(model, form, options.out, options.labels, size, options.int8)
    print(f"wrote {', '.join(map(str, exported.files))}")
    print(_input_size(model, exported, chosen=bool(options.size or options.int8)))
    if model.network.memory is not None and options.labels:
        print("with --labels, the model's memory of key frames is left out: the graph predicts as with --no-memory")
    elif model.network.memory is not None:
        print(f"{options.out.name} segments any frame; the other graphs are its memory, which makes video faster")
    if model.steady:
        print("on video, the model uses temporal smoothing, which is not in the graph: it predicts as with --no-steady")
    if agreement := exported.agreement:
        worst = min(agreement.iou, key=agreement.iou.__getitem__)
        print(
            f"calibrated on {agreement.calibrated} frames; on {agreement.compared} others, int8 agrees with the "
            f"original on {agreement.pixels:.1%} of the pixels, least for '{worst}' (IoU {agreement.iou[worst]:.1%})"
        )
        print(f"measured in {NAMES[agreement.runtime]}; for TensorRT or OpenCV, export without --int8")
    elif exported.difference is None:
        print("the structure of the graphs was checked; install onnxruntime to compare their output, too")
    else:
        print(
            f"the graphs differ from the network by {exported.difference:.1e} of the largest logit, "
            f"on {exported.frames} frames"
        )
    return 0


def _input_size(model: "Model", exported: "Exported", chosen: bool) -> str:
    """Describe the exported network's input size, and the `--size` to use if `predict` would resize differently.

    `chosen` says that the user has set the size, in which case no other size is suggested.
    """
    from crossfade.data.dataset import fitted_size

    if exported.size is None or exported.keeps_aspect:
        return "the graph resizes frames of any aspect ratio as `predict` does"
    text = f"the network's input has height {exported.size[0]}, width {exported.size[1]}"
    for name, shape in (("1920x1080", (1080, 1920)), ("640x480", (480, 640))):
        height, width = fitted_size(shape, model.size)
        if not chosen and (height, width) != exported.size:
            return f"{text}; to agree with `predict` on {name} video, export with --size {height} {width}"
    return text


def _write_halved(model: Path, out: Path, with_encoder: bool) -> None:
    """Replace the model in `out` by a copy of `model` in half precision; whatever else `out` holds stays."""
    from crossfade.core.results import locked, replacing
    from crossfade.media.folders import is_hidden
    from crossfade.models.checkpoint_io import CARD, DESCRIPTION, WEIGHTS, check_model_folder, halve_model

    if out.is_file():
        check_model_folder(out)
    with locked(out):
        if not all(is_hidden(entry.name) for entry in out.iterdir()):
            check_model_folder(out)
        with replacing(out, [DESCRIPTION, CARD, WEIGHTS]) as new:
            halve_model(model, new, with_encoder)
