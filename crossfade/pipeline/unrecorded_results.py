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
from contextvars import ContextVar
from itertools import product
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json
from crossfade.pipeline.config.schema import FILE, Params, read_params
from crossfade.pipeline.dvc_lock import recorded_stages
from crossfade.pipeline.placeholders import UNUSED, leave_unused, note_training
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace
from crossfade.training.checkpoint import remove_checkpoints
from crossfade.training.mirror import remove_copies

_log = logging.getLogger(__name__)
_made: ContextVar[list[Path] | None] = ContextVar("made", default=None)


@contextmanager
def entered_into_graph(workspace: Workspace, params: Params) -> Iterator[list[Path]]:
    """Run `dvc commit` on the outputs that a `with` block creates or finds up to date, if the project has a dvc.yaml.

    The block appends them to the yielded list: for each stage, the folder that dvc.yaml lists first among its outputs.
    The placeholders that belong to them are added. Of nested blocks, the outermost one commits.
    """
    alone = os.environ.get("RANK", "0") == "0"  # in distributed training, only rank 0
    if (outer := _made.get()) is not None or not (alone and (workspace.root / "dvc.yaml").is_file()):
        yield [] if outer is None else outer
        return
    update_versions(workspace)
    for pair, seed, (teacher, network) in product(params.pairs, params.seeds, params.learned):
        for place in (workspace.candidates, workspace.pseudo_labels):
            (place(pair, teacher, network, seed) / UNUSED).unlink(missing_ok=True)
    made: list[Path] = []
    token = _made.set(made)
    try:
        yield made
    finally:
        _made.reset(token)
    made += _placeholders(workspace, params, made)
    if importlib.util.find_spec("dvc"):
        _commit(workspace, params, made)


def _placeholders(workspace: Workspace, params: Params, made: list[Path]) -> list[Path]:
    """Write the notes on the models among `made`, and the unused outputs of the teachers and networks among them."""
    found = []
    for pair, recipe, seed in product(params.pairs, params.recipes, params.seeds):
        if workspace.model(pair, recipe, seed) in made:
            found.append(note_training(workspace, pair, recipe, seed))
    for pair, teacher, network, seed in product(params.pairs, params.teachers, params.networks, params.seeds):
        read = workspace.teacher(pair, teacher, seed), workspace.pretrained(pair, network, seed)
        if (teacher, network) not in params.learned and {*read} <= {*made}:
            for place in (workspace.candidates, workspace.pseudo_labels):
                found.append(folder := place(pair, teacher, network, seed))
                if not folder.exists():
                    leave_unused(folder)
    return found


def _commit(workspace: Workspace, params: Params, made: list[Path]) -> None:
    """Record outputs in dvc.lock and in DVC's cache, unless all of them were recorded after they were written."""
    lock, known = workspace.root / "dvc.lock", _recorded(workspace)
    names = {path.relative_to(workspace.root).as_posix(): path for path in made}
    if all(name in known and path.stat().st_mtime <= lock.stat().st_mtime for name, path in names.items()):
        return
    if update_versions(workspace) or read_params(workspace.root / FILE) != params:
        _log.warning(
            "params.yaml or a file of a data set changed during the training: dvc repro will recompute these results"
        )
        return
    command = [sys.executable, "-m", "dvc", "commit", "--quiet", "--force", *names]
    done = subprocess.run(command, cwd=workspace.root, capture_output=True, text=True, check=False)
    if done.returncode:
        reason = (done.stderr.strip().splitlines() or ["no message"])[-1]
        _log.warning("DVC could not record these results (%s): dvc repro will recompute them", reason)


def keep_until_recorded(workspace: Workspace, checkpoints: Path, fingerprint: str, model: Path) -> None:
    """Keep a finished training's checkpoints until DVC records its model; `remove_recorded` then deletes them.

    Checkpoints with another fingerprint are deleted now. Outside a DVC stage, all of them are.
    """
    if "DVC_STAGE" not in os.environ or not (workspace.root / "dvc.yaml").is_file():  # no lock will list it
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
