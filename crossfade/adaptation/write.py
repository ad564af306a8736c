"""Write both models of an adaptation in the format that the source model came in, and put one of them in use."""

import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.layout import Choice, model_folder
from crossfade.adaptation.steps import PseudoLabels, Work
from crossfade.data.label_space import LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.device import choose_device
from crossfade.methods.stcl import STCLConfig
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, WEIGHTS, Model, load_model, save_model
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.third_party import CONFIG, NOTES, PREPROCESSING_FILES, SETTINGS, save_own_model, trained_own_model
from crossfade.tracking.provenance import read_run, write_run
from crossfade.versions import options_of

MODEL_FILES = (DESCRIPTION, CONFIG, WEIGHTS, CARD, SETTINGS, *PREPROCESSING_FILES, "run.json")
"""The files of the model in use, in any format; the first two mark a model folder."""


def write_models(new: Path, before: Model | None, after: Model, given: Model | None, work: Work) -> dict[Choice, Model]:
    """Write the source model, if any, and the adapted model below a new result's folder; return them as they load."""
    models: dict[Choice, Model] = {"adapted": after} if before is None else {"source": before, "adapted": after}
    return {which: _write_model(model_folder(new, which), model, given, work) for which, model in models.items()}


def write_teacher(new: Path, fitted: Path) -> None:
    """Copy the teacher in the folder `fitted` beside the two models, if it is a model folder."""
    if (fitted / DESCRIPTION).is_file():
        model_folder(new, "teacher").mkdir()
        for name in (WEIGHTS, CARD, DESCRIPTION):
            shutil.copyfile(fitted / name, model_folder(new, "teacher") / name)


def _write_model(folder: Path, model: Model, given: Model | None, work: Work) -> Model:
    """Write a model into a new folder and return it. One of another library is written as a copy of `given`."""
    if given is not None and isinstance(given.network.frame, OwnModel) and _is_own(model):
        model = trained_own_model(given, model.network).with_steady(model.steady)
        save_own_model(folder, model)
        return model
    space = LabelSpace(model.label_space, model.classes, model.colors, {})
    notes = {key: model.description[key] for key in NOTES if key in model.description}
    save_model(folder, model.network, model.config, space, model.size, **notes)
    write_run(folder, choose_device(work.runtime.device), **model.description.get("run", {}))
    return load_model(folder)


def _is_own(model: Model) -> bool:
    return any(isinstance(part, OwnModel) for part in model.network.modules())


def put_in_use(model: Path, new: Path) -> None:
    """Copy the files of a model folder into a new result's folder itself, where commands load it from."""
    for file in sorted(model.glob("[!.]*")):
        if file.is_file():
            shutil.copyfile(file, new / file.name)


def describe_adapted(
    start: Model, videos: Sequence[Path], labels: PseudoLabels, config: AdaptConfig, work: Work
) -> dict[str, Any]:
    """Describe an adapted model by the description of its source model and the facts of the adaptation."""
    names = ", ".join(video.name for video in videos[:10]) + (", …" if len(videos) > 10 else "")
    with_labels = "without labels" if config.footage.train_labels is None else "with the labels of a few frames"
    own = isinstance(config.source, OwnFolderConfig)
    source = f"{config.source.root.name}" if isinstance(config.source, OwnFolderConfig) else "rendered towns"
    share = config.method.guards.start_share if isinstance(config.method, STCLConfig) else 0.0
    rule = f"last step, with {share:.0%} of the source model's weights" if share else "last step"
    trained_on = {
        **({} if config.source is None else {"source": f"{source}, with labels"}),
        "target": f"{names}, {with_labels}",
        "teacher": labels.summary["teacher"] or "the source model",
        "recipe": config.recipe,
        "steps": config.steps,
        "seed": work.seed,
    }
    licenses = dict(start.description.get("licenses", {"data of the source model": "not recorded"}) or {})
    licenses |= {"footage": "the license of your videos"} | ({source: "the license of your source"} if own else {})
    parameters = {name: options_of(getattr(config, name)) for name in ("teacher", "method", "training")}
    if config.detail is not None:
        trained_on["pretraining"] = f"{config.detail.pretraining.training.steps} steps on the source"
        parameters["pretraining"] = options_of(config.detail.pretraining)
    run = {"stage": "adapt", "recipe": config.recipe, "seed": work.seed, "parameters": parameters}
    return {key: value for key, value in start.description.items() if key not in ("imported", "weights")} | {
        "trained_on": trained_on,
        "checkpoint": {"which": f"step {config.steps}", "rule": rule},
        "licenses": licenses,
        "steady": True,
        "run": run | read_run(work.folder / "student"),
    }
