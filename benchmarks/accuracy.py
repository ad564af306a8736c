"""What `crossfade adapt` delivers with its defaults, beside what a user could do instead.

    python -m benchmarks.accuracy --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

The command adapts to the first half of a target, without labels, from the class names and the pair's source, if it has
one. `crossfade predict` then segments the second half, clips as video, and its masks are scored at the size of the
labels. The rows are:

    adapted   that model
    clicks    the same after 40 answers of a simulated person (see benchmarks/persons.py)
    labels1   the same with `--labels` for one frame of the first half; labels4: for four, evenly spaced
    distilled the small model that `--distill` adds to the adapted one; its time is that of adding it
    distilled4, distilled16   that model with other settings (see benchmarks/distilling.py)
    control   the same network, which trains on the source alone for as many steps
    tuned1    that network, which in place of adapting trains on the frame of labels1 alone; tuned4 likewise
    oracle    the same on all labels of the first half
    plain     the adapted model without its memory of key frames, as the next four are
    warped    adapted with pseudo-labels that are also warped two frames back and forth
    voted     adapted with pseudo-labels of all frames, which both neighbors together overrule
    clips     adapted with STCL's mixing of clips in all four directions, and its fusion of two frames
    aligned   adapted with STCL's alignment
    unet      a U-Net that trains on the source for the CPU time of the whole command (see benchmarks/unet.py)
    scenes    that U-Net with its settings for whole scenes
    before    the same commands in the checkout `--before`

Several `--minutes` give each row a line for each budget. Video also gets the IoU of what moves and the temporal
consistency (TC). `--unseen` adds a line for each set of scenes that a pair's models have not learned.

`sheets/` in the work folder gets some frames of each pair at their full size, with the masks of all rows. Several
processes may share `--work` if they have other `--pairs`.
"""

import argparse
import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise, product
from pathlib import Path
from statistics import mean
from typing import Any

import numpy as np
import torch

from benchmarks.adapt import by_class, kept, spread
from benchmarks.distilling import VARIANTS, train_variant
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import print_table
from benchmarks.persons import answer_until, true_labels
from benchmarks.retraining import OVER_TIME, train_over_time, train_supervised
from benchmarks.unet import UNet
from crossfade import visualization
from crossfade.adaptation.layout import model_folder
from crossfade.adaptation.teaching import open_lesson
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.data.images import read_image, read_label
from crossfade.data.label_space import OWN
from crossfade.data.spacing import spread_evenly
from crossfade.errors import UserError
from crossfade.inference.stream import estimated_optical_flow
from crossfade.io.files import read_json, write_json, write_png
from crossfade.labels.classes.class_list import typed_classes
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.metrics.temporal_consistency import count_agreement
from crossfade.optical_flow.config import OpticalFlowConfig

ON_THE_SOURCE = ("control", "unet", "scenes", "tuned1", "tuned4", "oracle", "plain", *OVER_TIME)
ROWS = ("adapted", *ON_THE_SOURCE, "clicks", "labels1", "labels4", "distilled", *VARIANTS, "before")
WITHOUT_MODEL = ("unet", "scenes")
MOVING = {
    "person", "pedestrian", "bicyclist", "animal", "car", "vehicle", "boat", "racing gate", "apple", "orange", "banana",
    "leaf",
}  # fmt: skip
"""The classes of things that move through the picture."""
MAX_SCORED, SHOWN, DEFAULT_MINUTES, ANSWERS = 50, 3, 3.0, 40


@dataclass(frozen=True)
class Pair:
    """A source, if there is one, and a target.

    Attributes:
        tuned: whether settings were chosen with the labels of the target's first half.
        is_video: whether the target consists of clips, all of whose frames are scored.
        unseen: sets with the same classes in other scenes.
    """

    source: str | None
    target: str
    tuned: bool = False
    is_video: bool = False
    unseen: Sequence[str] = ()


