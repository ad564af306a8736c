"""How fast `crossfade predict` is as a whole, where its time goes, and how its memory grows.

    python -m benchmarks.speed predict command VIDEO --model MODEL --work FOLDER
    python -m benchmarks.speed predict profile VIDEO --model MODEL --work FOLDER
    python -m benchmarks.speed predict memory VIDEO --model MODEL --work FOLDER
    python -m benchmarks.speed predict paired VIDEO --model SMALL --work FOLDER --large MODEL --checkout DIR --peer DIR

For the first three, the video is encoded again as H.264 of 960x540, and the model is exported beforehand. Temporal
smoothing is on. `paired` takes video and models as they are, and times whole commands, with their imports.
"""

import argparse
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from statistics import median

import av
import cv2
import numpy as np
import torch
from torch import Tensor

import crossfade as cf
from benchmarks.measure import cost, median_and_range
from benchmarks.speed.paired import HEADER, paired_rows, peer_commands, predicting
from benchmarks.speed.realtime import RUNTIMES, exported
from benchmarks.tables import print_table
from crossfade.cli.command import keep_freed_memory
from crossfade.core.threads import most_workers, parallel_map
from crossfade.data import visualization
from crossfade.data.dataset import fitted_size
from crossfade.inference.averaging import ONCE
from crossfade.inference.enlarging import label_map
from crossfade.inference.export import runner_for
from crossfade.inference.exported import load_exported
from crossfade.inference.predict import Request, predict_video
from crossfade.inference.runner import Inputs, Runner, frame_logits
from crossfade.inference.runtimes import NAMES
from crossfade.inference.steady import SteadyStream
from crossfade.inference.stream import prepared
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model

