"""What `crossfade adapt --source` reaches with its defaults, beside what a user could do instead.

    python -m benchmarks.sources --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

Each pair is adapted to the first half of its target, without labels, by the command itself. `crossfade predict` then
segments the second half, which is scored at the size of its labels. The rows are:

    adapted   that model
    control   the same network, which trains on the source alone for as many steps
    unet      a U-Net that trains on the source for the CPU time of the whole command (see benchmarks/unet.py)
    before    the same commands in the checkout `--before`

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
from pathlib import Path
from typing import Any

import numpy as np
import torch
import yaml
from safetensors.torch import load_file

from benchmarks.adapt import by_class, kept, spread
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import print_table
from benchmarks.unet import UNet
from crossfade import visualization
from crossfade.cli.command import run
from crossfade.config.presets import preset
from crossfade.data.checks import count_classes
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain
from crossfade.data.images import read_image, read_label
from crossfade.data.label_space import OWN
from crossfade.data.manifest import Manifest
from crossfade.data.spacing import spread_evenly
from crossfade.errors import UserError
from crossfade.io.files import read_json, write_png
from crossfade.labels.classes.class_list import typed_classes
from crossfade.methods import build_method, method_config
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import WEIGHTS, load_model, save_model
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer

ROWS = ("adapted", "control", "unet", "before")
MAX_SCORED, SHOWN, DEFAULT_MINUTES = 50, 3, 3.0


@dataclass(frozen=True)
class Pair:
    """A source and a target, and whether settings were chosen with the labels of the target's first half."""

    source: str
    target: str
    tuned: bool = False


PAIRS = {
    "cables": Pair("cables_sim", "cables_real", True),
    "desk": Pair("desk_sim", "desk_real", True),
    "camvid": Pair("idda", "camvid", True),
    "vessels": Pair("first_vessels", "later_vessels", True),
    "cityscapes": Pair("idda", "cityscapes"),
    "rooms": Pair("indoor_sim", "indoor_real"),
    "dusk": Pair("CARLA", "0001TP"),
    "car_parts": Pair("other_cars", "cars"),
    "crops": Pair("first_crops", "later_crops"),
}


