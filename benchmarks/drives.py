"""Labeled drives, each cut into a first half to adapt to and a second half to score on, and the scores of models."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import torch

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain
from crossfade.data.label_space import OWN, LabelSpace, load_label_space
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.inference.averaging import ONCE
from crossfade.media.images import image_size
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import best_classes, upsample
from crossfade.teachers.base import Teacher
from crossfade.teachers.model import ModelTeacher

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

    def linked(self, folder: Path) -> Path:
        """A folder with links to the frames, and nothing else."""
        folder.mkdir(parents=True, exist_ok=True)
        for file in self.frames:
            if not (folder / file.name).exists():
                (folder / file.name).symlink_to(file.resolve())
        return folder


def find_drives(camvid: Path | None, carla: Path | None) -> dict[str, Drive]:
    """The three drives and the consecutive clip by name, as far as their folders are given."""
    found = {"CARLA": sorted((carla / "val").glob("*.png"))} if carla else {}
    if camvid:
        found |= {name: sorted((camvid / "train").glob(f"{name}_*.png")) for name in ("0016E5", "0001TP")}
        found |= {CLIP: sorted((camvid / "val").glob("*.png"))[:51]}
    if missing := [name for name, frames in found.items() if not frames]:
        raise UserError(f"there are no frames of {', '.join(missing)}: correct --camvid and --carla")
    return {name: Drive(frames) for name, frames in found.items()}


def as_domain(image: Path, space: LabelSpace) -> Domain:
    """A single image, as teachers read it."""
    video = Video("frame", "val", image_size(image), (Frame(str(image.resolve()), None, 0.0),))
    return Domain(Manifest("scored", OWN, Path(), (video,)), None, space, video.size, ("val",))


def as_teacher(model: Model) -> Teacher:
    """A model that segments single frames at its own size, with the interface by which teachers are scored too."""
    return ModelTeacher(model.network, ONCE, model.size)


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
