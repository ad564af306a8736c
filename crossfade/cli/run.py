"""`crossfade run`: run the project's DVC pipeline as a Prefect flow, with independent stages in parallel."""

import argparse
import importlib.util
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from crossfade.cli.command import collect_garbage_rarely
from crossfade.cli.options import at_least
from crossfade.core.errors import UserError

FLOW = Path("flows/benchmark.py")


def add_engine(parser: argparse.ArgumentParser) -> None:
    """Declare --on and --workers, which say where the tasks of a flow run."""
    parser.add_argument(
        "--on", default="threads", metavar="WHERE", help="threads (default), slurm:partition=NAME or ray:ADDRESS"
    )
    parser.add_argument(
        "--workers", type=at_least(1), metavar="N", help="tasks that run at the same time (default: one per core)"
    )


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade run`; they are the parameters of the flow `benchmark`."""
    parser.add_argument(
        "targets", nargs="*", default=[], metavar="TARGET", help="stages or outputs, as for dvc repro (default: all)"
    )
    add_engine(parser)
    parser.add_argument(
        "--gpus", type=at_least(0), metavar="N", help="GPUs to distribute among the stages that need one (default: all)"
    )
    parser.add_argument(
        "--threads", type=at_least(1), metavar="N", help="CPU threads of each stage (default: cores / workers)"
    )
    parser.add_argument(
        "--no-shared-disk",
        dest="shared_disk",
        action="store_false",
        help="each Ray node has its own clone of the project, and results are exchanged through the DVC remote",
    )


def main(options: argparse.Namespace) -> int:
    """Check the project, then replace this process by the flow, which handles signals and logging in its own way."""
    command = flow_command(options)
    print("reading the graph and starting Prefect …", flush=True)  # takes a minute on a busy machine
    os.execv(sys.executable, command)


def flow_command(options: argparse.Namespace) -> list[str]:
    """Return the command line of the flow; raises UserError if there is no project or a package is missing."""
    if not FLOW.is_file():
        raise UserError(f"there is no {FLOW} here: change to the project's folder, or create one: crossfade init DIR")
    missing = [name for name in ("dvc", "prefect", "mlflow") if importlib.util.find_spec(name) is None]
    if missing:
        raise UserError(f"`crossfade run` needs {', '.join(missing)}: pip install 'crossfade[pipeline]'")
    values = {name: vars(options)[name] for name in ("on", "workers", "gpus", "threads")}
    given = [f"--{name}={value}" for name, value in values.items() if value is not None]
    given += [] if options.shared_disk else ["--no-shared-disk"]
    return [sys.executable, "-m", "flows.benchmark", *given, "--", *options.targets]


def run_flow(benchmark: Callable[..., Any]) -> None:
    """Run the project's flow `benchmark` with the options of `flow_command`.

    Prefect's server takes seconds to start, so mistakes are reported first, and none starts if all is up to date.
    """
    from crossfade.pipeline.engines.choice import choose
    from crossfade.pipeline.engines.flow_run import alone, as_command, complete
    from crossfade.pipeline.engines.graph import is_done, read_graph, update_versions
    from crossfade.pipeline.engines.mlflow_link import print_verdict

    collect_garbage_rarely()
    parser = argparse.ArgumentParser(prog="crossfade run")
    add_arguments(parser)
    options = vars(parser.parse_args())
    targets = tuple(options.pop("targets"))
    with as_command():
        engine = choose(**options)
        update_versions()
        names = [stage.name for stage in read_graph(targets)]
        if names and is_done(*names):
            print(f"{len(names)} stages are up to date")
        else:
            with alone(), engine.prepared():  # the fork server imports its libraries while Prefect's server starts
                complete(lambda: benchmark(targets, **options, return_state=True))
        for name in (each for each in names if each.startswith("compare@")):
            print_verdict(name.removeprefix("compare@"))
