"""Read `predictions.npz`, which results up to 0.8.0 have: their stored answers and checks of models refer to it."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import NamedTuple, Self

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP
from crossfade.media.video.moments import Moment
from crossfade.models.checkpoint_io import Model
from crossfade.models.weight_files import module_hash
from crossfade.teachers.answers.frames import FrameFinder

PREDICTIONS = "predictions.npz"


class Reviewed(NamedTuple):
    """One of the two models: its name in messages, and its `fingerprint`."""

    name: str
    fingerprint: str


@dataclass(frozen=True)
class Predictions:
    """What the file says about the models and the N frames of a review.

    Attributes:
        id: what the answers of that review have as their `review`.
        models: the adapted model and the one that it was compared with.
        classes: the names of their classes.
        moments: where the frames are in the footage.
        thumbnails: (N, h, h) gray thumbnails, by which the frames are recognized.
        contents: {path of a video in `moments`: its `content_id`}, as far as that is known.
    """

    id: str
    models: tuple[Reviewed, Reviewed]
    classes: tuple[str, ...]
    moments: tuple[Moment, ...]
    thumbnails: np.ndarray
    contents: Mapping[str, str]

    @cached_property
    def frames(self) -> FrameFinder:
        """Finds the frame of an answer among the `moments`."""
        return FrameFinder(self.moments, self.thumbnails.__getitem__)

    @classmethod
    def load(cls, path: Path) -> Self:
        """Read a file of either format; raises a UserError if it is damaged."""
        try:
            with np.load(path) as file:
                about, thumbnails = json.loads(str(file["about"])), file["thumbnails"]
                maps = b"".join(file[name].tobytes() for name in ("labels", "teacher") if name in file)
                model, baseline = (Reviewed(*each) for each in about["models"])
                classes, moments = tuple(about["classes"]), tuple(Moment(*each) for each in about["moments"])
        except DAMAGED_ZIP as error:
            raise UserError(f"{path} is missing or damaged: repeat the command that made its folder") from error
        frames: object = [float(moment.seconds) for moment in moments], thumbnails.tobytes()
        if "format" not in about:  # the first format has thumbnails in RGB, and the paths of the videos in its id
            frames, thumbnails = moments, np.stack([cv2.cvtColor(each, cv2.COLOR_RGB2GRAY) for each in thumbnails])
        name = about.get("former_id") or hashlib.sha256(repr((classes, frames)).encode() + maps).hexdigest()[:12]
        return cls(name, (model, baseline), classes, moments, thumbnails, about.get("contents", {}))


def earlier_predictions(folder: Path) -> Predictions | None:
    """Read the predictions in the folder of a result; None if they are missing or damaged."""
    try:
        return Predictions.load(folder / PREDICTIONS)
    except UserError:
        return None


def fingerprint(model: Model) -> str:
    """Return a hash of a model's weights and input size, which is the same wherever the model is stored."""
    return hashlib.sha256(f"{module_hash(model.network)} {tuple(model.size)}".encode()).hexdigest()[:16]
