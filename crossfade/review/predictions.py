"""What two models predict for the frames of a review. It is stored, so that the review itself runs no model."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import NamedTuple, Self

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, atomic_path
from crossfade.core.progress import ProgressBar
from crossfade.data.dataset import fitted_size, resize_labels
from crossfade.data.label_space import LabelSpace, label_space_names, load_label_space
from crossfade.inference.together import last_labels
from crossfade.media.thumbnails import same_picture, thumbnail
from crossfade.media.video.identity import content_id
from crossfade.media.video.moments import Moment, read_clips
from crossfade.models.checkpoint_io import Model
from crossfade.models.starting_weights import with_classes
from crossfade.models.third_party import with_distinct_classes
from crossfade.models.weight_files import module_hash
from crossfade.teachers.answers.frames import FrameFinder

PREDICTIONS = "predictions.npz"
"""The name of the file in the folder of an adaptation or a review."""
FORMAT = 2
"""The version of that file. Version 1 has no `contents`, and RGB thumbnails of 8 by 8 pixels."""
MAX_NOISE = 0.001
"""The share of the pixels in which the predictions of one model may differ between two machines."""
SHORT_SECONDS = 3.0
"""Frames of a video that lie within this time show nearly the same scene."""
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
        thumbnails: (N, h, h) gray thumbnails, by which the frames are recognized.
        labels: (2, N, H, W) uint8 class ids of the model and the baseline.
        teacher: (N, H, W) the pseudo-labels of a teacher, 255 where it has none; None without a teacher.
        contents: {path of a video in `moments`: its `content_id`}, as far as that is known.
        former_id: the id under which the same predictions were reviewed before, if it is not their hash.
    """

    models: tuple[Reviewed, Reviewed]
    classes: tuple[str, ...]
    colors: np.ndarray
    moments: tuple[Moment, ...]
    rate: float
    thumbnails: np.ndarray
    labels: np.ndarray
    teacher: np.ndarray | None = None
    contents: Mapping[str, str] = field(default_factory=dict)
    former_id: str | None = None

    @cached_property
    def id(self) -> str:
        """A hash of everything that determines which pixels a person is asked to label; no path is part of it."""
        return self.former_id or self._hash((self._seconds, self.thumbnails.tobytes()))

    @cached_property
    def frames(self) -> FrameFinder:
        """Finds the frame of an answer among the `moments`."""
        return FrameFinder(self.moments, self.thumbnails.__getitem__)

    @property
    def short_span(self) -> float | None:
        """The seconds between the first and the last frame, if they are so few that these show one scene."""
        videos, span = {moment.video for moment in self.moments}, float(np.ptp([each.seconds for each in self.moments]))
        is_one_video = len(videos) == 1 and not Path(*videos).is_dir()  # a folder may hold unrelated photos
        return span if is_one_video and span < SHORT_SECONDS else None

    @property
    def id_by_paths(self) -> str:
        """The id that these predictions have in format 1."""
        return self._hash(self.moments)

    def continuing(self, earlier: "Predictions") -> "Predictions":
        """Take the id and the labels of earlier predictions, if the same models made them for the same frames."""
        mine, theirs = (
            (each.classes, each._seconds, [model.fingerprint for model in each.models], each._maps.shape)
            for each in (self, earlier)
        )
        if mine != theirs or not all(map(same_picture, self.thumbnails, earlier.thumbnails)):
            return self
        if (self._maps != earlier._maps).mean() > MAX_NOISE:
            return self
        return replace(self, labels=earlier.labels, teacher=earlier.teacher, former_id=earlier.id)

    def save(self, path: Path) -> None:
        """Write the predictions into one file, atomically."""
        about = {
            name: getattr(self, name) for name in ("models", "classes", "moments", "rate", "contents", "former_id")
        }
        arrays = {name: getattr(self, name) for name in ("colors", "thumbnails", "labels", "teacher")}
        with atomic_path(path) as temporary, temporary.open("wb") as file:
            known = {name: array for name, array in arrays.items() if array is not None}
            np.savez_compressed(file, about=json.dumps({"format": FORMAT, **about}), **known)

    @classmethod
    def load(cls, path: Path) -> Self:
        """Read the predictions of both models from a file; raises a UserError if the file is damaged."""
        try:
            with np.load(path) as file:
                about = json.loads(str(file["about"]))
                model, baseline = (Reviewed(*each) for each in about["models"])
                moments = tuple(Moment(*each) for each in about["moments"])
                found = cls(
                    (model, baseline), tuple(about["classes"]), file["colors"], moments, about["rate"],
                    file["thumbnails"], file["labels"], file.get("teacher"), about.get("contents", {}),
                    about.get("former_id"),
                )  # fmt: skip
        except DAMAGED_ZIP as error:
            raise UserError(f"{path} is missing or damaged: repeat the command that made its folder") from error
        if "format" in about:
            return found
        gray = np.stack([cv2.cvtColor(each, cv2.COLOR_RGB2GRAY) for each in found.thumbnails])
        return replace(found, thumbnails=gray, former_id=found.id_by_paths)

    @property
    def _seconds(self) -> list[float]:
        return [float(moment.seconds) for moment in self.moments]

    @property
    def _maps(self) -> np.ndarray:
        return self.labels if self.teacher is None else np.concatenate([self.labels, self.teacher[None]])

    def _hash(self, frames: object) -> str:
        return hashlib.sha256(repr((self.classes, frames)).encode() + self._maps.tobytes()).hexdigest()[:12]


def earlier_predictions(folder: Path) -> Predictions | None:
    """Read the predictions in a folder that is about to get new ones; None if they are missing or damaged."""
    try:
        return Predictions.load(folder / PREDICTIONS)
    except UserError:
        return None


def contents_of(moments: Sequence[Moment]) -> dict[str, str]:
    """Return {path: `content_id`} of the videos of some moments."""
    return {video: content_id(Path(video)) for video in dict.fromkeys(moment.video for moment in moments)}


def fingerprint(model: Model) -> str:
    """Return a hash of a model's weights and input size, which is the same wherever the model is stored."""
    return hashlib.sha256(f"{module_hash(model.network)} {tuple(model.size)}".encode()).hexdigest()[:16]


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
    contents = contents_of(found)
    return Predictions((model, baseline), *about, np.stack(thumbnails), np.stack(labels, 1), contents=contents)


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
