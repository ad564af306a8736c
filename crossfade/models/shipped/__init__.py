"""Models that come with crossfade: each folder beside this file is a model folder."""

from pathlib import Path

from crossfade.core.files import expanded
from crossfade.models.third_party import is_own, own_model_folder

FOLDER = Path(__file__).parent


def shipped_models() -> dict[str, Path]:
    """Return the folder of every model that comes with crossfade, by name."""
    return {path.parent.name: path.parent for path in sorted(FOLDER.glob("*/model.json"))}


def model_path(model: str, root: Path = Path()) -> Path:
    """Return the folder of a model that `start` in params.yaml names, relative to the project's folder `root`.

    `model` is the name of a model that comes with crossfade, or a model folder. A folder that transformers or
    segmentation_models_pytorch wrote is converted to a model folder in `root`/artifacts/own first.
    """
    folder = shipped_models().get(model, root / expanded(model))
    return own_model_folder(str(folder), root / "artifacts/own") if is_own(folder) else folder
