"""Write both models of an adaptation in the format that the source model came in, and put one of them in use."""

import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from crossfade.core.device import choose_device
from crossfade.core.files import sha256
from crossfade.data.label_space import LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, WEIGHTS, Model, load_model, read_description, save_model
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.shipped import model_path
from crossfade.models.third_party import CONFIG, NOTES, PREPROCESSING_FILES, SETTINGS, save_own_model, trained_own_model
from crossfade.pipeline.adaptation.layout import Choice, model_folder
from crossfade.pipeline.adaptation.params import NETWORK, PAIR
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.steps import PseudoLabels, Work
from crossfade.pipeline.config.students import MEMORY_RECIPE
from crossfade.training.tracking.provenance import read_run, write_run

MODEL_FILES = (DESCRIPTION, CONFIG, WEIGHTS, CARD, SETTINGS, *PREPROCESSING_FILES, "run.json")
"""The files of the model in use, in any format; the first two mark a model folder."""
RUN_KEYS = ("stage", "recipe", "seed", "parameters", "precision", "mlflow_run")
"""What a result's model keeps of the run.json of its training."""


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


def write_distilled(new: Path, small: Model, adapted: Model, work: Work) -> None:
    """Write the distilled model beside the others, with the colors, words and licenses of the `adapted` one."""
    assert small.folder is not None
    known, run = adapted.description, read_run(small.folder)
    trained_on = {key: small.description["trained_on"][key] for key in ("recipe", "initial_weights", "steps", "seed")}
    description = dict(small.description) | {
        "trained_on": {"target": known["trained_on"]["target"], "teacher": "the adapted model", **trained_on},
        # The large model's encoder is no part of it.
        "licenses": {name: terms for name, terms in known["licenses"].items() if not name.startswith("encoder ")},
        "words": known["words"],
        "run": {key: value for key, value in run.items() if key in RUN_KEYS},
    }
    small = replace(small, colors=adapted.colors, description=description)
    _write_model(model_folder(new, "distilled"), small, None, work)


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


def keep_previous(out: Path, new: Path) -> None:
    """Copy the model in use in `out` into a new result; if that uses the same weights, the model before it stays."""
    weights = [sha256(file) for folder in (out, new) if (file := folder / WEIGHTS).is_file()]
    earlier = out if len({*weights}) == 2 else model_folder(out, "previous")
    for name in MODEL_FILES:
        if (earlier / name).is_file():
            model_folder(new, "previous").mkdir(exist_ok=True)
            shutil.copyfile(earlier / name, model_folder(new, "previous") / name)


def as_adapted(trained: Model, start: Start, videos: Sequence[Path], labels: PseudoLabels, work: Work) -> Model:
    """Give the model that the stages have trained the classes of its source model, and a card in the user's terms."""
    config = work.config
    first = start.model if start.student is None else None
    if first is None and "start" in config.network:
        first = load_model(model_path(config.network["start"]))
    names = ", ".join(video.name for video in videos[:10]) + (", …" if len(videos) > 10 else "")
    with_labels = "without labels" if config.footage.train_labels is None else "with the labels of a few frames"
    own = [config.source.root, *config.source.more_roots] if isinstance(config.source, OwnFolderConfig) else []
    source = ", ".join(root.name for root in own) if own else "rendered streets"
    student = work.place.model(PAIR, config.recipe, work.seed)
    trained_on = {
        **({} if config.source is None else {"source": f"{source}, with labels"}),
        "target": f"{names}, {with_labels}",
        "teacher": labels.summary["teacher"] or "the source model",
        "recipe": config.recipe,
        "steps": config.steps,
        "seed": work.seed,
        **({"pretraining": f"{config.pretraining.training.steps} steps on the source"} if config.pretraining else {}),
        **(
            {"memory": f"{MEMORY_RECIPE}, {config.memory.steps} steps"}
            if config.memory and trained.network.memory
            else {}
        ),
    }
    known = {} if first is None else first.description
    licenses = dict(known.get("licenses", {"data of the source model": "not recorded"} if first else {}) or {})
    licenses |= {"footage": "the license of your videos"} | ({source: "the license of your source"} if own else {})
    description = {key: value for key, value in known.items() if key not in ("imported", "weights")} | {
        "model": trained.description["model"],
        "trained_on": trained_on,
        "checkpoint": read_description(student)["checkpoint"],
        "licenses": licenses,
        "steady": True,
        "words": {name: [*phrases] for name, phrases in start.space.phrases.items()},
        "run": {key: value for key, value in read_run(student).items() if key in RUN_KEYS},
    }
    if start.student is None and start.model is not None:
        return replace(start.model, network=trained.network, size=config.size, description=description, folder=None)
    return replace(trained, size=config.size, colors=start.space.overlay_colors, description=description, folder=None)


def as_pretrained(adapted: Model, work: Work) -> Model:
    """Load the student as it was before it saw the footage, with the colors, words and size of the `adapted` one."""
    folder, known = work.place.pretrained(PAIR, NETWORK, work.seed), adapted.description
    model = load_model(folder)
    description = dict(known) | {
        "model": model.description["model"],
        "trained_on": {key: known["trained_on"][key] for key in ("source", "pretraining", "seed")},
        "checkpoint": model.description["checkpoint"],
        "licenses": {name: terms for name, terms in known["licenses"].items() if name != "footage"},
        "run": {key: value for key, value in read_run(folder).items() if key in RUN_KEYS},
    }
    return replace(adapted, network=model.network, description=description)