PAIRS = {
    "cables": Pair("cables_sim", "cables_real", True),
    "desk": Pair("desk_sim", "desk_real", True),
    "camvid": Pair("idda", "camvid", True, unseen=["0001TP"]),
    "vessels": Pair("first_vessels", "later_vessels", True),
    "cityscapes": Pair("idda", "cityscapes"),
    "nuclei": Pair("nuclei_sim", "nuclei_real", True),
    "cracks": Pair("first_cracks", "later_cracks", True),
    "membranes": Pair("first_membranes", "later_membranes"),
    "rooms": Pair("indoor_sim", "indoor_real", True),
    "dusk": Pair("CARLA", "0001TP", True),
    "car_parts": Pair("other_cars", "cars", True),
    "crops": Pair("first_crops", "later_crops", True),
    "walls": Pair("walls_sim", "walls_real", True),
    "octa": Pair("octa_sim", "octa_real", True),
    "eyes": Pair("eyes_sim", "eyes_real", True),
    "gates": Pair("gates_sim", "gates_real", True, is_video=True),
    "camvid_clip": Pair("idda", "camvid_clip", is_video=True),
    "belt": Pair("belt_sim", "belt_real", is_video=True),
    "xiph": Pair(None, "xiph", True, is_video=True),
    "cctv": Pair(None, "cctv", is_video=True),
    "davis": Pair(None, "davis", is_video=True),
    "xiph_half": Pair(None, "some_xiph", True, is_video=True, unseen=["other_xiph"]),
    "cctv_half": Pair(None, "some_cctv", is_video=True, unseen=["other_cctv"]),
    "davis_half": Pair(None, "some_davis", is_video=True, unseen=["other_davis"]),
    "tabletop": Pair(None, "tabletop", True, is_video=True),
    "underwater": Pair(None, "underwater", True),
    "aerial": Pair(None, "aerial", True),
    "crops_by_names": Pair(None, "crops"),
}