SHOWN, RATE = (540, 960), 30
RUNS, FRAMES = 5, 90
"""Interleaved runs, and the frames of each."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("command", "profile", "memory", "paired"))
    parser.add_argument("video", type=Path)
    parser.add_argument("--model", default="street-lite0")
    parser.add_argument("--work", type=Path, required=True, help="keeps videos and graphs")
    parser.add_argument("--large", type=Path, help="paired: the adapted model, which reads every frame in full here")
    parser.add_argument("--large-end", metavar="TIME", help="paired: where in the video that slow run ends")
    parser.add_argument("--checkout", type=Path, help="paired: another checkout, which runs --large with any memory")
    parser.add_argument("--peer", type=Path, help="paired: the DIR of `pip install --no-deps --target DIR ultralytics`")
    options = parser.parse_args()
    if options.what == "paired" and not options.large and (options.checkout or not options.peer):
        parser.error("paired needs --large or --peer, and --checkout needs --large")
    keep_freed_memory()
    options.work.mkdir(parents=True, exist_ok=True)
    if options.what == "paired":
        print_paired(options)
        return
    video, model = encoded(options.video, FRAMES, options.work), cf.load_model(options.model).with_steady(True)
    graphs = exported(replace(model, size=fitted_size(SHOWN, model.size)), video, options.work)
    if options.what == "command":
        print_command(model, graphs, video)
    elif options.what == "profile":
        print_profile(load_exported(graphs["int8"]), video)
    else:
        print_memory(graphs["int8"], [video, encoded(options.video, 10 * FRAMES, options.work)])


def print_paired(options: argparse.Namespace) -> None:
    """Compare the whole `predict --masks` of a distilled model with the commands that the options name."""
    video, model, others = options.video, cf.load_model(options.model), {}
    if model.folder is None:
        raise SystemExit("benchmark: paired needs the folder of a model as --model")
    frames = open_frames(video)
    size = fitted_size(frames.size, model.size)
    if options.checkout:
        memory = "without a memory" if cf.load_model(options.large).network.memory is None else "with its memory"
        others[f"other checkout, large model {memory}"] = predicting(video, options.large, checkout=options.checkout)
    if options.large:
        end = ["--end", options.large_end] if options.large_end else []
        others["large model on every frame"] = predicting(video, options.large, "--no-memory", *end)
    if options.peer:
        others |= peer_commands(options.peer, video, size, options.work)
    print(f"{frames.count} frames of {frames.size}, small networks at {size}, threads: {torch.get_num_threads()}\n")
    print_table(HEADER, [*paired_rows(predicting(video, model.folder), others, options.work)])


def encoded(video: Path, count: int, folder: Path) -> Path:
    """Write the first frames of a video, which is repeated if it is too short, as a camera would."""
    file = folder / f"{count}.mp4"
    if not file.exists():
        with av.open(file, "w") as container:
            stream = container.add_stream("libx264", RATE, {"preset": "veryfast"})
            stream.height, stream.width = SHOWN
            for image in islice(cycle(open_frames(video)), count):
                container.mux(stream.encode(av.VideoFrame.from_ndarray(cv2.resize(image, SHOWN[::-1]))))
            container.mux(stream.encode(None))
    return file


def print_command(model: Model, graphs: dict[str, Path], video: Path) -> None:
    """Compare the frames per second of the whole prediction with those of its network on the same cores."""
    models = {"float, PyTorch": model}
    for precision, file in graphs.items():
        for runtime in RUNTIMES:
            graph = models[f"{precision}, {NAMES[runtime]}"] = load_exported(file)
            graph.network.frame.runtime = runtime
    inputs = next(prepared(open_frames(video), model.size, None))
    runs = [[(_alone(each, inputs), _whole(each, video)) for each in models.values()] for _ in range(RUNS)]
    rows = []
    for name, pairs in zip(models, zip(*runs, strict=True), strict=True):
        alone, whole = zip(*pairs, strict=True)
        rows.append(
            [
                name,
                median_and_range(alone, 1),
                median_and_range(whole, 1),
                median_and_range([first / last for first, last in pairs]),
            ]
        )
    print_table(["network", "network alone, frames/s", "predict, frames/s", "time of predict / network"], rows)


def _alone(model: Model, inputs: Inputs, count: int = FRAMES // 3) -> float:
    """Run the network as `predict` does, on several frames at once, and do nothing else."""
    network = runner_for(model.network.eval(), None, None, "torch", most_workers())
    runner = Runner(network, "cpu", ONCE, at_once=most_workers())
    ends = [time.perf_counter() for _ in parallel_map(runner, [inputs] * (runner.at_once + count), True)]
    return count / (ends[-1] - ends[runner.at_once - 1])


def _whole(model: Model, video: Path) -> float:
    summary = predict_video(Request(video, model, video.with_name("overlay.mp4"), device="cpu"), progress=False)
    return summary.frames / summary.seconds


def print_profile(model: Model, video: Path) -> None:
    """Do the work of `predict` in turn on one thread, and print the CPU time of each part."""
    torch.set_num_threads(1)
    cv2.setNumThreads(1)
    runs = [_profile(model, video) for _ in range(RUNS)]
    rows = [[part, f"{median(run[part] for run in runs):.1f}"] for part in runs[0]]
    shares = [sum(run.values()) / run["network"] - 1 for run in runs]
    print_table(["part", "ms for a frame"], [*rows, ["all other parts / network", median_and_range(shares)]])


def _profile(model: Model, video: Path) -> dict[str, float]:
    taken = defaultdict[str, float](float)

    @contextmanager
    def timed(part: str) -> Iterator[None]:
        start = time.process_time()
        yield
        taken[part] += 1000 * (time.process_time() - start) / FRAMES

    class Timed:
        network, inner = model.network, model.network.stream()

        def step(self, frame: Tensor, optical_flow: None) -> Tensor:
            with timed("network"):
                return self.inner.step(frame, optical_flow)

    with timed("decoding"):
        images: Iterable[np.ndarray] = list(open_frames(video))
    stream, inputs = SteadyStream(Timed()), prepared(images, model.size, None)
    with VideoWriter(video.with_name("overlay.mp4"), RATE) as writer:
        for image in images:
            with timed("resizing"):
                frame = next(inputs)[1]
            with timed("smoothing"):
                logits = frame_logits(stream, frame, None, "cpu")
            with timed("class ids"):
                labels = label_map(logits, SHOWN, model.network.align_corners)
            with timed("overlay"):
                shown = visualization.overlay(image, labels, model.colors)
            with timed("encoding"):
                writer.add(shown)
    taken["smoothing"] -= taken["network"]
    return taken


def print_memory(graph: Path, videos: Iterable[Path]) -> None:
    """Print by how much the memory of a process grows while it segments each video."""
    peaks = [[video.stem, f"{cost(_prediction, graph, video, times=1).peak:.0f}"] for video in videos]
    print_table(["frames", "peak memory above that of the loaded model, MiB"], peaks)


def _prediction(graph: Path, video: Path) -> Callable[[], object]:
    keep_freed_memory()
    model = load_exported(graph)
    model.network.frame.load()
    return partial(_whole, model, video)


if __name__ == "__main__":
    main()
