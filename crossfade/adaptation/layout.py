"""Where the parts of an adaptation lie in the result's folder."""

from pathlib import Path
from typing import Literal

WORK = ".work"
"""The folder of the intermediate results."""
UNCORRECTED = "uncorrected_teacher"
"""The folder in `WORK` with the teacher as it was before it learned from answers."""
MODELS = "models"
"""The folder that holds the models, each in a folder of its own."""
PAGE, VIDEO = "index.html", "before_after.mp4"

Choice = Literal["adapted", "source"]


def model_folder(out: Path, which: Choice | Literal["teacher"]) -> Path:
    """Return the folder of one of the two models of a result, or of the teacher beside them."""
    return out / MODELS / which