@dataclass(frozen=True)
class Trial:
    """One pair with one seed and budget; each row returns its scores, and keeps its model and masks below `work`.

    With `unseen`, the `target` is the set of that name, on which the finished models of the pair are only scored.
    """

    name: str
    seed: int
    minutes: float
    source: LabeledSet | None
    target: LabeledSet
    options: argparse.Namespace
    unseen: str | None = None

    def title(self, row: str) -> str:
        budget = [] if self.minutes == DEFAULT_MINUTES or row == "before" else [f"{self.minutes:g}min"]
        scenes = ["on", self.unseen] if self.unseen else []
        return "-".join([self.name, row, *scenes, *budget, *["tune"] * self.options.tune, str(self.seed)])

    def result(self, row: str) -> dict[str, Any]:
        file = self.options.work / f"{self.title(row)}.json"
        found = kept(file, partial(self._measure, row))
        if PAIRS[self.name].is_video and "tc" not in found:
            write_json(file, found := found | self._video_scores(row, found["iou"]))
        return found

    def _measure(self, row: str) -> dict[str, Any]:
        if self.unseen:
            return self._predicted(row, self.options.before if row == "before" else None)
        if row in VARIANTS:
            return self._variant(row)
        return self._over_time(row) if row in OVER_TIME else getattr(self, row)()

    @property
    def half(self) -> LabeledSet:
        return self.target.first_half if self.options.tune else self.target.second_half

    @property
    def scored(self) -> list[tuple[Path, Path]]:
        return sorted(self.half.pairs if PAIRS[self.name].is_video else spread_evenly(self.half.pairs, MAX_SCORED))

    def folder(self, kind: str, row: str) -> Path:
        return self.options.work / kind / (replace(self, unseen=None) if kind == "models" else self).title(row)

    def adapted(self) -> dict[str, Any]:
        return self._by_commands("adapted", None, "--minutes", str(self.minutes))

    def clicks(self) -> dict[str, Any]:
        lesson = open_lesson(self._copy_of_adapted("clicks"))
        answer_until(lesson, true_labels(lesson, self.target), ANSWERS, self.seed)
        return self._by_commands("clicks", None, "--minutes", str(self.minutes))

    def labels1(self) -> dict[str, Any]:
        return self._with_labels(1)

    def labels4(self) -> dict[str, Any]:
        return self._with_labels(4)

    def _with_labels(self, count: int) -> dict[str, Any]:
        row = f"labels{count}"
        folder = self.folder("labels", row)
        for image, label in spread_evenly(sorted(self.target.first_half.pairs), count):
            write_png(folder / image.parent.name / label.name, self.ids("truth", image, label))
        self._copy_of_adapted(row)
        return self._by_commands(row, None, "--minutes", str(self.minutes), "--labels", str(folder))

    def distilled(self) -> dict[str, Any]:
        self._copy_of_adapted("distilled")
        return self._by_commands("distilled", None, "--minutes", str(self.minutes), "--distill")

    def _variant(self, row: str) -> dict[str, Any]:
        self.result("distilled")
        result, labels = self.folder("models", "distilled"), self.folder("labels", "distilled")
        trained = train_variant(result, self.folder("models", row), self.seed, VARIANTS[row], labels)
        return self._predicted(row, None) | trained

    def _copy_of_adapted(self, row: str) -> Path:
        self.result("adapted")
        if not (out := self.folder("models", row)).exists():
            shutil.copytree(self.folder("models", "adapted"), out)
        return out

    def before(self) -> dict[str, Any]:
        if self.options.before is None:
            raise UserError("the row `before` needs a checkout of the earlier version: name it by --before")
        return self._by_commands("before", self.options.before)

    def control(self) -> dict[str, Any]:
        self.result("adapted")
        train_supervised(self.folder("models", "adapted"), self.folder("models", "control"), self.seed)
        return self._predicted("control", None)

    def tuned1(self) -> dict[str, Any]:
        return self._on_labels("tuned1", 1)

    def tuned4(self) -> dict[str, Any]:
        return self._on_labels("tuned4", 4)

    def oracle(self) -> dict[str, Any]:
        return self._on_labels("oracle", len(self.target.pairs))

    def _on_labels(self, row: str, count: int) -> dict[str, Any]:
        self.result("adapted")
        frames = self.folder("labels", row)
        for k, (image, label) in enumerate(spread_evenly(sorted(self.target.first_half.pairs), count)):
            write_png(frames / f"images/{k}.png", read_image(image.parent, image.name))
            write_png(frames / f"labels/{k}.png", self.ids("truth", image, label))
        train_supervised(self.folder("models", "adapted"), self.folder("models", row), self.seed, frames)
        return self._predicted(row, None)

    def plain(self) -> dict[str, Any]:
        self.result("adapted")
        student = self.folder("models", "adapted") / ".work/student"
        shutil.copytree(student, self.folder("models", "plain"), dirs_exist_ok=True)
        return self._predicted("plain", None)

    def _over_time(self, row: str) -> dict[str, Any]:
        self.result("adapted")
        train_over_time(self.folder("models", "adapted"), self.folder("models", row), self.seed, row)
        return self._predicted(row, None)

    def unet(self) -> dict[str, Any]:
        return self._by_unet("unet")

    def scenes(self) -> dict[str, Any]:
        return self._by_unet("scenes")

    def _by_unet(self, row: str) -> dict[str, Any]:
        adapted = replace(self, seed=self.options.seeds[0]).result("adapted")
        unet = UNet(len(self.target.classes), tuple(adapted["size"]) if row == "unet" else None, self.seed)
        steps = unet.fit(self.source, adapted["cpu_seconds"])
        for image, _ in self.scored:
            write_png(self.folder("masks", row) / f"{image.stem}.png", unet.predict(image))
        return self._scores(row) | {"steps": steps}

    def _by_commands(self, row: str, checkout: Path | None, *more: str) -> dict[str, Any]:
        work, out = self.options.work, self.folder("models", row)
        frames = self.target.first_half.as_videos(work / "frames" / self.name)
        given = ["--classes", *self.target.classes, "--out", out, "--seed", self.seed, *more]
        if self.source is not None:
            given += ["--source", self.source.as_source(work / "sources" / PAIRS[self.name].source)]
        times = run_crossfade(checkout, "adapt", *frames, *given)
        return self._predicted(row, checkout) | times | {"size": read_json(out / "model.json")["size"]}

    def _predicted(self, row: str, checkout: Path | None) -> dict[str, Any]:
        shutil.rmtree(self.folder("masks", row), ignore_errors=True)  # of an interrupted run
        images, model = [image for image, _ in self.scored], self.folder("models", row)
        model = model_folder(model, "distilled") if row == "distilled" else model
        if PAIRS[self.name].is_video:
            images = self.half.as_videos(self.folder("scored", "clips"))
        times = run_crossfade(checkout, "predict", *images, "--model", model, "--labels", self.folder("masks", row))
        return self._scores(row) | {"predict_seconds": times["seconds"]}

    def _scores(self, row: str) -> dict[str, Any]:
        matrix = ConfusionMatrix(len(self.target.classes))
        for pair in self.scored:
            matrix.update(*(torch.from_numpy(self.ids(each, *pair)).long() for each in (row, "truth")))
        shown, iou = (matrix.counts.sum(1) > 0).numpy(), 100 * matrix.iou().numpy()
        return {"miou": float(iou[shown].mean()), "iou": np.where(shown, iou, None).tolist()}

    def _video_scores(self, row: str, iou: Sequence[float | None]) -> dict[str, float]:
        """The mean IoU of what moves, and the TC along Farnebäck's optical flow, which no model uses."""
        between = estimated_optical_flow(OpticalFlowConfig(estimator="farneback"), "cpu")
        matrix, shown = ConfusionMatrix(len(iou)), [k for k, value in enumerate(iou) if value is not None]
        for before, now in pairwise(self.scored):
            if before[0].parent == now[0].parent:
                flow = between(*(read_image(image.parent, image.name) for image, _ in (now, before)))
                masks = (torch.from_numpy(self.ids(row, *pair)).long()[None] for pair in (now, before))
                count_agreement(matrix, "masked", *masks, flow)
        moving = [iou[k] for k in shown if self.target.classes[k] in MOVING]
        return {"tc": 100 * float(matrix.iou()[shown].nanmean())} | ({"moving": mean(moving)} if moving else {})

    def ids(self, row: str, image: Path, label: Path) -> np.ndarray:
        """The class ids of a scored frame by a row, or the "truth"."""
        clip = self.folder("masks", row) / image.parent.name  # only several clips get a folder each
        file = label if row == "truth" else (clip if clip.is_dir() else clip.parent) / f"{image.stem}.png"
        ids = read_label(file.parent, file.name)
        return np.where(ids < len(self.target.classes), ids, np.uint8(IGNORE))

    def write_sheets(self, rows: Sequence[str]) -> None:
        """Draw some frames at their full size, each with the truth and the masks of the rows side by side."""
        space, rows = typed_classes(self.target.classes).label_space(OWN), ["truth", *rows]
        paint = partial(visualization.overlay, colors=space.overlay_colors, classes=space.classes)
        for k, (file, label) in enumerate(spread_evenly(self.scored, SHOWN)):
            image = read_image(file.parent, file.name)
            panels = [paint(image, self.ids(row, file, label)) for row in rows]
            sheet = self.options.work / "sheets" / f"{self.title(f'frame{k}')}.png"
            write_png(sheet, visualization.strip(panels, rows, len(image)))


