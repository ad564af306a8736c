"""What DVC knows about the stage that this process runs: its declared parameters, and its earlier outputs.

A stage that was started by hand declares nothing and has no earlier outputs.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import FILE


@cache
def running_stage() -> Any:
    """Return DVC's object for the stage that this process runs, or None if it was started by hand."""
    name = os.environ.get("DVC_STAGE")  # set by DVC
    if name is None:
        return None
    from dvc.repo import Repo

    with Repo() as repo:
        (stage,) = repo.stage.collect(name)
        return stage


def declared_keys() -> list[str] | None:
    """Return the dotted keys of params.yaml that dvc.yaml declares for the running stage, or None outside DVC."""
    if (stage := running_stage()) is None:
        return None
    return [key for file in stage.params if Path(file.fs_path).name == FILE.name for key in file.params]


@contextmanager
def unchanged_parameters() -> Iterator[None]:
    """Raise a UserError after the block if a parameter that the stage declares has changed within it.

    DVC records the parameters that it finds after the stage, so they must be the ones that the stage read.
    """
    before = _parameters()
    yield
    for name, values in _parameters().items():
        if values != before[name]:
            what = name if name == FILE.name else "a file of a data set"
            raise UserError(
                f"{what} was changed while this stage ran, and the stage depends on it: start again, so that the stage "
                "is repeated with the change"
            )


def restore_outputs(device: str | None = None) -> bool:
    """Bring back the outputs that DVC has removed before this stage, so that it can keep them; returns whether it has.

    dvc.yaml cannot say which network, teacher or model a recipe reads, so DVC starts it after a change to any of them.
    If nothing has changed, the user has forced the stage, and nothing is brought back. Of the processes on a `device`,
    only the first one writes, since DVC holds no lock between them.
    """
    from crossfade.training.distributed import ask_main_process

    return ask_main_process(_restore_outputs, device)


def _restore_outputs() -> bool:
    stage = running_stage()
    outputs = [] if stage is None else [output for output in stage.outs if output.use_cache]
    if not outputs or any(output.changed_cache() for output in outputs):
        return False
    if not any(dependency.status() for dependency in stage.deps):
        return False
    for output in outputs:
        output.checkout(force=True)
    return True


def _parameters() -> dict[str, dict[str, Any]]:
    stage = running_stage()
    return {} if stage is None else {Path(file.fs_path).name: file.read_params() for file in stage.params}
