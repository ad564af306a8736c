"""Checkpoints of trainings: written atomically, verified by a hash, and loaded without executing code."""

import hashlib
import io
import json
import logging
import pickle
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, final

import torch

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path
from crossfade.core.lease import lease
from crossfade.core.versions import TRAINED_BY, options_of, up_to_date
from crossfade.methods.base import Method
from crossfade.models.checkpoint_io import check_finite
from crossfade.training.config import TrainingConfig
from crossfade.training.tracking.base import flattened

if TYPE_CHECKING:
    from accelerate import Accelerator


KEPT_CHECKPOINTS = 2
"""Number of checkpoints that are kept: the newest, and the one before in case the newest is damaged."""

_MAGIC = b"crossfade checkpoint 2\n"
_READABLE = (b"crossfade checkpoint 1\n", _MAGIC)  # format 1 leaves out no weights
_HEAD = len(_MAGIC) + hashlib.sha256().digest_size
_FILE_NAME = re.compile(r"step-(?P<step>\d+)-(?P<fingerprint>\w+)-(?P<rank>\d+)-of-(?P<processes>\d+)\.ckpt")
_log = logging.getLogger(__name__)


class DamagedCheckpointError(Exception):
    """The file is not a complete checkpoint."""


def training_inputs(
    method: Method, config: TrainingConfig, seed: int, accelerator: "Accelerator", further: Mapping[str, Any]
) -> dict[str, Any]:
    """Collect everything that must be unchanged for a checkpoint to be resumed; `further` adds JSON values.

    Only the global batch size counts, not how it is divided among processes and accumulation passes.
    """
    training = options_of(config)
    training["clips_per_step"] = training.pop("batch") * training.pop("accumulate") * accelerator.num_processes
    shapes = {name: list(value.shape) for name, value in method.network.state_dict().items()}
    return {"seed": seed, "training": training, "method": options_of(method.config), **further, "shapes": shapes}


def fingerprint(inputs: Mapping[str, Any], folder: Path | None = None) -> str:
    """Return a hash of a training's inputs, 12 hexadecimal digits, which is part of all its file names.

    If `folder` has checkpoints of the same training from a version with fewer options, their hash is returned instead.
    """
    digest = hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:12]
    kept = {} if folder is None else {name["fingerprint"]: path for name, path in _list_checkpoints(folder)}
    if digest not in kept:
        for other, path in kept.items():
            with suppress(DamagedCheckpointError):
                if up_to_date(json.loads(load_checkpoint(path)["inputs"]), inputs):
                    return other
    return digest


def remove_checkpoints(folder: Path, fingerprint: str) -> None:
    """Remove all files of one training, and then the folder if it is empty."""
    for file in folder.glob(f"*-{fingerprint}*"):
        file.unlink(missing_ok=True)
    with suppress(OSError):  # there is more in it, or it was removed already
        folder.rmdir()


