"""The speed and the accuracy of a model in each CPU runtime, in float and in int8.

    python -m benchmarks.speed realtime speed --frames VIDEO [--model MODEL] [--peer FILE.onnx]
    python -m benchmarks.speed realtime accuracy --camvid DIR --drive 0016E5 [--model MODEL]

`speed` times one thread on frames of 480x640. `--peer` is another network as an ONNX file that maps such a frame to
class ids; benchmarks/README.md says how to make one. `accuracy` calibrates on the first half of a drive, without its
labels, and scores on the second half, as benchmarks/drives.py does.
"""

import argparse
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import onnx
import torch
from torch import Tensor

import crossfade as cf
from benchmarks.drives import Drive, as_teacher, scores
from benchmarks.tables import print_table
from crossfade.data.dataset import frame_to_tensor
from crossfade.inference.enlarging import label_map
from crossfade.inference.export import export
from crossfade.inference.exported import load_exported
from crossfade.inference.graphs import Run
from crossfade.inference.quantize import quantize
from crossfade.inference.runtimes import NAMES, load_onnx, missing_packages
from crossfade.media.video.reader import open_frames
from crossfade.models.checkpoint_io import Model

SIZE = (480, 640)
RUNS, CALLS = 5, 4
"""Interleaved runs, and the calls of which each run takes the fastest."""
RUNTIMES = ["onnx"] if missing_packages("openvino") else ["onnx", "openvino"]

Work = Callable[[], object]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("speed", "accuracy"))
    parser.add_argument("--model", default="street-lite0")
    parser.add_argument("--size", type=int, nargs=2, default=SIZE, metavar=("H", "W"), help="the model's input size")
    parser.add_argument("--frames", type=Path, help="speed: a video or a folder of frames to calibrate on")
    parser.add_argument("--peer", type=Path, help="speed: the ONNX file of a network to compare with")
    parser.add_argument("--camvid", type=Path, help="accuracy: CamVid in SegNet's layout")
    parser.add_argument("--drive", default="0016E5", choices=("0016E5", "0001TP"))
    parser.add_argument("--work", type=Path, help="keeps the graphs, so that a second run starts at once")
    options = parser.parse_args()
    if (options.frames if options.what == "speed" else options.camvid) is None:
        parser.error("speed needs --frames, and accuracy needs --camvid")
    model = replace(cf.load_model(options.model), size=tuple(options.size))
    with TemporaryDirectory() as temporary:
        folder = options.work or Path(temporary)
        if options.what == "speed":
            speed(model, options.frames, options.peer, folder)
        else:
            accuracy(model, Drive(sorted((options.camvid / "train").glob(f"{options.drive}_*.png"))), folder)


def exported(model: Model, frames: Path, folder: Path) -> dict[str, Path]:
    """Export a model in float and in int8, unless the folder has the graphs."""
    files = {name: folder / f"{name}.onnx" for name in ("float", "int8")}
    for name, file in files.items():
        if not file.exists():
            agreement = export(model, "onnx", file, size=model.size, int8=[frames] if name == "int8" else []).agreement
            if agreement is not None:
                print(f"int8 agrees with the original on {agreement.pixels:.1%} of the pixels\n", flush=True)
    return files


def accuracy(model: Model, drive: Drive, folder: Path) -> None:
    """Print the mIoU of each graph in each runtime."""
    rows = []
    for name, file in exported(model, drive.first_half.linked(folder / "frames"), folder).items():
        for runtime in RUNTIMES:
            graph = load_exported(file)
            graph.network.frame.runtime = runtime
            rows.append([name, NAMES[runtime], f"{scores(as_teacher(graph), {'drive': drive})['drive']['miou']:.2f}"])
    print_table(["graph", "runtime", "mIoU"], rows, names=2)


def speed(model: Model, frames: Path, peer: Path | None, folder: Path) -> None:
    """Print the time of each graph up to the logits, and up to class ids at the size of the frame."""
    torch.set_num_threads(1)
    image = next(iter(open_frames(frames)))
    frame, own_frame = (frame_to_tensor(image, size)[1].contiguous() for size in (SIZE, model.size))
    ours = {f"model, {name}": file for name, file in exported(model, frames, folder).items()}
    to_logits = {name: partial(run, own_frame) for name, run in _loaded(ours)}
    to_labels = {name: partial(_labels, work) for name, work in to_logits.items()}
    if peer is not None:
        whole, cut = _peer_graphs(peer, frame, folder)
        to_logits |= {name: partial(run, frame) for name, run in _loaded(cut)}
        to_labels |= {name: partial(run, frame) for name, run in _loaded(whole)}
    for title, works in (("to logits", to_logits), ("to class ids", to_labels)):
        _print_times(title, _interleaved(works))


def _loaded(files: dict[str, Path]) -> Iterator[tuple[str, Run]]:
    for name, file in files.items():
        for runtime in RUNTIMES:
            yield f"{name}, {NAMES[runtime]}", load_onnx(file, [onnx.load(file).graph.input[0].name], runtime)


def _labels(to_logits: Callable[[], list[Tensor]]) -> np.ndarray:
    """Compute class ids as `predict` does."""
    return label_map(to_logits()[0], SIZE, False)


def _peer_graphs(peer: Path, frame: Tensor, folder: Path) -> tuple[dict[str, Path], dict[str, Path]]:
    """Return the peer in float and int8: whole, and cut off before its last resizing, where it has logits."""
    graph = onnx.load(peer).graph
    logits = [node for node in graph.node if node.op_type == "Resize"][-1].input[0]
    onnx.utils.extract_model(peer, folder / "peer-logits.onnx", [graph.input[0].name], [logits])
    found = []
    for file in (peer, folder / "peer-logits.onnx"):
        quantized = folder / f"{file.stem}-int8.onnx"
        if not quantized.exists():
            quantize(file, quantized, [frame.numpy()])  # its ranges do not matter for the time
        found.append({"peer, float": file, "peer, int8": quantized})
    return found[0], found[1]


def _interleaved(works: dict[str, Work]) -> dict[str, list[float]]:
    """Measure the CPU time of functions in turn, in milliseconds, after a warm-up."""
    times: dict[str, list[float]] = {name: [] for name in works}
    for work in works.values():
        work()
    for _ in range(RUNS):
        for name, work in works.items():
            times[name].append(min(_milliseconds(work) for _ in range(CALLS)))
    return times


def _milliseconds(work: Work) -> float:
    start = time.process_time()
    work()
    return 1000 * (time.process_time() - start)


def _print_times(title: str, times: dict[str, list[float]]) -> None:
    """Print times, and speeds relative to the peer's best runtime in float, or to the first row without a peer."""
    peers = [name for name in times if name.startswith("peer, float")] or [next(iter(times))]
    reference = min(peers, key=lambda name: statistics.median(times[name]))
    rows = []
    for name, taken in times.items():
        ratios = [theirs / ours for theirs, ours in zip(times[reference], taken, strict=True)]
        spread = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        rows.append([name, f"{statistics.median(taken):.1f}", spread])
    print_table([title, "ms", f"times as fast as {reference}"], rows)


if __name__ == "__main__":
    main()
