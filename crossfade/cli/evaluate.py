"""`crossfade evaluate`: score a model on labeled frames of your own, or on a pair; two models say which is better."""

import argparse
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from crossfade.cli.options import a_path, add_device, add_steady
from crossfade.errors import UserError
from crossfade.io.outputs import check_file, check_folder

if TYPE_CHECKING:
    from crossfade.evaluation.result import Evaluation


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade evaluate`."""
    parser.add_argument("model", metavar="MODEL", help="a folder, or a name that `crossfade models` lists")
    parser.add_argument("--frames", nargs="+", metavar="PATH", help="a folder of frames, or videos, of your own")
    parser.add_argument("--labels", type=a_path, metavar="DIR", help="PNGs of class ids, each named like its frame")
    parser.add_argument("--table", help="what these ids mean, a table or a JSON file; default: what fits the model")
    parser.add_argument("--pair", help="instead of --frames: a pair of params.yaml that has been indexed")
    parser.add_argument("--beside", metavar="MODEL", help="a second model: is the first one better?")
    add_steady(parser)
    parser.add_argument("--out", type=a_path, metavar="DIR", help="also write tables, pictures and a video")
    parser.add_argument("--json", type=a_path, metavar="FILE", help="also write all numbers")
    add_device(parser)


def main(options: argparse.Namespace) -> int:
    """Print the numbers of the report's tables and the IoU of each class, and which of two models is better."""
    if (options.pair is None) == (options.frames is None):
        raise UserError("say what to score on: --frames DIR --labels DIR, or --pair with a pair of params.yaml")
    if (options.frames is None) != (options.labels is None) or (options.table is not None and options.labels is None):
        raise UserError("--frames, --labels and --table belong together: name frames, and the folder of their labels")
    if options.out is not None:
        check_folder(options.out)
    if options.json is not None:
        check_file(options.json)
    from crossfade.evaluation.difference import difference, sentence
    from crossfade.io.files import write_json

    names = [options.model] if options.beside is None else [options.model, options.beside]
    results, unscored = _on_frames(options, names) if options.pair is None else _on_pair(options, names)
    result, numbers = results[0], dict(results[0].metrics)
    place = options.pair or options.labels
    print("\n".join(_summary(f"{' and '.join(names)} on {place}", [one.metrics for one in results], unscored)))
    for name, one in zip(names, results, strict=True):
        if one.metrics.get("steady"):
            print(f"{name} is scored steady: neighboring frames are blended; --no-steady turns that off")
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
        print(f"numbers: {options.json}")
    return 0


def _on_frames(options: argparse.Namespace, names: Sequence[str]) -> "tuple[list[Evaluation], Sequence[str]]":
    """Score models on frames of the user; returns the results, and the classes that are not scored."""
    from crossfade.pipeline.evaluate import score_frames
    from crossfade.pipeline.named_models import load_named_model

    models = [load_named_model(name) for name in names]
    results, found = score_frames(models, options.frames, options.labels, options.table, options.device, options.steady)
    print(f"the ids of the labels are those of {found.table.where}; classes: {found.label_space.name}")
    return results, found.label_space.unscored


def _on_pair(options: argparse.Namespace, names: Sequence[str]) -> "tuple[list[Evaluation], Sequence[str]]":
    """Score models on a pair; returns the results, and the classes that are not scored."""
    from crossfade.config.schema import read_params
    from crossfade.pipeline.evaluate import score_folder
    from crossfade.pipeline.named_models import model_folder
    from crossfade.pipeline.workspace import Workspace

    params = read_params()
    folders = [model_folder(name) for name in names]
    how = (options.device, options.steady)
    results = [score_folder(Workspace(), params, options.pair, folder, *how) for folder in folders]
    pair = params.pairs[options.pair]
    return results, () if pair.evaluation.every_class else pair.space.unscored


def _summary(title: str, results: Sequence[Mapping[str, Any]], unscored: Sequence[str]) -> Iterable[str]:
    """The lines to print: every number that a table of the report would show, and the IoU of each class."""
    from crossfade.metrics.numbers import NUMBERS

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
