"""What the candidates predict for frames of the target, and the files in which that is stored."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple, final

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.files import atomic_path
from crossfade.core.progress import ProgressBar
from crossfade.data.dataset import Domain, Place
from crossfade.data.views import Zoomed
from crossfade.inference.enlarging import label_map, labels_at
from crossfade.models.frame.base import upsample
from crossfade.teachers.base import Teacher
from crossfade.teachers.label import label_files
from crossfade.teachers.refine import Refiner
from crossfade.teachers.vote.base import TEACHER, Candidate

LEVELS = 255
"""A probability is stored as one byte. Most are then 0 or 255, which compress well."""
ANSWERED = ".answered"
"""The array of a file that is no candidate's."""


class Prediction(NamedTuple):
    """What the candidates say about one frame.

    Attributes:
        probabilities: (K, h, w) by the candidates' names, each at its own size. The teacher's are always among them.
        answered: (h, w) in [0, 1], how much a person's answers have changed the teacher's; None if there are none.
    """

    probabilities: Mapping[str, Tensor]
    answered: Tensor | None = None

    @property
    def device(self) -> torch.device:
        """Where the probabilities are."""
        return next(iter(self.probabilities.values())).device

    def resized(self, name: str, grid: tuple[int, int]) -> Tensor:
        """Return a candidate's probabilities (K, h, w) on a grid."""
        return upsample(_logits(self.probabilities[name]), grid)[0].softmax(0)

    def masks(self, grid: tuple[int, int]) -> dict[str, NDArray[np.uint8]]:
        """Return each candidate's class ids (h, w) on a grid."""
        return {name: label_map(_logits(each), grid, False) for name, each in self.probabilities.items()}


Predict = Callable[[Place, bool], Prediction]
"""Gives the prediction for a frame, which is zoomed in if the second argument is true."""


@dataclass(frozen=True)
class Predictor:
    """Runs a teacher and candidates on a target; the teacher works at the smaller `teacher_size` (H, W)."""

    candidates: Mapping[str, Candidate]
    teacher: Teacher
    target: Domain
    teacher_size: tuple[int, int]

    @torch.no_grad()
    def predict(self, place: Place, zoomed: bool = False, scores: Tensor | None = None) -> Prediction:
        """Predict a frame; `scores` (K, H, W) take the place of the teacher's plain probabilities."""
        domain = Zoomed.of(self.target) if zoomed else self.target
        coarse = domain.at(self.teacher_size)
        if scores is None:
            scores = self.teacher.predict(coarse, place)
        taught = F.normalize(scores.cpu(), 1, 0)
        found = {name: each.predict(domain, place, taught) for name, each in self.candidates.items()}
        answered = None if zoomed else self.teacher.changed_by_answers(coarse, place)
        return Prediction({TEACHER: taught} | found, answered)


@final
class StoredPredictions:
    """A folder with one of NumPy's zip archives for each frame, numbered like the pseudo-labels.

    They are read onto the `device`, where the vote then counts them.
    """

    def __init__(self, folder: Path, target: Domain, device: torch.device | str = "cpu") -> None:
        self._files, self._device = label_files(target, folder), device

    def write(self, predictor: Predictor, refiner: Refiner, places: Sequence[Place], zoomed: Sequence[Place]) -> None:
        """Store the predictions for some frames and for the `zoomed` ones, unless an interrupted call has."""

        def store(place: Place, scores: Tensor) -> None:
            _write(self._file(place, False), predictor.predict(place, False, scores))

        missing = {file: place for place in places if not (file := self._file(place, False)).is_file()}
        with ProgressBar("candidates", len(missing) + len(zoomed)) as bar:
            for _ in refiner.map_scores(store, missing.values()):
                bar.advance()
            for place in zoomed:
                if not (file := self._file(place, True)).is_file():
                    _write(file, predictor.predict(place, True))
                bar.advance()

    def read(self, place: Place, zoomed: bool = False) -> Prediction:
        """Read what `write` has stored for a frame."""
        with np.load(self._file(place, zoomed)) as arrays:
            maps = {name: torch.from_numpy(values).to(self._device) / LEVELS for name, values in arrays.items()}
        answered = maps.pop(ANSWERED, None)
        # What was rounded to 0 gets the middle of its range, because the vote interpolates logarithms.
        return Prediction({name: each.clamp(min=0.25 / LEVELS) for name, each in maps.items()}, answered)

    def _file(self, place: Place, zoomed: bool) -> Path:
        video, k = place
        return self._files[video.frames[k].image].with_suffix(".zoomed.zip" if zoomed else ".zip")


def grid_of(size: tuple[int, int]) -> tuple[int, int]:
    """Return the cells (h, w) that are voted on in frames of (H, W)."""
    return size[0] // 2, size[1] // 2


def class_ids(probabilities: Tensor, size: tuple[int, int]) -> Tensor:
    """Enlarge probabilities (K, h, w) to class ids (H, W)."""
    return labels_at(_logits(probabilities), size, False)[0]


def _logits(probabilities: Tensor) -> Tensor:
    """Only logits are resized, as in training. They say where a border lies within a cell; probabilities saturate."""
    return probabilities.clamp(min=1e-12).log()[None]


def _write(file: Path, prediction: Prediction) -> None:
    maps = dict(prediction.probabilities)
    if prediction.answered is not None:
        maps[ANSWERED] = prediction.answered
    arrays: dict[str, Any] = {
        name: (LEVELS * each).round().to("cpu", torch.uint8).contiguous().numpy() for name, each in maps.items()
    }
    with atomic_path(file) as temporary, temporary.open("wb") as opened:
        np.savez_compressed(opened, **arrays)
