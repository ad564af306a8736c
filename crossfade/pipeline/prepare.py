"""Prepare a domain pair for training without DVC: make its data sets, estimate optical flow and index it."""

from pathlib import Path
from typing import Any

from pydantic import BaseModel, ValidationError

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256, write_json
from crossfade.core.versions import up_to_date
from crossfade.data.estimate_optical_flow import estimate_data_set, is_estimated
from crossfade.data.manifest import Manifest
from crossfade.data.manifest_io import FRAMES
from crossfade.datasets import data_set_config, prepare_data_set
from crossfade.pipeline.config.paths import location_keys
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.dvc_lock import recorded_stages
from crossfade.pipeline.index import index_pair, is_indexed
from crossfade.pipeline.versions import data_set_version
from crossfade.pipeline.workspace import Workspace


def prepare_pair(workspace: Workspace, params: Params, name: str, workers: int = 1, device: str | None = None) -> None:
    """Create or update a pair's data sets, optical flow and index; up-to-date results are kept, including DVC's.

    `workers` does not affect the result. `device` is used only by neural optical flow estimators.

    Raises:
        UserError: files of a data set are missing or damaged.
    """
    pair, changed = params.pairs[name], False
    for data_set in reversed(pair.data_sets):  # the target first: the user's videos may be refused
        config = params.data_sets[data_set]
        inputs = _inputs(workspace, data_set, config)
        if not up_to_date(_recorded_inputs(workspace, data_set, config), inputs):
            make_data_set(workspace, data_set, config, workers)
        changed |= not is_estimated(workspace.optical_flow(data_set), params.optical_flow[data_set])
    if changed or not is_indexed(workspace, name, pair):
        for data_set in pair.data_sets:  # flow that was estimated from the same frames and parameters is kept
            estimate_data_set(
                Manifest.load(workspace.data(data_set)),
                params.optical_flow[data_set],
                workspace.optical_flow(data_set),
                workers,
                str(choose_device(device)),
            )
        index_pair(workspace, name, pair)


def make_data_set(workspace: Workspace, name: str, config: BaseModel, workers: int = 1) -> Manifest:
    """Render, download or index a data set, and record the inputs from which it was made.

    The stage `download` and `prepare_pair` both call this, so neither repeats the other's work.
    """
    inputs = _inputs(workspace, name, config)
    _record_inputs(workspace, name, None)  # an interruption leaves a mix of old and new files
    manifest = prepare_data_set(config, workspace.data(name), workers)
    _record_inputs(workspace, name, inputs)
    return manifest


def _inputs(workspace: Workspace, data_set: str, config: BaseModel) -> dict[str, Any]:
    return {"section": _section(config), "version": data_set_version(workspace, data_set, config)}


def _section(config: BaseModel) -> dict[str, Any]:
    """Return the options that params.yaml sets for a data set, without the locations of its files."""
    given = config.model_dump(mode="json", exclude_unset=True)
    return {key: value for key, value in given.items() if key not in location_keys(type(config).model_fields)}


def _recorded_inputs(workspace: Workspace, data_set: str, config: BaseModel) -> dict[str, Any] | None:
    """Return the inputs from which a data set's folder was made, or None if it must be made again.

    The record of `make_data_set` is used if it describes this folder. Otherwise DVC has restored the folder from its
    cache, and dvc.lock has the inputs.
    """
    manifest, record = workspace.data(data_set) / FRAMES, _record_file(workspace, data_set)
    if not manifest.is_file():
        return None
    known = read_json(record) if record.is_file() else {}
    if known.get("result") == sha256(manifest):
        return known["inputs"]
    stage = recorded_stages(workspace).get(f"download@{data_set}")
    if stage is None:
        return None
    places = {key: vars(config)[key] for key in location_keys(type(config).model_fields)}
    key = f"data_sets.{data_set}"
    try:
        section = _section(data_set_config(stage["params"]["params.yaml"][key] | places))
        return {"section": section, "version": stage["params"]["artifacts/versions.json"][key]}
    except (KeyError, UserError, ValidationError):  # written by a version with other options
        return None


def _record_inputs(workspace: Workspace, data_set: str, inputs: dict[str, Any] | None) -> None:
    """Write the inputs of a data set beside its folder, with a hash of the manifest that identifies the folder."""
    manifest = workspace.data(data_set) / FRAMES
    result = sha256(manifest) if manifest.is_file() else None
    write_json(_record_file(workspace, data_set), {"inputs": inputs, "result": result})


def _record_file(workspace: Workspace, data_set: str) -> Path:
    return workspace.data(data_set).with_name(f".{data_set}.made_of.json")
