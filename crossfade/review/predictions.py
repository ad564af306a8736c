"""What two models predict for the frames of a review. It is stored, so that the review itself runs no model."""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import NamedTuple, Self

import cv2
import numpy as np

from crossfade.data.dataset import fitted_size, resize_labels
from crossfade.data.label_space import LabelSpace, label_space_names, load_label_space
from crossfade.errors import UserError
from crossfade.inference.stream import segment
from crossfade.io.files import DAMAGED_ZIP, atomic_path
from crossfade.models.checkpoint_io import Model
from crossfade.models.own import with_distinct_classes
from crossfade.models.starting_weights import with_classes
from crossfade.models.weight_files import module_hash
from crossfade.progress import ProgressBar
from crossfade.review.clips import Moment, read_clips

PREDICTIONS = "predictions.npz"
"""The name of the file in the folder of an adaptation or a review."""
COMPARISON_SIZE = (480, 640)
"""The approximate height and width at which `predict_both` compares predictions."""


class Reviewed(NamedTuple):
    """One of the two models: its name in messages, and its `fingerprint`."""

    name: str
    fingerprint: str


@dataclass(frozen=True)
class Predictions:
    """The predictions of a model and a baseline for N frames.

    Attributes:
        models: the model and the baseline.
        classes: the names of their K classes.
        colors: (K, 3) uint8 RGB.
        moments: where the frames are in the footage.
        rate: the frames per second at which the footage was read.
        thumbnails: (N, 8, 8, 3) downscaled frames, to detect that a video has changed.
        labels: (2, N, H, W) uint8 class ids of the model and the baseline.
        teacher: (N, H, W) the pseudo-labels of a teacher, 255 where it has none; None without a teacher.
    """

    models: tuple[Reviewed, Reviewed]
    classes: tuple[str, ...]
    colors: np.ndarray
    moments: tuple[Moment, ...]
    rate: float
    thumbnails: np.ndarray
    labels: np.ndarray
    teacher: np.ndarray | None = None

    @cached_property
    def id(self) -> str:
        """A hash of everything that determines which pixels a person is asked to label."""
        digest = hashlib.sha256(repr((self.classes, self.moments)).encode() + self.labels.tobytes())
        digest.update(b"" if self.teacher is None else self.teacher.tobytes())
        return digest.hexdigest()[:12]

    def save(self, path: Path) -> None:
        """Write the predictions into one file, atomically."""
        about = {"models": self.models, "classes": self.classes, "moments": self.moments, "rate": self.rate}
        arrays = {name: getattr(self, name) for name in ("colors", "thumbnails", "labels", "teacher")}
        with atomic_path(path) as temporary, temporary.open("wb") as file:
            np.savez_compressed(file, about=json.dumps(about), **{k: v for k, v in arrays.items() if v is not None})

    @classmethod
    def load(cls, path: Path) -> Self:
        """Read the predictions of both models from a file; raises a UserError if the file is damaged."""
        try:
            with np.load(path) as file:
                about = json.loads(str(file["about"]))
                model, baseline = (Reviewed(*each) for each in about["models"])
                moments = tuple(Moment(*each) for each in about["moments"])
                return cls(
                    (model, baseline), tuple(about["classes"]), file["colors"], moments, about["rate"],
                    file["thumbnails"], file["labels"], file.get("teacher"),
                )  # fmt: skip
        except DAMAGED_ZIP as error:
            raise UserError(f"{path} is missing or damaged: repeat the command that made its folder") from error


def fingerprint(model: Model) -> str:
    """Return a hash of a model's weights and input size, which is the same wherever the model is stored."""
    return hashlib.sha256(f"{module_hash(model.network)} {tuple(model.size)}".encode()).hexdigest()[:16]


def thumbnail(frame: np.ndarray) -> np.ndarray:
    """Shrink a frame (H, W, 3) to 8 by 8 pixels."""
    return cv2.resize(frame, (8, 8), interpolation=cv2.INTER_AREA)


def last_labels(model: Model, frames: Sequence[np.ndarray], device: str | None) -> np.ndarray:
    """Segment the last of some consecutive frames; only a model with a temporal module uses the earlier ones."""
    *_, last = segment(model.with_steady(False), frames[-1 - model.network.past :], device)
    return last.labels


def predict_both(
    names: tuple[str, str], models: tuple[Model, Model], moments: Sequence[Moment], rate: float, device: str | None
) -> Predictions:
    """Segment the frames at some moments with a model and a baseline, in the classes that both have.

    Raises:
        UserError: a video cannot be read, or neither model's classes can be converted to the other's.
    """
    model, baseline = (Reviewed(name, fingerprint(each)) for name, each in zip(names, models, strict=True))
    models, found, thumbnails, labels, size = _with_same_classes(*map(with_distinct_classes, models)), [], [], [], None
    with ProgressBar("segmenting the frames", len(moments)) as bar:
        for clip in read_clips(moments, rate):
            *_, frame = frames = clip.frames[: clip.center + 1]
            size = size or fitted_size((frame.shape[0], frame.shape[1]), COMPARISON_SIZE)
            labels.append([resize_labels(last_labels(each, frames, device), size) for each in models])
            found.append(clip.moment)
            thumbnails.append(thumbnail(frame))
            bar.advance()
    if not found:
        raise UserError(f"{moments[0].video} ends before the frames to review, so it may be truncated: copy it again")
    about = models[0].classes, models[0].colors, tuple(found), rate
    return Predictions((model, baseline), *about, np.stack(thumbnails), np.stack(labels, 1))


def _with_same_classes(model: Model, baseline: Model) -> tuple[Model, Model]:
    """Merge the classes of the model that has more of them into those of the other."""
    if model.classes == baseline.classes:
        return model, baseline
    coarse = min(model, baseline, key=lambda each: len(each.classes))
    space = LabelSpace(coarse.label_space, coarse.classes, coarse.colors, {})
    if coarse.label_space in label_space_names():
        space = load_label_space(coarse.label_space)
    first, second = (
        replace(each, network=with_classes(each, space), classes=space.classes, colors=space.colors)
        for each in (model, baseline)
    )
    return first, second
