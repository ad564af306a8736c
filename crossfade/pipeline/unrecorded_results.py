"""Protect finished results until DVC has recorded them.

DVC records a model only after its stage has ended and the model is hashed. If DVC is killed before that, it removes the
model and restarts the stage. The last checkpoint is therefore kept until dvc.lock lists the model.

Results made without DVC, as by `crossfade train`, are committed to DVC so that `dvc repro` does not repeat them.
"""

import importlib.util
import logging
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, read_note, sha256, write_json
from crossfade.pipeline.config.schema import FILE, Params, read_params
from crossfade.pipeline.dvc_lock import recorded_stages
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace
from crossfade.training.checkpoint import remove_checkpoints
from crossfade.training.mirror import remove_copies

_log = logging.getLogger(__name__)


@contextmanager
def entered_into_graph(workspace: Workspace, params: Params) -> Iterator[list[Path]]:
    """Run `dvc commit` on the outputs that a `with` block creates, if the project has a dvc.yaml.

    The block appends the folders that it creates, which must be outputs in dvc.yaml, to the yielded list.
    """
    made: list[Path] = []
    alone = os.environ.get("RANK", "0") == "0"  # in distributed training, only rank 0
    if not (alone and (workspace.root / "dvc.yaml").is_file() and importlib.util.find_spec("dvc")):
        yield made
        return
    update_versions(workspace)
    yield made
    for pair, recipe, seed in product(params.pairs, params.recipes, params.seeds):
        if workspace.model(pair, recipe, seed) in made:
            made.append(note_training(workspace, pair, recipe, seed))
    lock = workspace.root / "dvc.lock"
    recorded = lock.stat().st_mtime if lock.is_file() else 0.0
    new = [str(folder.relative_to(workspace.root)) for folder in made if folder.stat().st_mtime > recorded]
    if not new:
        return
    if update_versions(workspace) or read_params(workspace.root / FILE) != params:
        _log.warning(
            "params.yaml or a file of a data set changed during the training: dvc repro will recompute these results"
        )
        return
    command = [sys.executable, "-m", "dvc", "commit", "--quiet", "--force", *new]
    done = subprocess.run(command, cwd=workspace.root, capture_output=True, text=True, check=False)
    if done.returncode:
        reason = (done.stderr.strip().splitlines() or ["no message"])[-1]
        _log.warning("DVC could not record these results (%s): dvc repro will recompute them", reason)


def note_training(workspace: Workspace, pair: str, recipe: str, seed: int) -> Path:
    """Write the note on a recipe's model that its stage declares, unless it is up to date, and return its path."""
    note = workspace.trained(pair, recipe, seed)
    content = {file.name: sha256(file) for file in sorted(workspace.model(pair, recipe, seed).glob("*.json"))}
    if read_note(note) != content:
        write_json(note, content)
    return note


def keep_until_recorded(workspace: Workspace, checkpoints: Path, fingerprint: str, model: Path) -> None:
    """Keep a finished training's checkpoints until DVC records its model; `remove_recorded` then deletes them.

    Checkpoints with another fingerprint are deleted now. Outside a DVC stage, all of them are.
    """
    if "DVC_STAGE" not in os.environ:  # outside DVC, nothing can remove the model
        shutil.rmtree(checkpoints, ignore_errors=True)
        return
    for file in checkpoints.glob("*-*"):
        if fingerprint not in file.name:
            shutil.rmtree(file) if file.is_dir() else file.unlink()
    output = model.relative_to(workspace.root).as_posix()
    note = {"model": output, "recorded_before": _recorded(workspace).get(output)}
    write_json(checkpoints / f"finished-{fingerprint}.json", note)


def remove_recorded(workspace: Workspace) -> None:
    """Delete the checkpoints of finished trainings whose models dvc.lock lists; stages may call this concurrently."""
    notes = sorted(workspace.checkpoints().glob("*/*/*/*/finished-*.json"))
    recorded = _recorded(workspace) if notes else {}
    for note in notes:
        try:
            finished = read_json(note)
        except UserError:
            if note.exists():
                raise
            continue  # another stage removed it since it was listed
        if recorded.get(finished["model"]) not in (None, finished["recorded_before"]):
            fingerprint = note.stem.rpartition("-")[2]
            remove_checkpoints(note.parent, fingerprint)
            remove_copies(fingerprint)


def _recorded(workspace: Workspace) -> dict[str, str]:
    """Return the hash of every output that dvc.lock lists, by path; the result is empty while DVC writes that file."""
    try:
        stages = recorded_stages(workspace).values()
        return {out["path"]: out["md5"] for stage in stages for out in stage.get("outs") or ()}
    except (KeyError, AttributeError, TypeError):  # the last entry is incomplete
        return {}
