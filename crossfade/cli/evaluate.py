"""`crossfade evaluate`: score a model on your labeled frames or on a pair, or compare two models."""

import argparse
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from crossfade.cli.options import (
    a_path,
    add_device,
    add_model_options,
    add_no_memory,
    add_steady,
    read_model_folders,
    read_models,
)
from crossfade.core.errors import UserError
from crossfade.core.outputs import check_file, check_folder

if TYPE_CHECKING:
    from crossfade.evaluation.labeled_frames import LabeledFrames
    from crossfade.evaluation.result import Evaluation


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade evaluate`."""
    parser.add_argument("model", metavar="MODEL", help="a folder, or a name that `crossfade models` lists")
    parser.add_argument("--frames", nargs="+", metavar="PATH", help="your images or videos")
    parser.add_argument("--labels", type=a_path, metavar="PATH", help="their label images, or a labeling tool's export")
    parser.add_argument("--table", help="the label mapping: a class list or a built-in name")
    parser.add_argument("--pair", help="instead of --frames: an indexed pair of params.yaml")
    parser.add_argument("--beside", metavar="MODEL", help="a second model to compare the first one with")
    add_model_options(parser)
    add_steady(parser)
    add_no_memory(parser)
    parser.add_argument("--out", type=a_path, metavar="DIR", help="also write tables, pictures and a video")
    parser.add_argument("--json", type=a_path, metavar="FILE", help="also write all metrics")
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Print the detected settings, the metrics, the IoU of each class, and which of two models is better."""
    if (options.pair is None) == (options.frames is None):
        raise UserError(
            "choose the evaluation data: either --frames DIR --labels DIR, or --pair with a pair of params.yaml"
        )
    if options.frames is None and (options.labels is not None or options.table is not None):
        raise UserError("--frames, --labels and --table belong together: a pair has its own labels")
    if options.frames is None and (options.no_memory or options.interval):
        raise UserError("--no-memory and --interval need --frames: on a pair, set the recipe's `temporal`")
    if options.out is not None:
        check_folder(options.out)
    if options.json is not None:
        check_file(options.json)
    from crossfade.core.files import write_json
    from crossfade.evaluation.difference import difference, sentence

    names = [options.model] if options.beside is None else [options.model, options.beside]
    labeled = None
    if options.pair is None:
        results, labeled = _evaluate_on_frames(options, names)
        unscored: Sequence[str] = labeled.label_space.unscored
    else:
        results, unscored = _evaluate_on_pair(options, names)
    result, numbers = results[0], dict(results[0].metrics)
    place = options.pair or options.labels or options.frames[0]
    print("\n".join(_summary(f"{' and '.join(names)} on {place}", [one.metrics for one in results], unscored)))
    for name, one in zip(names, results, strict=True):
        if one.metrics.get("steady") and not one.metrics.get("nothing_to_smooth"):
            print(f"{name} is evaluated with temporal smoothing; --no-steady turns that off")
    if options.beside is not None:
        found = difference(*results)
        points = f"{found.gain:+.1f} ± {found.margin:.1f} points of mIoU, from {found.units} {found.unit}"
        print(f"{sentence(options.model, found.words, options.beside)}: {points}")
        answer = {"gain": found.gain, "margin": found.margin, "answer": found.words}
        numbers |= {"beside": results[1].metrics, "difference": answer}
        result = result.shown_beside(results[1])
    if options.out is not None:
        result.save(options.out)
        print(f"tables, pictures and video: {options.out}")
    if options.json is not None:  # after the folder, in which it may be
        write_json(options.json, numbers)
        print(f"metrics: {options.json}")
    if labeled is not None:
        _write_sheet(labeled, options.out or (Path() if options.json is None else options.json.parent))
    return 0


def _evaluate_on_frames(options: argparse.Namespace, names: Sequence[str]) -> "tuple[list[Evaluation], LabeledFrames]":
    """Print how the user's frames and labels are interpreted, and evaluate models on them."""
    from crossfade.core.device import choose_device
    from crossfade.evaluation.labeled_frames import find_labeled_frames
    from crossfade.pipeline.evaluate import score_labeled
    from crossfade.pipeline.learned_frames import without_learned

    models = read_models(options, *names)
    found = without_learned(find_labeled_frames(options.frames, options.labels, options.table, models), models)
    for name, model in zip(names, models, strict=True):
        if model.remembers_on(choose_device(options.device)):
            print(f"{name} is evaluated with its memory, as it predicts; --no-memory turns that off")
    print("\n".join(found.sentences), end="\n\n", flush=True)
    return score_labeled(models, found, options.device, options.steady), found


def _write_sheet(labeled: "LabeledFrames", folder: Path) -> None:
    """Write an image of sample frames with their labels; an unwritable folder only causes a notice."""
    from crossfade.core.files import write_png
    from crossfade.core.yaml_files import FILE
    from crossfade.labels.overview import SHEET
    from crossfade.pipeline.adaptation.layout import WORK

    has_own = (folder / FILE).is_file() or (folder / WORK).is_dir()  # a project, or a result of `adapt`
    file = folder / (f"evaluated_{SHEET}" if has_own else SHEET)
    try:
        write_png(file, labeled.sheet())
    except UserError as error:
        print(f"no preview of the labels was written: {error}")
    else:
        print(f"check the labels on {file}")


def _evaluate_on_pair(options: argparse.Namespace, names: Sequence[str]) -> "tuple[list[Evaluation], Sequence[str]]":
    """Score models on a pair, and return the results and the classes that are not scored."""
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.evaluate import score_folder
    from crossfade.pipeline.workspace import Workspace

    params = read_params()
    how = (options.device, options.steady)
    with TemporaryDirectory() as copies:
        folders = read_model_folders(options, Path(copies), *names)
        results = [score_folder(Workspace(), params, options.pair, folder, *how) for folder in folders]
    pair = params.pairs[options.pair]
    return results, () if pair.evaluation.every_class else pair.space.unscored


def _summary(title: str, results: Sequence[Mapping[str, Any]], unscored: Sequence[str]) -> Iterable[str]:
    """Yield the lines to print: every metric that a table of the report would show, and the IoU of each class."""
    from crossfade.evaluation.metrics.numbers import NUMBERS

    numbers, checkpoint = results[0], results[0]["checkpoint"]
    origin = f" ({checkpoint['which']}, {checkpoint['rule']})" if checkpoint and len(results) == 1 else ""
    yield f"{title}: {numbers['frames']} labeled frames{origin}"

    def line(name: str, values: Sequence[float | None], unit: str = " %", scale: float = 100.0) -> str:
        cells = ["     –" + " " * len(unit) if value is None else f"{scale * value:6.1f}{unit}" for value in values]
        return (f"{name:<24}" + "    ".join(cells)).rstrip()

    for number in NUMBERS.values():
        values = [number.read(one) for one in results]
        if number.tables and any(value is not None for value in values):
            yield line(number.title, values, " %" if number.unit == "%" else "  ", number.scale)
    for name in numbers["iou"]:
        yield line(f"IoU {name}" + (" (not scored)" if name in unscored else ""), [one["iou"][name] for one in results])
    for distance in numbers.get("miou_by_distance", {}):
        row = "mIoU of key frames" if distance == "0" else f"mIoU {distance} after"
        yield line(row, [one.get("miou_by_distance", {}).get(distance) for one in results])
    flow = numbers["temporal_consistency"]["optical_flow"]
    if flow is not None:
        yield f"TC is measured with optical flow: {flow}"
    yield f"fps are measured on {numbers['frames_per_second']['device']}"
