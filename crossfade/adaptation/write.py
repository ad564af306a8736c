"""Write the model that an adaptation keeps into the result's folder, in the format that the source model came in."""

import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from crossfade.adaptation.config import RECIPE, AdaptConfig
from crossfade.adaptation.steps import PseudoLabels, Work
from crossfade.data.label_space import LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.device import choose_device
from crossfade.io.files import atomic_path, temporary_folder
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, Model, load_model, save_model
from crossfade.models.frame.own import OwnModel
from crossfade.models.own import CONFIG, NOTES, SETTINGS, save_own_model, trained_own_model
from crossfade.tracking.provenance import read_run, write_run
from crossfade.versions import options_of

EARLIER = (DESCRIPTION, CARD, CONFIG, SETTINGS, "preprocessor_config.json", "run.json")
"""Files of an earlier result that one in another format would not replace."""


def write_model(out: Path, model: Model, given: Model, work: Work) -> Model:
    """Write a model into `out`, beside the page, and return it; one of another library is a copy of the `given` one."""
    is_own = isinstance(model.network.frame, OwnModel)
    with temporary_folder(work.folder / "model") as temporary:
        folder = temporary / "model"
        if is_own:
            model = trained_own_model(given, model.network).with_steady(model.steady)
            save_own_model(folder, model)
        else:
            space = LabelSpace(model.label_space, model.classes, model.colors, {})
            notes = {key: model.description[key] for key in NOTES if key in model.description}
            save_model(folder, model.network, model.config, space, model.size, **notes)
            write_run(folder, choose_device(work.runtime.device), **model.description.get("run", {}))
        for name in EARLIER:
            (out / name).unlink(missing_ok=True)
        for file in sorted(folder.iterdir(), key=lambda file: file.name == DESCRIPTION):  # which makes it complete
            with atomic_path(out / file.name) as copy:
                shutil.copyfile(file, copy)
    return model if is_own else load_model(out)


def described(
    start: Model, videos: Sequence[Path], labels: PseudoLabels, config: AdaptConfig, work: Work
) -> dict[str, Any]:
    """The description of an adapted model: that of its source model, with the facts of the adaptation."""
    names = ", ".join(video.name for video in videos[:10]) + (", …" if len(videos) > 10 else "")
    with_labels = "without labels" if config.footage.train_labels is None else "with the labels of a few frames"
    own = isinstance(config.source, OwnFolderConfig)
    source = f"{config.source.root.name}" if isinstance(config.source, OwnFolderConfig) else "rendered towns"
    steps, share = config.training.steps, config.method.guards.start_share
    trained_on = {
        **({} if config.source is None else {"source": f"{source}, with labels"}),
        "target": f"{names}, {with_labels}",
        "teacher": labels.summary["teacher"] or "the source model",
        "recipe": RECIPE,
        "steps": steps,
        "seed": work.seed,
    }
    licenses = dict(start.description.get("licenses") or {"data of the source model": "not recorded"})
    licenses |= {"footage": "the license of your videos"} | ({source: "the license of your source"} if own else {})
    parameters = {name: options_of(getattr(config, name)) for name in ("teacher", "method", "training")}
    run = {"stage": "adapt", "recipe": RECIPE, "seed": work.seed, "parameters": parameters}
    return {key: value for key, value in start.description.items() if key not in ("imported", "weights")} | {
        "trained_on": trained_on,
        "checkpoint": {"which": f"step {steps}", "rule": f"last step, with {share:.0%} of the source model's weights"},
        "licenses": licenses,
        "steady": True,
        "run": run | read_run(work.folder / "student"),
    }
