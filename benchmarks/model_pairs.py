"""Pairs of models with their predictions and the true labels, on which `benchmarks.review` simulates reviews."""

import copy
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path

import numpy as np
import torch
from torch.optim.swa_utils import update_bn

import crossfade as cf
from benchmarks.drives import CLASSES, Drive
from crossfade.data.dataset import frame_to_tensor
from crossfade.data.images import read_image, read_label
from crossfade.data.spacing import spread_evenly
from crossfade.inference.stream import segment
from crossfade.io.files import atomic_path
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import Model
from crossfade.models.starting_weights import with_classes

DRIVES = ("0016E5", "0001TP", "CARLA")
FRAMES = 8
"""Frames of each half of a drive: as many as `crossfade adapt` compares its models on."""
SOURCE, TEACHER, LARGER = "street-lite0", "street-dinov2-base", "street-dinov2"
HEIGHTS = (240, 360, 456, 600)
"""Other heights at which the source model reads frames; its own is 384."""


@dataclass(frozen=True)
class Pair:
    """The class ids (N, H, W) that two models, the teacher and the true labels give to the same frames."""

    name: str
    model: np.ndarray
    baseline: np.ndarray
    teacher: np.ndarray
    truth: np.ndarray

    def gain(self, frames: slice = slice(None)) -> float:
        """Compute the true gain of the model over the baseline in points of mIoU."""
        matrices = [ConfusionMatrix(len(CLASSES.classes)) for _ in range(2)]
        for matrix, labels in zip(matrices, (self.model, self.baseline), strict=True):
            matrix.update(torch.from_numpy(labels[frames]), torch.from_numpy(self.truth[frames]))
        return 100 * (matrices[0].miou() - matrices[1].miou())


def model_pairs(drives: Mapping[str, Drive], half: str, students: Path | None, work: Path) -> Iterator[Pair]:
    """Yield the pairs on the "first" or "second" half of each drive; predictions are cached in `work`."""
    models = _models(drives, students)
    for drive in DRIVES:
        shown = Drive(spread_evenly(getattr(drives[drive], f"{half}_half").frames, FRAMES))
        labels = {name: _labels(load, shown, work / half / drive / f"{name}.npz") for name, load in models.items()}
        truth = [CLASSES.map(read_label(file.parent, file.name), CLASSES.name, str(file)) for file in shown.labels]
        names = [(name, SOURCE) for name in models if name not in (SOURCE, TEACHER)]
        names += [("height 360", "height 600"), (f"statistics of {drive}", "height 360")]
        if (own := f"student of {drive}-0") in models:
            names += [(own, name) for name in models if name.startswith("student") and name != own]
            names += [(own, LARGER), (own, f"statistics of {drive}")]
        for model, baseline in names:
            name = f"{drive}: {model} against {baseline}"
            yield Pair(name, labels[model], labels[baseline], labels[TEACHER], np.stack(truth))


def _models(drives: Mapping[str, Drive], students: Path | None) -> dict[str, Callable[[], Model]]:
    """Return a function that builds each model, which is called only if its predictions are not cached."""
    models = {name: partial(cf.load_model, name) for name in (SOURCE, TEACHER, LARGER)}
    models |= {f"height {height}": partial(_at_height, height) for height in HEIGHTS}
    models |= {f"statistics of {name}": partial(_with_statistics, drives[name].first_half) for name in DRIVES}
    for folder in sorted(students.glob("adapted/*")) if students else ():
        if (folder.parents[1] / f"{folder.name}.json").is_file():  # which `benchmarks.adapt` writes last
            models[f"student of {folder.name}"] = partial(cf.load_model, folder)
    return {name: cache(load) for name, load in models.items()}


def _at_height(height: int) -> Model:
    return replace(cf.load_model(SOURCE), size=(height, height * 4 // 3))


def _with_statistics(drive: Drive) -> Model:
    """Build the source model with BatchNorm statistics halfway between its own and those of a drive."""
    model = cf.load_model(SOURCE)
    images = [read_image(file.parent, file.name) for file in spread_evenly(drive.frames, 4)]
    target = copy.deepcopy(model.network.frame)
    update_bn([torch.cat([frame_to_tensor(image, model.size)[1] for image in images])], target)
    for own, other in zip(model.network.frame.buffers(), target.buffers(), strict=True):
        if own.is_floating_point():
            own.lerp_(other, 0.5)
    return model


def _labels(load: Callable[[], Model], drive: Drive, file: Path) -> np.ndarray:
    if not file.is_file():
        model = replace(load(), network=with_classes(load(), CLASSES)).with_steady(False)
        labels = [each.labels for each in segment(model, (read_image(f.parent, f.name) for f in drive.frames), "cpu")]
        with atomic_path(file) as temporary, temporary.open("wb") as opened:
            np.savez_compressed(opened, labels=np.stack(labels))
    with np.load(file) as arrays:
        return arrays["labels"]