@final
@dataclass(frozen=True)
class Checkpoints:
    """Reads and writes the checkpoints of one process of a training.

    A training can resume with a different number of processes. Each then loads the state of one earlier process.

    Attributes:
        folder: shared by all processes, and by trainings of the same name with other inputs.
        inputs: what determines the training, serializable as JSON; only checkpoints with the same inputs are read.
        rank: the rank of this process.
        processes: the number of processes.
    """

    folder: Path
    inputs: Mapping[str, Any]
    rank: int = 0
    processes: int = 1

    @cached_property
    def fingerprint(self) -> str:
        """A short hash of the training's inputs, which identifies its checkpoint files."""
        return fingerprint(self.inputs, self.folder)

    def save(self, step: int, state: Mapping[str, Any]) -> Path:
        """Write a checkpoint after `step` steps atomically, and keep only this training's newest `KEPT_CHECKPOINTS`.

        `state` holds tensors, numbers, strings and containers of them. Its entry "network" has the weights, which must
        be finite.
        """
        check_finite(state["network"], f"no checkpoint of step {step} is written")
        buffer = io.BytesIO()
        buffer.seek(_HEAD)  # filled in below, so that the content is in memory only once
        torch.save({**state, "step": step, "inputs": json.dumps(self.inputs), "code": TRAINED_BY}, buffer)
        data = buffer.getbuffer()
        data[:_HEAD] = _MAGIC + hashlib.sha256(data[_HEAD:]).digest()
        path = self.folder / f"step-{step:08d}-{self.fingerprint}-{self.rank}-of-{self.processes}.ckpt"
        with atomic_path(path) as temporary:
            temporary.write_bytes(data)
        oldest = self.files()[-KEPT_CHECKPOINTS:][0].name
        for name, file in _list_checkpoints(self.folder):
            if name["fingerprint"] == self.fingerprint and name["step"] < oldest.split("-")[1]:
                file.unlink(missing_ok=True)
        return path

    def files(self) -> list[Path]:
        """List the checkpoints that this process can resume from, oldest first."""
        return [
            file
            for name, file in _list_checkpoints(self.folder)
            if name["fingerprint"] == self.fingerprint and int(name["rank"]) == self.rank % int(name["processes"])
        ]

    def newest(self, at_most: int | None = None) -> tuple[int, dict[str, Any]] | None:
        """Load the newest intact checkpoint of at most `at_most` steps; returns (step, state), or None without one.

        A damaged checkpoint is skipped with a warning, and a UserError is raised if all are damaged. Checkpoints that
        were trained with other settings or data than this training's are ignored, but not deleted.
        """
        damaged = []
        for path in reversed(self.files()):
            try:
                state = load_checkpoint(path)
            except DamagedCheckpointError as error:
                _log.warning("%s: falling back to the checkpoint before it", error)
                damaged.append(path)
                continue
            if at_most is None or int(state["step"]) <= at_most:
                return int(state["step"]), state
        if damaged:
            raise UserError(
                f"every checkpoint in {self.folder} is damaged (the last: {damaged[0].name}): delete the folder to "
                "start this training from the beginning"
            )
        return None

    def newest_common(self, accelerator: "Accelerator") -> tuple[int, dict[str, Any]] | None:
        """Load the newest checkpoint that all processes have, like `newest`; warns of ones with other inputs."""
        found, newest = None, None
        for _ in range(KEPT_CHECKPOINTS):
            found = self.newest(newest)
            steps = accelerator.gather(torch.tensor([found[0] if found else 0], device=accelerator.device))
            newest = int(steps.min())
            if int(steps.max()) == newest:
                break
        else:
            found = None
        if self.rank == 0 and found is None:
            self._warn_of_other_inputs()
        if found is None or found[1]["code"] == TRAINED_BY:
            return found
        _log.warning("the checkpoint of step %d is of a version that trains differently: starting again", found[0])
        for file in self.files():  # or they would displace the new ones, which have lower steps
            file.unlink(missing_ok=True)
        return None

    def _warn_of_other_inputs(self) -> None:
        """Warn about checkpoints that are there but were made with other inputs, and name the differences."""
        for _, path in reversed(_list_checkpoints(self.folder)):
            try:
                former = json.loads(load_checkpoint(path)["inputs"])
            except DamagedCheckpointError:
                continue
            before, now = (flattened(inputs) for inputs in (former, json.loads(json.dumps(self.inputs))))
            names = [name for name in {**before, **now} if before.get(name) != now.get(name)]
            listed = [f"{name} was {before.get(name)} and is {now.get(name)}" for name in names[:3]]
            more = [f"{len(names) - 3} more"] if len(names) > 3 else []
            _log.warning(
                "the checkpoints in %s were written with other settings (%s): starting from the beginning",
                self.folder, ", ".join([*listed, *more]),
            )  # fmt: skip
            return


@contextmanager
def open_checkpoints(
    folder: Path | None, inputs: Mapping[str, Any], accelerator: "Accelerator"
) -> Iterator[Checkpoints | None]:
    """Yield this process's `Checkpoints` while locking the folder against other trainings.

    Without a folder, it yields None. `inputs` come from `training_inputs`.
    """
    if folder is None:
        yield None
        return
    with lease(folder) if accelerator.is_main_process else nullcontext():
        yield Checkpoints(folder, inputs, accelerator.process_index, accelerator.num_processes)


def load_checkpoint(path: Path) -> dict[str, Any]:
    """Read a checkpoint, with `weights_only=True`, if its content matches its hash."""
    with path.open("rb") as file:
        head, content = file.read(_HEAD), file.read()
    if not head.startswith(_READABLE) or hashlib.sha256(content).digest() != head[len(_MAGIC) :]:
        raise DamagedCheckpointError(f"{path} is damaged")
    try:
        return torch.load(io.BytesIO(content), map_location="cpu", weights_only=True)
    except (RuntimeError, pickle.UnpicklingError, EOFError) as error:
        raise DamagedCheckpointError(f"{path} cannot be read: {error}") from error


def _list_checkpoints(folder: Path) -> list[tuple[re.Match[str], Path]]:
    """List all checkpoints in a folder with their parsed names, ordered by step."""
    found = ((_FILE_NAME.fullmatch(file.name), file) for file in sorted(folder.glob("step-*.ckpt")))
    return [(name, file) for name, file in found if name]
