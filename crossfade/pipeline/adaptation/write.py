"""Write both models of an adaptation in the format that the source model came in, and put one of them in use."""

import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from crossfade.core.device import choose_device
from crossfade.core.files import sha256
from crossfade.data.label_space import LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, WEIGHTS, Model, load_model, save_model
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.shipped import model_path
from crossfade.models.third_party import CONFIG, NOTES, PREPROCESSING_FILES, SETTINGS, save_own_model, trained_own_model
from crossfade.pipeline.adaptation.layout import Choice, model_folder
from crossfade.pipeline.adaptation.page import PseudoLabels
from crossfade.pipeline.adaptation.project import Project
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.students import ADAPTED, CONTROL, DISTILLED, FOOTAGE, MEMORY, SOURCE, START
from crossfade.training.tracking.provenance import read_run, write_run

MODEL_FILES = (DESCRIPTION, CONFIG, WEIGHTS, CARD, SETTINGS, *PREPROCESSING_FILES, "run.json")
"""The files of the model in use, in any format; the first two mark a model folder."""
RUN_KEYS = ("stage", "recipe", "seed", "parameters", "precision", "mlflow_run")
"""What a result's model keeps of the run.json of its training."""


def write_models(
    new: Path, before: Model | None, after: Model, given: Model | None, project: Project
) -> dict[Choice, Model]:
    """Write the source model, if any, and the adapted model below a new result's folder; return them as they load."""
    models: dict[Choice, Model] = {"adapted": after} if before is None else {"source": before, "adapted": after}
    return {which: _write_model(model_folder(new, which), model, given, project) for which, model in models.items()}


def write_teacher(new: Path, fitted: Path) -> None:
    """Copy the teacher in the folder `fitted` beside the two models, if it is a model folder."""
    if (fitted / DESCRIPTION).is_file():
        model_folder(new, "teacher").mkdir()
        for name in (WEIGHTS, CARD, DESCRIPTION):
            shutil.copyfile(fitted / name, model_folder(new, "teacher") / name)


def write_memory(new: Path, adapted: Model, project: Project) -> None:
    """Write the `adapted` model with its memory beside the others."""
    trained, known = project.model(MEMORY), adapted.description
    trained_on = known["trained_on"] | {"memory": f"{trained.description['trained_on']['steps']} steps"}
    description = known | {"model": trained.description["model"], "trained_on": trained_on}
    remembering = replace(adapted, network=trained.network, description=description)
    _write_model(model_folder(new, "memory"), remembering, None, project)


def write_distilled(new: Path, small: Model, adapted: Model, project: Project) -> None:
    """Write the distilled model beside the others, with the colors, words and licenses of the `adapted` one."""
    known, run = adapted.description, read_run(project.folder(DISTILLED))
    trained_on = {key: small.description["trained_on"][key] for key in ("recipe", "initial_weights", "steps", "seed")}
    description = dict(small.description) | {
        "trained_on": {"target": known["trained_on"]["target"], "teacher": "the adapted model", **trained_on},
        # The large model's encoder is no part of it.
        "licenses": {name: terms for name, terms in known["licenses"].items() if not name.startswith("encoder ")},
        "words": known["words"],
        "run": {key: value for key, value in run.items() if key in RUN_KEYS},
    }
    small = replace(small, colors=adapted.colors, description=description)
    _write_model(model_folder(new, "distilled"), small, None, project)


def _write_model(folder: Path, model: Model, given: Model | None, project: Project) -> Model:
    """Write a model into a new folder and return it. One of another library is written as a copy of `given`."""
    if given is not None and isinstance(given.network.frame, OwnModel) and _is_own(model):
        model = trained_own_model(given, model.network).with_steady(model.steady)
        save_own_model(folder, model)
        return model
    space = LabelSpace(model.label_space, model.classes, model.colors, {})
    notes = {key: model.description[key] for key in NOTES if key in model.description}
    save_model(folder, model.network, model.config, space, model.size, **notes)
    write_run(folder, choose_device(project.runtime.device), **model.description.get("run", {}))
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


def as_adapted(start: Start, videos: Sequence[Path], labels: PseudoLabels, project: Project) -> Model:
    """Give the model that the stages have trained the classes of its source model, and a card in the user's terms."""
    params, trained, network = project.params, project.model(ADAPTED), project.params.network_of(ADAPTED)
    first = start.model if start.student is None else None
    if network.start not in (None, START):
        first = load_model(model_path(str(network.start)))
    names = ", ".join(video.name for video in videos[:10]) + (", …" if len(videos) > 10 else "")
    footage, data = params.data_sets[FOOTAGE], params.data_sets.get(SOURCE)
    assert isinstance(footage, FootageConfig)
    with_labels = "without labels" if footage.train_labels is None else "with the labels of a few frames"
    own = [data.root, *data.more_roots] if isinstance(data, OwnFolderConfig) else []
    source = ", ".join(root.name for root in own) if own else "rendered streets"
    pretraining = params.pretraining_of(params.recipes[ADAPTED].network)[1].steps
    trained_on = {
        **({} if data is None else {"source": f"{source}, with labels"}),
        "target": f"{names}, {with_labels}",
        "teacher": labels.summary["teacher"],
        "recipe": ADAPTED,
        "steps": getattr(params.recipes[ADAPTED].method, "steps", params.training_of(ADAPTED).steps),
        "seed": project.seed,
        **({"pretraining": f"{pretraining} steps on the source"} if pretraining else {}),
    }
    known = {} if first is None else first.description
    licenses = dict(known.get("licenses", {"data of the source model": "not recorded"} if first else {}) or {})
    licenses |= {"footage": "the license of your videos"} | ({source: "the license of your source"} if own else {})
    description = {key: value for key, value in known.items() if key not in ("imported", "weights")} | {
        "model": trained.description["model"],
        "trained_on": trained_on,
        "checkpoint": trained.description["checkpoint"],
        "licenses": licenses,
        "steady": True,
        "words": {name: [*phrases] for name, phrases in start.space.phrases.items()},
        "run": {key: value for key, value in read_run(project.folder(ADAPTED)).items() if key in RUN_KEYS},
    }
    size = params.pairs[project.pair.name].size
    if start.student is None and start.model is not None:
        return replace(start.model, network=trained.network, size=size, description=description, folder=None)
    return replace(trained, size=size, colors=start.space.overlay_colors, description=description, folder=None)


def as_control(adapted: Model, project: Project) -> Model:
    """Load the control, with the colors, words and size of the `adapted` model."""
    model, known = project.model(CONTROL), adapted.description
    trained_on = {key: known["trained_on"][key] for key in ("source", "pretraining", "seed")}
    description = dict(known) | {
        "model": model.description["model"],
        "trained_on": trained_on | {"recipe": CONTROL, "steps": project.params.training_of(CONTROL).steps},
        "checkpoint": model.description["checkpoint"],
        "licenses": {name: terms for name, terms in known["licenses"].items() if name != "footage"},
        "run": {key: value for key, value in read_run(project.folder(CONTROL)).items() if key in RUN_KEYS},
    }
    return replace(adapted, network=model.network, description=description)
