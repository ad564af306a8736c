"""Find and load a model by its name or path. Every command and the API load models through this module."""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import torch

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import expanded
from crossfade.core.results import REPORT, recover
from crossfade.core.yaml_files import FILE as PARAMS
from crossfade.core.yaml_files import parse, read_text
from crossfade.data.label_space import load_label_space
from crossfade.inference.exported import is_exported, load_exported
from crossfade.models.checkpoint_io import DESCRIPTION, Model, load_model, read_description
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.shipped import shipped_models
from crossfade.models.third_party import is_own, is_repository, load_own_model, own_model_folder
from crossfade.models.third_party.facts import GIVEN, as_input_size
from crossfade.pipeline.best import BEST, best_folder
from crossfade.pipeline.config.extensions import import_extensions
from crossfade.pipeline.config.students import PAIR
from crossfade.pipeline.workspace import Workspace
from crossfade.training.tracking.registry import MODEL_URI_PREFIXES, download_model

TINY = "tiny-random"
"""Name of a small model with random weights; it shows how the API works and segments nothing."""
_TINY_SPACE, _TINY_SIZE = "camvid11", (96, 128)


@dataclass(frozen=True)
class NamedModel:
    """An entry of `crossfade models`: a summary, and the model's folder (None for the built-in "tiny-random")."""

    summary: str
    folder: Path | None


def named_models(workspace: Workspace) -> dict[str, NamedModel]:
    """List the names that `load_named_model` accepts besides paths; the models trained in the project come first."""
    root = workspace.artifacts / "models"
    folders = [path.parent for path in sorted(root.glob(f"*/*/*/{DESCRIPTION}"))]
    trained = {str(folder.relative_to(root)): NamedModel(f"trained here, in {folder}", folder) for folder in folders}
    shipped = {name: NamedModel(_summary(folder), folder) for name, folder in shipped_models().items()}
    best = {}
    for pair in sorted({name.partition("/")[0] for name in trained}):
        if (folder := best_folder(workspace, pair)) is not None:
            # A result of `adapt` holds its best model itself, which may be the one that the user has given.
            is_result = (workspace.root / REPORT).is_file()
            best[f"{pair}/{BEST}"] = NamedModel("the model to ship", workspace.root if is_result else folder)
    return best | trained | shipped | {TINY: NamedModel("random weights, to try out the API", None)}


def _summary(folder: Path) -> str:
    """Summarize a model that comes with crossfade by its size, which tells how fast and how accurate it is."""
    return f"comes with crossfade; {read_description(folder)['parameters'] / 1e6:.0f} million parameters"


def load_named_model(name: str | Path, workspace: Workspace | None = None, **given: Any) -> Model:
    """Load a model from its folder or by its name.

    Args:
        name: a model folder, a name that `named_models` lists, or a registered model: "models:/street@champion"; also a
            folder or a repository at huggingface.co of transformers or segmentation_models_pytorch; or an
            .onnx file that `crossfade export` wrote, which can only predict.
        workspace: the project whose trained models have names; by default, the current folder.
        given: arguments of `crossfade.load_model`; those that are None are skipped. A model of crossfade takes only
            `size`.

    Raises:
        UserError: there is no such model, its folder is damaged, or it takes no such arguments.
    """
    given = {key: value for key, value in given.items() if value is not None}
    if is_exported(name):
        if given:
            raise UserError(
                f"{name} is an exported graph with its own {', '.join(given)}: pass that to crossfade export instead"
            )
        return load_exported(expanded(name))
    place = workspace or Workspace()
    if (place.root / PARAMS).is_file():  # its networks may be those of an extension
        import_extensions(parse(read_text(place.root / PARAMS)), place.root)
    if (source := own_source(name, place)) is not None:
        return replace(
            load_own_model(source, **given), folder=None if is_repository(source) else Path(source).resolve()
        )
    folder, size = _find(name, place), given.pop("size", None)
    model = _tiny() if folder is None else replace(load_model(folder), folder=folder.resolve())
    if given:
        raise UserError(
            f"'{name}' is not a model of transformers or segmentation_models_pytorch and has its own "
            f"{', '.join(given)}: leave that out, or name another model"
        )
    if size is None:
        return model
    origins = model.description.get("origins", {}) | {"size": {"source": GIVEN}}
    return replace(model, size=as_input_size(size), description=model.description | {"origins": origins})


def model_folder(name: str | Path, workspace: Workspace | None = None, copies: Path | None = None) -> Path:
    """Find the folder of a model, which is named as in `load_named_model`; raise a UserError if there is none.

    A model of another library is converted to a model folder in `copies`, or else in the workspace.
    """
    place = workspace or Workspace()
    if (source := own_source(name, place)) is not None:
        return own_model_folder(source, copies or place.artifacts / "own")
    folder = _find(name, place)
    if folder is None:
        raise UserError(f"the model '{name}' has random weights and no folder: give another one")
    if folder.is_file():
        read_description(folder)  # raises an error that says what to give in place of a file
    return folder


def own_source(name: str | Path, workspace: Workspace) -> str | None:
    """Find the folder or the repository of a model of another library; return None for a model of crossfade."""
    if is_repository(str(name)) and str(name) not in named_models(workspace):
        if (pair := str(name).removesuffix(f"/{BEST}")) in (PAIR, *workspace.written("pairs")):
            raise UserError(
                f"{name} is the model that the stage compare@{pair} chooses, and that has not run in "
                f"{workspace.root.resolve()}: change to the project, and run dvc repro"
            )
        return str(name)
    folder = None if str(name).startswith(MODEL_URI_PREFIXES) else _find(name, workspace)
    return str(folder) if folder is not None and is_own(folder) else None


def _find(name: str | Path, workspace: Workspace) -> Path | None:
    """Find the path that a model name stands for; return None for "tiny-random", which has no files."""
    if str(name).startswith(MODEL_URI_PREFIXES):
        return download_model(str(name))
    path = expanded(name)
    for result in (path, path.parent.parent):  # the result of an adaptation, or one of the models in it
        recover(result)
    names = named_models(workspace)
    if path.exists() and (str(name) not in names or (path / DESCRIPTION).is_file()):
        return path
    if str(name) in names:
        return names[str(name)].folder
    if len(path.parts) > 1 and path.parent.exists():  # meant as a path; loading it says what is missing
        return path
    if path.name.startswith("seed-") and not any("/" in known for known in names):
        raise UserError(
            f"no model has been trained in {workspace.root.resolve()}, so there is no '{name}': change to a project "
            "that has run (crossfade run), or name the folder of a model"
        )
    raise unknown_name("model (neither a folder nor a name that `crossfade models` lists)", str(name), names)


def _tiny() -> Model:
    space = load_label_space(_TINY_SPACE)
    frame = FrameModelConfig(kind="deeplab", pretrained=False, channels=8, skip_channels=4)  # type: ignore[call-arg]
    config = VideoNetworkConfig(frame=frame)
    with torch.random.fork_rng():
        torch.manual_seed(0)
        network = build_video_network(config, len(space.classes)).eval()
    description = {"model": config.model_dump(), "checkpoint": {"which": "no training", "rule": "random weights"}}
    return Model(network, _TINY_SIZE, space.name, space.classes, space.colors, description)
