"""Pairs of models with their predictions and the true labels, on which review.py simulates reviews."""

import copy
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations
from pathlib import Path
from typing import Literal

import numpy as np
import torch
from torch.optim.swa_utils import update_bn

import crossfade as cf
from benchmarks.domain_sets import LabeledSet
from benchmarks.drives import CLASSES, PREDICTED, as_teacher
from benchmarks.pairs import PAIRS
from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path
from crossfade.core.spacing import spread_evenly
from crossfade.data.clip import IGNORE
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, fitted_size, frame_to_tensor, resize_labels
from crossfade.data.label_space import OWN, LabelSpace
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.datasets.street.towns import rendered_towns
from crossfade.media.images import image_size, read_label
from crossfade.models.checkpoint_io import Model
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.starting_weights import with_classes
from crossfade.pipeline.adaptation.layout import model_folder
from crossfade.pipeline.config.students import FROZEN
from crossfade.review.predictions import COMPARISON_SIZE
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.foundation import FoundationTeacher

DRIVES = ("0016E5", "0001TP", "CARLA")
TUNED = (("rooms",), ("underwater",))
UNSEEN = (("car_parts",), ("aerial",), ("crops_by_names", "crops"), ("davis",))
"""Pairs of `benchmarks.accuracy`. Those of one tuple are compared on the frames of the last one."""
MISNAMED = {"rooms": ("shuffled", "numbered"), "car_parts": ("numbered",), "crops": ("numbered",)}
"""The rows that are compared with `adapted`, the worst first."""
FRAMES = 8
"""Frames of each set: as many as `crossfade adapt` compares its models on."""
SOURCE, TEACHER, LARGER = "street-lite0", "street-dinov2-base", "street-dinov2"
SCALES = (0.25, 0.4, 0.6)
"""The shares of its own height and width at which a model also reads frames, which weakens it."""
Load = Callable[[], Model]


@dataclass(frozen=True)
class Pair:
    """The class ids (N, H, W) that two models, a teacher, if any, and the true labels give to the same frames."""

    name: str
    model: np.ndarray
    baseline: np.ndarray
    teacher: np.ndarray | None
    truth: np.ndarray
    classes: int

    def gain(self, frames: slice = slice(None)) -> float:
        """Compute the true gain of the model over the baseline in points of mIoU."""
        matrices = [ConfusionMatrix(self.classes) for _ in range(2)]
        for matrix, labels in zip(matrices, (self.model, self.baseline), strict=True):
            matrix.update(torch.from_numpy(labels[frames]), torch.from_numpy(self.truth[frames]))
        return 100 * (matrices[0].miou() - matrices[1].miou())


@dataclass(frozen=True)
class Shown:
    """The N frames of a review, their true class ids (N, H, W), and the folder that caches predictions for them."""

    domain: Domain
    truth: np.ndarray
    classes: int
    folder: Path

    @classmethod
    def of(cls, frames: LabeledSet, folder: Path) -> "Shown":
        images, files = zip(*spread_evenly(frames.pairs, FRAMES), strict=True)
        size, classes = fitted_size(image_size(images[0]), COMPARISON_SIZE), len(frames.classes)
        stills = [Frame(str(image.resolve()), None, 0.0) for image in images]
        videos = tuple(Video(str(k), "val", size, (still,)) for k, still in enumerate(stills))
        domain = Domain(Manifest("shown", OWN, Path(), videos), None, CLASSES, size, ("val",))
        truth = np.stack([resize_labels(read_label(file.parent, file.name), size) for file in files])
        return cls(domain, np.where(truth < classes, truth, np.uint8(IGNORE)), classes, folder)

    def pairs(self, models: Mapping[str, Load], names: Sequence[tuple[str, str, str | None]]) -> Iterator[Pair]:
        """Yield a pair for each of some names of a model, its baseline and its teacher."""
        labels = {name: self._labels(name, load) for name, load in models.items()}
        for model, baseline, teacher in names:
            maps = labels[model], labels[baseline], None if teacher is None else labels[teacher]
            yield Pair(f"{self.folder.name}: {model} against {baseline}", *maps, self.truth, self.classes)

    def _labels(self, name: str, load: Load) -> np.ndarray:
        if not (file := self.folder / f"{name}.npz").is_file():
            model, context = load(), TeacherContext(CLASSES, Path(), self.folder, torch.device("cpu"))
            predictor = as_teacher(model)
            if find_frozen_vit(model.network) is not None:  # all heads on one encoder share its features
                predictor = FoundationTeacher(
                    EncodedNetwork(model.network, model.config, model.size, "fastest", context)
                )
            labels = [predictor.predict(self.domain, (video, 0)).max(0).indices for video in self.domain.videos]
            with atomic_path(file) as temporary, temporary.open("wb") as opened:
                np.savez_compressed(opened, labels=torch.stack(labels).byte().numpy())
        with np.load(file) as arrays:
            return arrays["labels"]