@dataclass(frozen=True)
class Trial:
    """One pair with one seed; each row returns its scores, and keeps its model and its masks below `work`."""

    name: str
    seed: int
    source: LabeledSet
    target: LabeledSet
    options: argparse.Namespace

    def title(self, row: str) -> str:
        minutes = self.options.minutes
        budget = [] if minutes == DEFAULT_MINUTES or row == "before" else [f"{minutes:g}min"]
        return "-".join([self.name, row, *budget, *["tune"] * self.options.tune, str(self.seed)])

    def result(self, row: str) -> dict[str, Any]:
        return kept(self.options.work / f"{self.title(row)}.json", getattr(self, row))

    @property
    def scored(self) -> list[tuple[Path, Path]]:
        half = self.target.first_half if self.options.tune else self.target.second_half
        return sorted(spread_evenly(half.pairs, MAX_SCORED))

    def folder(self, kind: str, row: str) -> Path:
        return self.options.work / kind / self.title(row)

    def adapted(self) -> dict[str, Any]:
        return self._by_commands("adapted", None, "--minutes", str(self.options.minutes))

    def before(self) -> dict[str, Any]:
        if self.options.before is None:
            raise UserError("the row `before` needs a checkout of the earlier version: name it by --before")
        return self._by_commands("before", self.options.before)

    def control(self) -> dict[str, Any]:
        self.result("adapted")
        out, recipe = self.folder("models", "adapted"), preset("recipes", "detail_source")
        model, space = load_model(out).without_memory(), typed_classes(self.target.classes).label_space(OWN)
        model.network.load_state_dict(load_file(out / ".work/pretrained" / WEIGHTS))
        source = Domain(Manifest.load(out / ".work/source"), None, space, model.size, ("train",))
        domains = Domains(source, source, tuple(count_classes(source.manifest, source.splits, space).tolist()))
        training = TrainingConfig(**yaml.safe_load((out / "settings.yaml").read_text())["training"])
        method = build_method(method_config(recipe["method"]), model.network.train(), space.classes)
        Trainer(training, Runtime(device="cpu", title="control")).fit(method, domains, 1000 + self.seed)
        save_model(self.folder("models", "control"), method.deployed(), model.config, space, model.size)
        return self._predicted("control", None)

    def unet(self) -> dict[str, Any]:
        adapted = replace(self, seed=self.options.seeds[0]).result("adapted")
        unet = UNet(len(self.target.classes), tuple(adapted["size"]), self.seed)
        steps = unet.fit(self.source, adapted["cpu_seconds"])
        for image, _ in self.scored:
            write_png(self.folder("masks", "unet") / f"{image.stem}.png", unet.predict(image))
        return self._scores("unet") | {"steps": steps}

    def _by_commands(self, row: str, checkout: Path | None, *more: str) -> dict[str, Any]:
        work, out = self.options.work, self.folder("models", row)
        source = self.source.as_source(work / "sources" / PAIRS[self.name].source)
        frames = self.target.first_half.as_videos(work / "frames" / self.name)
        given = ["--source", source, "--classes", *self.target.classes, "--out", out, "--seed", self.seed, *more]
        times = run_crossfade(checkout, "adapt", *frames, *given)
        return self._predicted(row, checkout) | times | {"size": read_json(out / "model.json")["size"]}

    def _predicted(self, row: str, checkout: Path | None) -> dict[str, Any]:
        shutil.rmtree(self.folder("masks", row), ignore_errors=True)  # of an interrupted run
        images, model = [image for image, _ in self.scored], self.folder("models", row)
        times = run_crossfade(checkout, "predict", *images, "--model", model, "--labels", self.folder("masks", row))
        return self._scores(row) | {"predict_seconds": times["seconds"]}

    def _scores(self, row: str) -> dict[str, Any]:
        matrix = ConfusionMatrix(len(self.target.classes))
        for pair in self.scored:
            matrix.update(*(torch.from_numpy(self.ids(each, *pair)).long() for each in (row, "truth")))
        shown, iou = (matrix.counts.sum(1) > 0).numpy(), 100 * matrix.iou().numpy()
        return {"miou": float(iou[shown].mean()), "iou": np.where(shown, iou, None).tolist()}

    def ids(self, row: str, image: Path, label: Path) -> np.ndarray:
        """The class ids of a scored frame by a row, or the "truth"."""
        file = label if row == "truth" else self.folder("masks", row) / f"{image.stem}.png"
        ids = read_label(file.parent, file.name)
        return np.where(ids < len(self.target.classes), ids, np.uint8(IGNORE))

    def write_sheets(self, rows: Sequence[str]) -> None:
        """Draw some frames at their full size, each with the truth and the masks of the rows side by side."""
        space, rows = typed_classes(self.target.classes).label_space(OWN), ["truth", *rows]
        paint = partial(visualization.overlay, colors=space.overlay_colors, classes=space.classes)
        for k, (file, label) in enumerate(spread_evenly(self.scored, SHOWN)):
            image = read_image(file.parent, file.name)
            panels = [paint(image, self.ids(row, file, label)) for row in rows]
            write_png(self.options.work / f"sheets/{self.name}-{k}.png", visualization.strip(panels, rows, len(image)))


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
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS[:-1])
    parser.add_argument("--seeds", nargs="+", type=int, default=[0])
    parser.add_argument("--minutes", type=float, default=DEFAULT_MINUTES, help="the budget of crossfade adapt")
    parser.add_argument("--tune", action="store_true", help="score the first halves, to choose settings")
    parser.add_argument("--before", type=Path, help="a checkout of an earlier version, for the row of that name")
    options = parser.parse_args(words)
    options.work = options.work.absolute()
    sets, results = find_sets(options), {}
    for name in options.pairs:
        trials = [
            Trial(name, seed, sets[PAIRS[name].source], sets[PAIRS[name].target], options) for seed in options.seeds
        ]
        results[name] = {row: [trial.result(row) for trial in trials] for row in options.rows}
        trials[0].write_sheets(options.rows)
    print_tables(results, sets)
    return 0


def print_tables(results: Mapping[str, Mapping[str, list[dict[str, Any]]]], sets: Mapping[str, LabeledSet]) -> None:
    """For each pair, the mIoU, the seconds of the command with the first seed, and the IoU by class."""
    for name, rows in results.items():
        title = f"{name} (chose settings)" if PAIRS[name].tuned else name
        lines = [
            [row, spread([each["miou"] for each in runs]), f"{runs[0].get('seconds', np.nan):.0f}", *by_class(runs)]
            for row, runs in rows.items()
        ]
        print_table([title, "mIoU", "seconds", *sets[PAIRS[name].target].classes], lines)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
