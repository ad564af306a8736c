"""Labeled drives, each cut into a first half to adapt to and a second half to score on, and the scores of models."""

import argparse
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np
import torch

import crossfade as cf
from crossfade.data.dataset import Domain
from crossfade.data.images import image_size
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.spacing import spread_evenly
from crossfade.errors import UserError
from crossfade.evaluation.labeled_frames import find_labeled_frames
from crossfade.inference.averaging import ONCE
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import best_classes, upsample
from crossfade.models.starting_weights import with_classes
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.teach import load_fitted

CLASSES, PREDICTED = load_label_space("camvid11"), load_label_space("cityscapes19")
"""The classes that are scored, and those of the models, whose probabilities are added within each scored one."""
SCORED = 20
"""Frames of the second half of each drive, evenly spaced."""
CLIP = "clip"
"""The name of CamVid's validation clip, whose frames are consecutive."""


@dataclass(frozen=True)
class Drive:
    """Frames in the order of time, in CamVid's layout: the labels of `x/` are in `xannot/`."""

    frames: Sequence[Path]

    @property
    def first_half(self) -> "Drive":
        return Drive(self.frames[: len(self.frames) // 2])

    @property
    def second_half(self) -> "Drive":
        return Drive(self.frames[len(self.frames) // 2 :])

    @property
    def labels(self) -> list[Path]:
        return [frame.parent.with_name(f"{frame.parent.name}annot") / frame.name for frame in self.frames]

    def linked(self, folder: Path, labels: bool = False) -> Path:
        """A folder with links to the frames, or to their labels, and nothing else."""
        folder.mkdir(parents=True, exist_ok=True)
        for file in self.labels if labels else self.frames:
            if not (folder / file.name).exists():
                (folder / file.name).symlink_to(file.resolve())
        return folder


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--camvid", type=Path, required=True, help="CamVid in SegNet's layout")
    parser.add_argument("--carla", type=Path, required=True, help="a drive of CARLA in that layout, as `val`")
    parser.add_argument("--work", type=Path, required=True, help="keeps models and scores, so that a run resumes")


def find_drives(options: argparse.Namespace) -> dict[str, Drive]:
    """The three drives and the consecutive clip, by name."""
    found = {name: sorted((options.camvid / "train").glob(f"{name}_*.png")) for name in ("0016E5", "0001TP")}
    found |= {"CARLA": sorted((options.carla / "val").glob("*.png"))}
    found |= {CLIP: sorted((options.camvid / "val").glob("*.png"))[:51]}
    if missing := [name for name, frames in found.items() if not frames]:
        raise UserError(f"there are no frames of {', '.join(missing)}: correct --camvid and --carla")
    return {name: Drive(frames) for name, frames in found.items()}


def as_teacher(model: Model) -> Teacher:
    """A model that segments single frames at its own size, with the interface by which teachers are scored too."""
    return ModelTeacher(model.network, ONCE, model.size)


def load_teacher(folder: Path, cache: Path) -> Teacher:
    """The teacher that an adaptation has fitted."""
    teacher = load_fitted(folder, TeacherContext(PREDICTED, Path(), cache, torch.device("cpu")))
    if teacher is None:
        raise UserError(f"the teacher in {folder} could not be downloaded: run the benchmark with a connection")
    return teacher


def scores(model: Teacher, drives: Mapping[str, Drive]) -> dict[str, dict[str, Any]]:
    """For the second half of each drive: mIoU, the IoU by class, and each class's share of the labels, in percent."""
    return {
        name: score(model, Drive(spread_evenly(drive.second_half.frames, SCORED))) for name, drive in drives.items()
    }


def score(model: Teacher, drive: Drive) -> dict[str, Any]:
    """The same for all frames of one drive."""
    size = image_size(drive.frames[0])
    frames = tuple(Frame(str(image.resolve()), None, 0.0) for image in drive.frames)
    video = Video("drive", "val", size, frames)
    domain = Domain(Manifest("drive", CLASSES.name, Path(), (video,)), None, CLASSES, size, ("val",))
    merged, matrix = (
        torch.from_numpy(CLASSES.table(PREDICTED.name)[: len(PREDICTED.classes)]).long(),
        ConfusionMatrix(11),
    )
    for k, label in enumerate(drive.labels):
        probabilities = upsample(model.predict(domain, (video, k))[None], size)
        added = probabilities.new_zeros(1, matrix.num_classes, *size).index_add(1, merged, probabilities)
        matrix.update(best_classes(added)[0], torch.from_numpy(domain.label(str(label.resolve()))))
    shares = matrix.counts.sum(1) / matrix.pixels
    iou = [None if np.isnan(value) else 100 * value for value in matrix.iou().tolist()]
    return {"miou": 100 * matrix.miou(), "iou": iou, "shares": (100 * shares).tolist()}


def steadiness(model: Model, clip: Drive, settings: Sequence[bool]) -> dict[str, dict[str, float]]:
    """mIoU, TC and flicker on consecutive frames in percent, as "plain" and as "steady".

    Flicker is the share of the pixels whose label changes along Farnebäck's optical flow, which no model has used.
    """
    with TemporaryDirectory() as folder:
        place = Path(folder)
        frames, labels = clip.linked(place / "frames"), clip.linked(place / "labels", labels=True)
        (place / "read").mkdir()
        found = find_labeled_frames([str(frames)], labels, CLASSES.name, [model])
        domain = found.domain(model, place / "read", "cpu", "farneback")
        network = with_classes(model, found.label_space)
        results = {steady: cf.evaluate(network, domain, device="cpu", steady=steady).metrics for steady in settings}
    return {
        "steady" if steady else "plain": {
            "miou": 100 * metrics["miou"],
            "tc": 100 * metrics["temporal_consistency"]["value"],
            "flicker": 100 * (1 - metrics["temporal_consistency"]["agreement"]),
        }
        for steady, metrics in results.items()
    }


def print_table(header: Sequence[str], rows: Sequence[Sequence[str]], names: int = 1) -> None:
    """Print a Markdown table whose first `names` columns are text."""
    rule = ["---"] * names + ["---:"] * (len(header) - names)
    print(
        "\n".join([f"| {' | '.join(header)} |", f"|{'|'.join(rule)}|", *(f"| {' | '.join(row)} |" for row in rows), ""])
    )