def tuned_pairs(sets: Mapping[str, LabeledSet], adapted: Path, work: Path) -> Iterator[Pair]:
    """Yield the pairs that settings were chosen on; `adapted` has the models of `benchmarks.accuracy`."""
    for drive in DRIVES:
        yield from _street_pairs(Shown.of(sets[drive].first_half, work / drive), CLASSES)
    for cases in TUNED:
        yield from _student_pairs(cases, sets, adapted, work)


def unseen_pairs(sets: Mapping[str, LabeledSet], adapted: Path, work: Path) -> Iterator[Pair]:
    """Yield pairs on rendered streets and on other domains, none of which any setting was chosen on."""
    towns = rendered_towns(FRAMES, PREDICTED, work / "rendered")
    truth = np.stack([towns.label_of(video, 0) for video in towns.videos])
    yield from _street_pairs(Shown(towns, truth, len(PREDICTED.classes), work / "towns"), PREDICTED)
    for cases in UNSEEN:
        yield from _student_pairs(cases, sets, adapted, work)


def _street_pairs(shown: Shown, space: LabelSpace) -> Iterator[Pair]:
    """Compare the source model with weakened copies of itself and with a larger model."""
    models: dict[str, Load] = {name: partial(_in_classes, name, space) for name in (SOURCE, TEACHER, LARGER)}
    models |= {f"scale {scale}": partial(_scaled, models[SOURCE], scale) for scale in SCALES}
    models["statistics"] = partial(_with_statistics, models[SOURCE], shown.domain)
    names = [(name, SOURCE) for name in models if name not in (SOURCE, TEACHER)]
    names += [(LARGER, f"scale {SCALES[0]}"), ("statistics", f"scale {SCALES[-1]}")]
    return shown.pairs(models, [(*both, TEACHER) for both in names])


def _student_pairs(cases: Sequence[str], sets: Mapping[str, LabeledSet], adapted: Path, work: Path) -> Iterator[Pair]:
    """Compare students with their teachers, with each other, and with weakened copies of themselves."""
    runs = [f"{case}-{row}-{FROZEN}" for case in cases for row in (*MISNAMED.get(case, ()), "adapted")]
    models: dict[str, Load] = {}
    for run in runs:
        models[run] = partial(_result, adapted / f"{run}-1", "adapted")
        models[f"teacher of {run}"] = partial(_result, adapted / f"{run}-1", "teacher")
    models["other seed"] = partial(_result, adapted / f"{runs[-1]}-2", "adapted")
    weakened = {f"scale {scale}": partial(_scaled, models[runs[-1]], scale) for scale in SCALES}
    names: list[tuple[str, str, str | None]] = [(run, f"teacher of {run}", None) for run in runs]
    # The first of two runs has the worse teacher, which shares its mistakes and so misleads the estimate.
    names += [(first, second, f"teacher of {first}") for first, second in combinations(runs, 2)]
    names += [(runs[-1], other, f"teacher of {runs[-1]}") for other in ("other seed", *weakened)]
    shown = Shown.of(sets[PAIRS[cases[-1]].target].second_half, work / cases[0])
    return shown.pairs(models | weakened, names)


def _result(out: Path, which: Literal["adapted", "teacher"]) -> Model:
    if not out.is_dir():
        raise UserError(f"there is no {out}: run benchmarks.accuracy with that pair, row, student and seed first")
    return cf.load_model(model_folder(out, which)).without_memory()


def _in_classes(name: str, space: LabelSpace) -> Model:
    model = cf.load_model(name)
    return replace(model, network=with_classes(model, space))


def _scaled(load: Load, scale: float) -> Model:
    model = load()
    return replace(model, size=(round(scale * model.size[0]), round(scale * model.size[1])))


def _with_statistics(load: Load, domain: Domain) -> Model:
    """Build a model with BatchNorm statistics halfway between its own and those of some frames."""
    model = load()
    target, images = copy.deepcopy(model.network.frame), [domain.image(video, 0) for video in domain.videos[::2]]
    update_bn([torch.cat([frame_to_tensor(image, model.size)[1] for image in images])], target)
    for own, other in zip(model.network.frame.buffers(), target.buffers(), strict=True):
        if own.is_floating_point():
            own.lerp_(other, 0.5)
    return model