def run_crossfade(checkout: Path | None, *words: object) -> dict[str, float]:
    """Run a command of the crossfade in a checkout, by default the installed one, and return its times."""

    def cpu() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    began, used = time.perf_counter(), cpu()
    subprocess.run([sys.executable, "-m", "crossfade.cli.main", *map(str, words)], cwd=checkout, check=True, stdout=2)
    return {"seconds": time.perf_counter() - began, "cpu_seconds": cpu() - used}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--pairs", nargs="+", choices=PAIRS, default=[*PAIRS])
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS[:4])
    parser.add_argument("--seeds", nargs="+", type=int, default=[0])
    parser.add_argument("--minutes", nargs="+", type=float, default=[DEFAULT_MINUTES], help="budgets of `adapt`")
    parser.add_argument("--tune", action="store_true", help="score the first halves, to choose settings")
    parser.add_argument("--unseen", action="store_true", help="also score on other scenes, where a pair has some")
    parser.add_argument("--before", type=Path, help="a checkout of an earlier version, for the row of that name")
    options = parser.parse_args(words)
    options.work = options.work.absolute()
    sets, results = find_sets(options), {}
    for name, minutes in product(options.pairs, options.minutes):
        pair = PAIRS[name]
        source = pair.source and sets[pair.source]
        trials = [Trial(name, seed, minutes, source, sets[pair.target], options) for seed in options.seeds]
        rows = [row for row in options.rows if source or row not in ON_THE_SOURCE]
        for row in rows:
            line = row if minutes == DEFAULT_MINUTES or row == "before" else f"{row}, --minutes {minutes:g}"
            results.setdefault(name, {})[line] = [trial.result(row) for trial in trials]
            for other in pair.unseen if options.unseen and row not in WITHOUT_MODEL else ():
                elsewhere = [replace(trial, target=sets[other], unseen=other) for trial in trials]
                results[name][f"{line}, on {other}"] = [trial.result(row) for trial in elsewhere]
        trials[0].write_sheets(rows)
    print_tables(results, sets)
    return 0


def print_tables(results: Mapping[str, Mapping[str, list[dict[str, Any]]]], sets: Mapping[str, LabeledSet]) -> None:
    """For each pair, the scores, the seconds of both commands with the first seed, and the IoU by class."""
    for name, rows in results.items():
        title, lines = f"{name} (chose settings)" if PAIRS[name].tuned else name, []
        columns = {"miou": "mIoU"} | ({"moving": "what moves", "tc": "TC"} if PAIRS[name].is_video else {})
        for row, runs in rows.items():
            scores = (spread([each[key] for each in runs]) if key in runs[0] else "" for key in columns)
            times = (f"{runs[0][key]:.0f}" if key in runs[0] else "" for key in ("seconds", "predict_seconds"))
            lines.append([row, *scores, *times, *by_class(runs)])
        print_table([title, *columns.values(), "adapt, s", "predict, s", *sets[PAIRS[name].target].classes], lines)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
