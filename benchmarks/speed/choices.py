"""mIoU against frames per second of `crossfade predict`, for each way to run a result of `crossfade adapt`.

    python -m benchmarks.speed choices --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

The students are those of seed 0 in `benchmarks.ablations.memory`, whose `--work` this can share, and lite0 for
the street.
"""

import argparse
import copy
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import crossfade as cf
from benchmarks.ablations.memory import DEFAULT, Student
from benchmarks.domain_sets import add_arguments
from benchmarks.measure import median_and_range
from benchmarks.tables import kept, print_table
from benchmarks.video_sets import VIDEO_SETS, VideoSet
from crossfade.cli.command import keep_freed_memory, run
from crossfade.inference.export import export
from crossfade.inference.exported import load_exported
from crossfade.inference.predict import Request, predict_video
from crossfade.models.frozen.features import VARIABLE
from crossfade.pipeline.config.students import LITE

RUNS = 3
SLOW_FRAMES = 10
"""DINOv2 on every frame takes the same time for each, so it is timed on so few."""
EVERY_FRAME, MEMORY = "DINOv2 on every frame", "DINOv2 with its memory"
WAYS = ("PyTorch", "float", "int8")

Name = tuple[str, str]
Points = dict[Name, tuple[float, list[float]]]
"""The mIoU, and the frames per second in each run, by model and by how it runs."""


@dataclass(frozen=True)
class Choice:
    """A way to predict. A graph in float is `scored` by the model that it equals, whose features are cached."""

    model: cf.Model
    scored: cf.Model

    def speed(self, clips: Sequence[Path], out: Path) -> float:
        requests = (Request(clip, self.model, out, device="cpu") for clip in clips)
        summaries = [predict_video(request, progress=False) for request in requests]
        return sum(each.frames for each in summaries) / sum(each.seconds for each in summaries)


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=VIDEO_SETS, default=VIDEO_SETS)
    parser.add_argument("--untimed", action="store_true", help="only export and score, which needs no idle machine")
    options = parser.parse_args(words)
    keep_freed_memory()
    os.environ.setdefault(VARIABLE, str(options.work.absolute() / "features"))
    results = {case: _measure(VideoSet.named(case, options), options.untimed) for case in options.cases}
    rows = []
    for case, points in results.items():
        for (model, how), (miou, speeds) in points.items():
            ratios = [own / slow for own, slow in zip(speeds, points[EVERY_FRAME, how][1], strict=True)]
            rows.append([case, model, how, f"{miou:.1f}", median_and_range(speeds, 1), median_and_range(ratios, 1)])
    print_table(["set", "model", "how", "mIoU", "frames/s", f"times {EVERY_FRAME}"], rows, 3)
    return 0


def _measure(videos: VideoSet, untimed: bool) -> Points:
    folder = videos.work / "choices" / videos.name
    folder.mkdir(parents=True, exist_ok=True)
    choices, scores = _choices(videos, folder), []
    for (model, how), choice in choices.items():
        file = folder / f"score of {model}{' in int8' * (how == 'int8')}.json"
        scores.append(kept(file, partial(videos.score, choice.scored))["miou"])
    if untimed:
        return {}
    speeds = kept(folder / "speeds.json", partial(_timed, choices, videos, folder))["speeds"]
    return dict(zip(choices, zip(scores, speeds, strict=True), strict=True))


def _choices(videos: VideoSet, folder: Path) -> dict[Name, Choice]:
    models, choices = {MEMORY: Student(videos, 0).model(DEFAULT)}, {}
    if videos.is_street:
        models[LITE] = cf.load_model(videos.adapted(0, LITE))
    for name, model in models.items():
        choices[name, "PyTorch"] = Choice(model, model)
        for how, calibration in (("float", []), ("int8", videos.first_halves)):
            if not (file := folder / f"{name} {how}.onnx").exists():
                export(copy.deepcopy(model), "onnx", file, size=model.size, int8=calibration)
            graph = load_exported(file)
            choices[name, how] = Choice(graph, graph if calibration else model)
    for how in WAYS:
        choice = choices[MEMORY, how]
        choices[EVERY_FRAME, how] = Choice(choice.model.without_memory(), choice.scored.without_memory())
    return choices


def _timed(choices: Mapping[Name, Choice], videos: VideoSet, folder: Path) -> dict[str, Any]:
    frames, out = videos.frames.second_half, folder / "overlay.mp4"
    two, few, every = (
        replace(frames, pairs=sorted(frames.pairs)[:count]).as_videos(folder / f"{count} frames")
        for count in (2, SLOW_FRAMES, len(frames.pairs))
    )
    for choice in choices.values():  # which loads the graphs
        choice.speed(two, out)
    runs = [
        [choice.speed(few if model == EVERY_FRAME else every, out) for (model, _), choice in choices.items()]
        for _ in range(RUNS)
    ]
    return {"speeds": [*zip(*runs, strict=True)]}


if __name__ == "__main__":
    sys.exit(run(main, "error"))
