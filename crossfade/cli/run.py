"""`crossfade run`: run the project's DVC pipeline as a Prefect flow, with independent stages in parallel."""

import argparse
import importlib.util
import os
import shutil
import sys
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.migrations.keys import present_launch, present_target

FLOW = Path("flows/benchmark.py")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade run`; they are those of the flow `benchmark`."""
    parser.add_argument(
        "targets",
        nargs="*",
        type=present_target,
        default=[],
        metavar="TARGET",
        help="stages or outputs, as for dvc repro (default: all)",
    )
    parser.add_argument(
        "--on", metavar="WHERE", help="where stages run: threads (default), slurm:partition=NAME or ray:ADDRESS"
    )
    parser.add_argument("--workers", metavar="N", help="stages that run at the same time (default: one per core)")
    parser.add_argument("--gpus", metavar="N", help="GPUs to distribute among the stages that need one (default: all)")
    parser.add_argument("--threads", metavar="N", help="CPU threads of each stage (default: cores / workers)")
    parser.add_argument(
        "--no-shared-disk",
        action="store_true",
        help="each Ray node has its own clone of the project, and results are exchanged through the DVC remote",
    )
    parser.add_argument("--expect", metavar="FILE", help="timeline.csv of an earlier run, to estimate the time left")
    parser.add_argument("--launch", dest="on", type=present_launch, help=argparse.SUPPRESS)


def main(options: argparse.Namespace) -> int:
    """Check the project, then replace this process by the flow, so that signals reach the flow itself."""
    from crossfade.pipeline.budget import warn_of_laptop_budget

    command = flow_command(options)
    is_cluster = str(options.on).startswith(("slurm", "ray"))
    if options.gpus != "0" and (is_cluster or shutil.which("nvidia-smi")):  # before any job waits in a queue
        warn_of_laptop_budget(Path())
    print("reading the graph and starting Prefect …", flush=True)  # takes a minute on a busy machine
    os.execv(sys.executable, command)


def flow_command(options: argparse.Namespace) -> list[str]:
    """Return the command line of the flow; raises UserError if there is no project or a package is missing."""
    if not FLOW.is_file():
        raise UserError(f"there is no {FLOW} here: change to the project's folder, or create one: crossfade init DIR")
    missing = [name for name in ("dvc", "prefect", "mlflow") if importlib.util.find_spec(name) is None]
    if missing:
        raise UserError(f"`crossfade run` needs {', '.join(missing)}: pip install 'crossfade[pipeline]'")
    values = {name: vars(options)[name] for name in ("on", "workers", "gpus", "threads", "expect")}
    given = [f"--{name}={value}" for name, value in values.items() if value is not None]
    given += ["--no-shared-disk"] if options.no_shared_disk else []
    return [sys.executable, "-m", "flows.benchmark", *given, "--", *options.targets]
