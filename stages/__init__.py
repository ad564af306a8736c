"""The commands that dvc.yaml runs, one module for each stage; any of them can also be run by hand.

A stage reads its parameters, calls the library and writes the outputs that dvc.yaml declares. For example:
``python -m stages.adapt --pair street --recipe stcl --seed 0``.
"""

import argparse
import ctypes
import os
import signal
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from crossfade.cli import command
from crossfade.cli.options import add_runtime, at_least, runtime_of
from crossfade.errors import UserError, unknown_name

if sys.argv[0] == "-m":  # Python is looking for the stage that it is to run, and imports the library before `run`
    command.collect_garbage_rarely()

if TYPE_CHECKING:
    from crossfade.config.schema import Params
    from crossfade.training.config import Runtime

NAMED = {"data_set": "data_sets", "pair": "pairs", "network": "networks", "recipe": "recipes", "teacher": "teachers"}
"""Options that name an entry of params.yaml, and the section of that entry."""

PR_SET_PDEATHSIG = 1
"""Of prctl(2): the signal that a process receives when the one that started it ends."""


def run(main: Callable[[], None]) -> None:
    """Run a stage. An error that the user can fix ends in one sentence and exit status 2, without a traceback.

    DVC does not stop a stage when it is killed itself, so Linux is asked to.
    """
    if "DVC_STAGE" in os.environ and sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    status = command.run(lambda: _with_constant_parameters(main), "error")
    if status:
        sys.exit(status)


def _with_constant_parameters(main: Callable[[], None]) -> None:
    """Run a stage. DVC records the parameters that it finds after the stage, which must be those that the stage read.

    Raises:
        UserError: one of those that dvc.yaml declares was changed in the meantime.
    """
    before = _parameters()
    main()
    for name, values in _parameters().items():
        if values != before[name]:
            what = "params.yaml" if name == "params.yaml" else "a file of a data set"
            raise UserError(
                f"{what} was changed while this stage ran, which depends on it: start again, so that the stage is "
                "repeated with the change"
            )


def _parameters() -> dict[str, dict[str, Any]]:
    """The values that dvc.yaml declares for the running stage, by their file; none for a stage run by hand."""
    stage = _running()
    return {} if stage is None else {Path(file.fs_path).name: file.read_params() for file in stage.params}


def arguments(description: str, *names: str) -> argparse.Namespace:
    """Parse a stage's options.

    Args:
        description: shown by --help.
        *names: required options; "seed" is a whole number, the others name entries of params.yaml. Options that change
            no result (device, workers, …) are added for every stage.
    """
    parser = argparse.ArgumentParser(description=description)
    for name in names:
        parser.add_argument(f"--{name.replace('_', '-')}", required=True, type=at_least(0) if name == "seed" else str)
    add_runtime(parser)
    parser.add_argument("--compile", action="store_true", help="torch.compile the network")
    parser.add_argument("--figure-every", type=at_least(0), default=100, help="steps between mixed batches; 0: none")
    parser.add_argument("--checkpoint-every", type=at_least(1), default=100, help="steps between checkpoints")
    return parser.parse_args(sys.argv[1:] or _in_meta(names))


def _in_meta(names: Sequence[str]) -> list[str]:
    """The options that dvc.yaml gives the running stage in `meta` instead of on its command line."""
    stage = _running()
    meta = {} if stage is None else stage.meta or {}
    return [f"--{name.replace('_', '-')}={meta[name]}" for name in names if name in meta]


def runtime(options: argparse.Namespace) -> "Runtime":
    """The options of a training that change no result."""
    return replace(
        runtime_of(options),
        compile=options.compile,
        figure_every=options.figure_every,
        checkpoint_every=options.checkpoint_every,
    )


def load(options: argparse.Namespace) -> "Params":
    """Read params.yaml, check all of it, and return what dvc.yaml declares for this stage.

    Raises:
        UserError: the file is not valid, or it lacks an entry that an option names; or the library or paths.yaml
            has changed in a way that DVC could not know when it started this stage.
    """
    from crossfade.config.schema import read_params
    from crossfade.pipeline.finished import remove_recorded
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    params = read_params(only=declared())
    remove_recorded(Workspace())
    if update_versions(Workspace()) and "DVC_STAGE" in os.environ:
        raise UserError(
            "the renderer, a label space, paths.yaml or the model that a network starts from has changed since "
            "artifacts/versions.json was written, which is up to date now: start again, so that everything that "
            "depends on it is made again"
        )
    for option, section in NAMED.items():
        name = vars(options).get(option)
        known = [*vars(params).get(section, [])]
        if option == "recipe":
            known += [recipe.name for recipe in vars(params).get("continued", [])]
        if name is not None and known and name not in known:
            raise unknown_name(f"{option} (--{option.replace('_', '-')})", name, known)
    return params


def declared() -> list[str] | None:
    """The dotted keys of params.yaml that dvc.yaml declares for the running stage; None for a stage run by hand.

    Reading anything else raises, so that a stage cannot use a value whose change DVC would not notice.
    """
    stage = _running()
    if stage is None:
        return None
    return [key for file in stage.params if Path(file.fs_path).name == "params.yaml" for key in file.params]


@cache
def _running() -> Any:
    """The stage of dvc.yaml that DVC is running in this process; None for one that is run by hand."""
    name = os.environ.get("DVC_STAGE")  # set by DVC
    if name is None:
        return None
    from dvc.repo import Repo

    with Repo() as repo:
        (stage,) = repo.stage.collect(name)
        return stage
