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
from crossfade.core.errors import UserError, unknown_name

if sys.argv[0] == "-m":  # under `python -m stages.NAME`, the library is imported before `run` is called
    command.collect_garbage_rarely()

if TYPE_CHECKING:
    from crossfade.pipeline.config.schema import Params
    from crossfade.training.config import Runtime

SECTION_OF_OPTION = {
    "data_set": "data_sets",
    "pair": "pairs",
    "network": "networks",
    "recipe": "recipes",
    "teacher": "teachers",
}
"""The options that name an entry of params.yaml, each with the section of that entry."""

PR_SET_PDEATHSIG = 1
"""The prctl(2) option that sets the signal which a process receives when its parent dies."""


def run(main: Callable[[], None]) -> None:
    """Run a stage; a UserError ends it with a one-line message and exit status 2, without a traceback.

    A killed DVC process leaves its stage running, so on Linux the stage asks for SIGTERM when its parent dies.
    """
    if "DVC_STAGE" in os.environ and sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    status = command.run(lambda: _run_with_parameter_check(main), "error")
    if status:
        sys.exit(status)


def _run_with_parameter_check(main: Callable[[], None]) -> None:
    """Run a stage and check that its parameters did not change meanwhile.

    DVC records the parameters that it finds after the stage, so they must be the ones that the stage read.

    Raises:
        UserError: a parameter that dvc.yaml declares for the stage has changed.
    """
    before = _parameters()
    main()
    for name, values in _parameters().items():
        if values != before[name]:
            what = "params.yaml" if name == "params.yaml" else "a file of a data set"
            raise UserError(
                f"{what} was changed while this stage ran, and the stage depends on it: start again, so that the stage "
                "is repeated with the change"
            )


def _parameters() -> dict[str, dict[str, Any]]:
    """Return the running stage's declared parameters by file name; the result is empty outside DVC."""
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
    parser.add_argument("--figure-every", type=at_least(0), default=100, help="steps between logged images; 0: none")
    parser.add_argument(
        "--checkpoint-every",
        type=at_least(1),
        default=100,
        help="steps between checkpoints; from 100 on, costly ones are written less often",
    )
    return parser.parse_args(sys.argv[1:] or _options_from_meta(names))


def _options_from_meta(names: Sequence[str]) -> list[str]:
    """Return, as command-line options, the values that the running stage's `meta` in dvc.yaml gives for `names`."""
    stage = _running()
    meta = {} if stage is None else stage.meta or {}
    return [f"--{name.replace('_', '-')}={meta[name]}" for name in names if name in meta]


def runtime(options: argparse.Namespace) -> "Runtime":
    """Build the `Runtime` of a training from its options: device, workers, and intervals of figures and checkpoints."""
    return replace(
        runtime_of(options),
        compile=options.compile,
        figure_every=options.figure_every,
        checkpoint_every=options.checkpoint_every,
    )


def load(options: argparse.Namespace) -> "Params":
    """Read and validate params.yaml, and return the parameters that dvc.yaml declares for this stage.

    Raises:
        UserError: the file is not valid, or it lacks an entry that an option names; or the library or paths.yaml
            has changed in a way that DVC could not know when it started this stage.
    """
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.unrecorded_results import remove_recorded
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    params = read_params(only=declared())
    remove_recorded(Workspace())
    if update_versions(Workspace()) and "DVC_STAGE" in os.environ:
        raise UserError(
            "the renderer, a label space, paths.yaml or the model that a network starts from has changed since "
            "artifacts/versions.json was written: that file is updated now, so start again to recompute everything "
            "that depends on it"
        )
    for option, section in SECTION_OF_OPTION.items():
        name = vars(options).get(option)
        known = [*vars(params).get(section, [])]
        if option == "recipe":
            known += params.continued
        if name is not None and known and name not in known:
            raise unknown_name(f"{option} (--{option.replace('_', '-')})", name, known)
    return params


def restore_outputs(device: str | None = None, only_after: Path | None = None) -> bool:
    """Bring back the outputs that DVC has removed before this stage, so that it can keep them; returns whether it has.

    dvc.yaml cannot say which network or teacher a recipe reads, so DVC starts it after a change to any of them. If
    nothing has changed, the user has forced the stage, and nothing is brought back.

    Args:
        device: that of the stage's processes. Only the first of them writes, since DVC holds no lock between them.
        only_after: bring nothing back if another input than this file has changed.
    """
    from crossfade.training.distributed import ask_main_process

    return ask_main_process(lambda: _restore_outputs(only_after), device)


def _restore_outputs(only_after: Path | None) -> bool:
    stage = _running()
    outputs = [] if stage is None else [output for output in stage.outs if output.use_cache]
    if not outputs or any(output.changed_cache() for output in outputs):
        return False
    changed = {Path(dependency.fs_path).resolve() for dependency in stage.deps if dependency.status()}
    if not changed or (only_after is not None and changed != {only_after.resolve()}):
        return False
    for output in outputs:
        output.checkout(force=True)
    return True


def declared() -> list[str] | None:
    """Return the dotted keys of params.yaml that dvc.yaml declares for the running stage, or None outside DVC.

    Reading any other key raises an error, so a stage cannot use a value whose change DVC would not notice.
    """
    stage = _running()
    if stage is None:
        return None
    return [key for file in stage.params if Path(file.fs_path).name == "params.yaml" for key in file.params]


@cache
def _running() -> Any:
    """Return DVC's object for the stage that this process runs, or None if it was started by hand."""
    name = os.environ.get("DVC_STAGE")  # set by DVC
    if name is None:
        return None
    from dvc.repo import Repo

    with Repo() as repo:
        (stage,) = repo.stage.collect(name)
        return stage
