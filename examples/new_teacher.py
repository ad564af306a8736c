"""A teacher of one's own: each class gets the mean color that it has in the source, and each pixel the nearest class.

Copy this file beside params.yaml, and write there:

    extensions: [new_teacher]
    teachers:
      colors: {kind: nearest_color, frames: 20}

A recipe then learns from it with `teacher: {kind: pseudo_labels, name: colors}` among the options of its method.
"""

from pathlib import Path
from typing import Literal, Self

import torch
from pydantic import PositiveFloat
from safetensors.torch import load_file, save_file
from torch import Tensor

from crossfade import TEACHERS
from crossfade.data.dataset import Domain, Place
from crossfade.errors import UserError
from crossfade.teachers.base import Log, Teacher, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.select import varied_frames


class NearestColorOptions(TeacherOptions):
    """Options of `kind: nearest_color`: `tolerance` is the distance at which a class is 1 / e as probable."""

    kind: Literal["nearest_color"] = "nearest_color"
    tolerance: PositiveFloat = 20.0


class NearestColor(Teacher):
    """Knows one color (K, 3) for each class."""

    config_class = NearestColorOptions

    def __init__(self, colors: Tensor, tolerance: float) -> None:
        self.colors, self.tolerance = colors, tolerance

    @classmethod
    def fit(
        cls, config: NearestColorOptions, data: TeacherData, context: TeacherContext, folder: Path, seed: int, log: Log
    ) -> None:
        """Average the colors of each class over some frames of the source."""
        if data.source is None:
            raise UserError("nearest_color learns from a labeled source, and the pair has none: give it one")
        places = varied_frames(data.source, config.frames, labeled=True)
        pixels = torch.cat([torch.tensor(data.source.image(*place)).view(-1, 3) for place in places]).float()
        labels = torch.cat([torch.tensor(data.source.label_of(*place)).view(-1) for place in places])
        colors = torch.stack([pixels[labels == k].mean(0) for k in range(len(context.label_space.classes))])
        save_file({"colors": colors.nan_to_num(1e4)}, folder / "colors.safetensors")  # an absent class is never nearest

    @classmethod
    def load(cls, config: NearestColorOptions, context: TeacherContext, folder: Path) -> Self:
        """Read what `fit` has written."""
        return cls(load_file(folder / "colors.safetensors")["colors"], config.tolerance)

    def predict(self, domain: Domain, place: Place) -> Tensor:
        """Probabilities (K, H, W) by the distance of each pixel from each color."""
        distances = (torch.tensor(domain.image(*place)).float() - self.colors[:, None, None]).norm(dim=-1)
        return (-distances / self.tolerance).softmax(0)


TEACHERS["nearest_color"] = NearestColor
