"""Run the DVC pipeline as a Prefect flow, with independent stages in parallel: ``crossfade run [TARGET …]``.

A failed stage stops only the stages that depend on it; the run then exits with status 1 and lists the failed and the
skipped stages. The next run does only what is missing, and after a complete run `dvc repro` has nothing to do.
``PREFECT_HOME=.prefect prefect server start`` shows past runs and their artifacts.
"""
# ruff: noqa: E402

import argparse
import gc
import os
import signal
import sys
from typing import Any

from flows import INTERRUPTED, alone, at_least, check_writable, complete
from tasks.engines import EngineError, choose
from tasks.graph import GraphError, is_done, read_graph, update_versions
from tasks.timeline import Timeline


def _nothing_to_do(targets: tuple[str, ...], expect: str | None) -> bool:
    """Return whether all stages are up to date, and print a message if they are, so that Prefect need not start."""
    update_versions()  # reports mistakes in params.yaml, and finds that files of the user's data have changed
    names = [stage.name for stage in read_graph(targets)]
    Timeline(names, expect)  # reports a wrong file before a server is started
    if not names or not is_done(*names):
        return False
    print(f"{len(names)} stages are up to date")
    return True


def main() -> None:
    """Parse the command line and run the flow against the configured Prefect server, or against a temporary one."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("targets", nargs="*", metavar="target", help="as for `dvc repro`; default: the whole graph")
    parser.add_argument(
        "--on", default="threads", metavar="WHERE", help="threads (default), slurm:partition=NAME or ray:ADDRESS"
    )
    parser.add_argument("--workers", type=at_least(1), help="stages that run at once (default: one per core)")
    parser.add_argument("--gpus", type=at_least(0), help="GPUs to assign to the stages that need one (default: all)")
    parser.add_argument("--threads", type=at_least(1), help="CPU threads for each stage (default: cores / workers)")
    parser.add_argument(
        "--no-shared-disk", dest="shared_disk", action="store_false",
        help="each Ray node has its own clone of the project, and results are exchanged through the DVC remote",
    )  # fmt: skip
    parser.add_argument("--expect", metavar="FILE", help="timeline.csv of an earlier run, to estimate the time left")
    parser.add_argument("--launch", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if vars(options).pop("launch") is not None:  # `crossfade run` translates this former option to `--on`
        os.execv(sys.executable, [sys.executable, "-m", "crossfade.cli.main", "run", *sys.argv[1:]])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the server below is stopped in any case
    check_writable()
    try:  # report an error before a server is started
        engine = choose(options.on, options.workers, options.gpus, options.threads, options.shared_disk)
        if _nothing_to_do(tuple(options.targets), options.expect):
            return
    except EngineError as error:
        parser.exit(2, f"error: {error}\n")
    except GraphError as error:
        hint = ": type git init, then start again" if "not a git repository" in str(error) else ""
        parser.exit(2, f"error: {error}{hint}\n")
    with alone(), engine.prepared():  # the fork server imports its libraries while Prefect starts
        from flows.benchmark import benchmark  # as a module, this file also defines the flow below

        complete(lambda: benchmark(**vars(options) | {"targets": tuple(options.targets)}, return_state=True))


if __name__ == "__main__":  # Prefect, which the rest of this file needs, is loaded only if a stage has to run
    gc.set_threshold(50_000)  # frequent garbage collection slows imports down
    main()
    raise SystemExit

from prefect import flow
from prefect.client.schemas.objects import State
from prefect.states import Completed, Failed

from tasks.publish import load_mlflow, publish
from tasks.stage import cause_of, run_stages


@flow(name="benchmark", validate_parameters=False)
@alone()  # a worker starts the flow without `main`
def benchmark(
    targets: tuple[str, ...] = (),
    on: str = "threads",
    workers: int | None = None,
    gpus: int | None = None,
    threads: int | None = None,
    shared_disk: bool = True,
    expect: str | None = None,
) -> State[Any]:
    """Run one Prefect task for each DVC stage. Tasks that wait occupy a thread only.

    Args:
        targets: stages or outputs as `dvc repro` takes them; none = the whole graph.
        on: where stages run, see `tasks.engines.choose`: "threads", "slurm:partition=gpu" or "ray:ADDRESS".
        workers: stages that run at once; None = one per core here, any number on a cluster.
        gpus: GPUs of this machine to assign to stages with `meta: {gpu: 1}`; None = all, 0 = they see none.
        threads: CPU threads for each stage on this machine; None = its share of the cores, see `Threads`.
        shared_disk: whether all machines of a Ray cluster work in one folder; otherwise each has a clone of it, and
            results travel through DVC's remote.
        expect: a copy of .prefect/timeline.csv of an earlier run of the same stages; the log then has the time left.
    """
    try:
        engine = choose(on, workers, gpus, threads, shared_disk)
        update_versions()  # also where a deployment or another flow calls this one
        stages = read_graph(tuple(targets))
        engine.check(stages)
        timeline = Timeline([stage.name for stage in stages], expect)
    except (GraphError, EngineError) as error:
        return Failed(message=str(error))
    with engine.prepared():
        if (runs := run_stages(stages, engine, timeline, before_last=load_mlflow)) is None:
            return Failed(name="Interrupted", message=INTERRUPTED)
    timeline.save()
    states = {name: str(run.state.name) for name, run in runs.items()}
    publish(states)
    unfinished = [f"{name} ({state})" for name, state in states.items() if state != "Completed"]
    if unfinished:
        causes = [f"{name}: {cause_of(run)}" for name, run in runs.items() if run.state.is_failed()]
        return Failed(message="\n".join([*causes, f"failed or not reached: {', '.join(unfinished)}"]))
    return Completed(message=f"{len(states)} stages are up to date")
