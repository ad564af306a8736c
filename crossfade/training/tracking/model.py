"""Upload a model folder as a run's logged `pyfunc` model, with crossfade's code and without published weights."""

import importlib.metadata
import re
import shutil
from collections.abc import Mapping, Sequence
from fnmatch import fnmatch
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from zipfile import ZIP_DEFLATED, ZipFile

from safetensors.numpy import load_file, save_file

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256, write_json

PLACE, LOADER = "model", "crossfade_loader"
"""The name of a run's model, as in runs:/ID/model, and the name of its copy of mlflow_loader.py."""
WEIGHTS_TAG = "weights_sha256"
"""The tag of a run and of a registered version that holds the checksum of the weights in the model's own folder."""
RUN_TAG = "crossfade.run_id"
"""The tag by which the models of a run are found; not every server can search for their `source_run_id`."""
LIBRARY = Path(__file__).parents[2]
NOT_CODE = ("project/*", "models/shipped/*/*", "*__pycache__*")
"""The files of the library that no prediction needs."""


def whole_weights(description: Mapping[str, Any]) -> str:
    """Return the checksum by which a model is known, which stays that of its own folder when an encoder is left out."""
    return str(description["weights"].get("with_encoder", description["weights"]["sha256"]))


def upload_model(
    client: Any, run: str, folder: Path, weights: str, frozen: Sequence[str], place: str = PLACE, signed: bool = False
) -> str | None:
    """Log a model of a run under the name `place`, and return its id; on MLflow 2, it is an artifact without one.

    Args:
        weights: the checksum that its weights must have, since the folder may have been trained again meanwhile.
        frozen: the prefixes of the tensors that are left out, because loading the model downloads them.
        signed: give it the signature of pictures in Base64. MLflow then refuses the frames of a video.
    """
    from mlflow import pyfunc
    from mlflow.entities import LoggedModelOutput
    from mlflow.models import Model, infer_signature

    description = read_json(folder / "model.json")
    if whole_weights(description) != weights:
        raise UserError(f"{folder} holds another model now")
    known = client.get_run(run)
    model_id = _logged_model(client, known, place, weights)
    about = Model(run_id=run, model_id=model_id, signature=infer_signature(["picture"], ["mask"]) if signed else None)
    with TemporaryDirectory() as name:
        data, code, model = Path(name, "data", folder.name), Path(name, "code"), Path(name, "model")
        _copy_without(folder, data, description, tuple(frozen))
        pyfunc.save_model(
            model, loader_module=LOADER, data_path=str(data), code_paths=_write_code(code),
            pip_requirements=_requirements(description), mlflow_model=about,
        )  # fmt: skip
        if model_id is None:
            client.log_artifacts(run, str(model), place)
            return None
        client.log_model_artifacts(model_id, str(model))
    client.finalize_logged_model(model_id, "READY")
    if not (known.outputs and any(each.model_id == model_id for each in known.outputs.model_outputs)):
        client.log_outputs(run, [LoggedModelOutput(model_id, step=0)])
    return model_id


def model_of(client: Any, experiment: str, run: str, name: str = PLACE) -> Any:
    """Return a run's newest logged model of a name; None if it has none, and False if the server has no such models."""
    from mlflow.exceptions import MlflowException

    wanted = f"name = '{name}' AND tags.`{RUN_TAG}` = '{run}'"
    try:
        return next(iter(client.search_logged_models([experiment], wanted, max_results=1)), None)
    except MlflowException as error:
        if error.error_code != "ENDPOINT_NOT_FOUND":
            raise
        return False


def _logged_model(client: Any, run: Any, name: str, weights: str) -> str | None:
    """Return the id of a new logged model, or of that of a repeated upload; None if the server has no such models."""
    experiment, number = run.info.experiment_id, run.info.run_id
    if (newest := model_of(client, experiment, number, name)) is False:
        return None
    if newest and newest.tags.get(WEIGHTS_TAG) == weights:
        return str(newest.model_id)
    parameters = run.data.params | {key: run.data.tags[key] for key in ("recipe", "seed") if key in run.data.tags}
    tags = {RUN_TAG: number, WEIGHTS_TAG: weights}
    return str(client.create_logged_model(experiment, name, number, tags, parameters).model_id)


def _copy_without(folder: Path, copy: Path, description: dict[str, Any], frozen: tuple[str, ...]) -> None:
    copy.mkdir(parents=True)
    weights = description["weights"]["file"]
    for file in (folder / name for name in ("model.json", "README.md", "run.json", *[weights] * (not frozen))):
        if file.is_file():
            shutil.copyfile(file, copy / file.name)
    if frozen:
        save_file(
            {k: each for k, each in load_file(folder / weights).items() if not k.startswith(frozen)}, copy / weights
        )
        known = {"file": weights, "sha256": sha256(copy / weights), "encoder": "published"}
        known["with_encoder"] = whole_weights(description)
        write_json(copy / "model.json", description | {"weights": known}, checked=True)


def _write_code(folder: Path) -> list[str]:
    """Write the loader, and the library as one archive, which is uploaded far faster than its hundreds of files."""
    folder.mkdir()
    shutil.copyfile(LIBRARY / "mlflow_loader.py", folder / f"{LOADER}.py")
    with ZipFile(folder / "crossfade.zip", "w", ZIP_DEFLATED, strict_timestamps=False) as archive:
        for file in sorted(filter(Path.is_file, LIBRARY.rglob("*"))):
            name = file.relative_to(LIBRARY).as_posix()
            if not any(fnmatch(name, pattern) for pattern in NOT_CODE):
                archive.write(file, f"crossfade/{name}")
    return [*map(str, sorted(folder.iterdir()))]


def _requirements(description: dict[str, Any]) -> list[str]:
    """Pin the libraries that crossfade needs. Its own name is left out: PyPI's package of that name is another."""
    needed = [line for line in importlib.metadata.requires("crossfade") or () if "extra ==" not in line]
    names = [re.split(r"[^\w.-]", line, maxsplit=1)[0] for line in needed]
    names += ["segmentation-models-pytorch"] * (description["model"]["frame"].get("library") == "smp")
    installed = {each.name.lower().replace("_", "-"): each.version for each in importlib.metadata.distributions()}
    return [f"{name}=={installed[name].partition('+')[0]}" if name in installed else name for name in names]
