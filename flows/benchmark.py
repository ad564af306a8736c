"""Run the graph of dvc.yaml as a Prefect flow, with independent stages in parallel: ``crossfade run [TARGET …]``.

    download → optical_flow → index → pretrain ─────────────────────→ adapt → continue → evaluate → compare
                                    ↘ teach → candidates → label ↗

A failed stage stops only the stages that depend on it. The next run does only what is missing, and after a complete
run `dvc repro` has nothing to do. ``PREFECT_HOME=.prefect prefect server start`` shows past runs and their artifacts.
"""

from pathlib import Path
from typing import Any

from prefect import flow
from prefect.client.schemas.objects import State
from prefect.states import Completed, Failed

from crossfade.cli.run import run_flow
from crossfade.core.errors import UserError
from crossfade.pipeline.budget import warn_of_laptop_budget
from crossfade.pipeline.engines.choice import choose
from crossfade.pipeline.engines.flow_run import INTERRUPTED, alone
from crossfade.pipeline.engines.graph import read_graph, update_versions
from crossfade.pipeline.engines.threads import visible_gpus
from tasks.publish import publish
from tasks.stage import cause_of, run_stages


@flow(name="benchmark", validate_parameters=False)
@alone()  # two flows would work in the same folder
def benchmark(
    targets: tuple[str, ...] = (),
    on: str = "threads",
    workers: int | None = None,
    gpus: int | None = None,
    threads: int | None = None,
    shared_disk: bool = True,
) -> State[Any]:
    """Run one Prefect task for each stage that the targets need, then publish the results.

    Args:
        targets: stages or outputs as `dvc repro` takes them; none = the whole graph.
        on: where stages run: "threads", "slurm:partition=gpu" or "ray:ADDRESS".
        workers: stages that run at once; None = one per core here, any number on a cluster.
        gpus: GPUs of this machine to assign to stages with `meta: {gpu: 1}`; None = all, 0 = they see none.
        threads: CPU threads for each stage on this machine; None = its share of the cores.
        shared_disk: whether all machines of a Ray cluster work in one folder; otherwise results travel by DVC's remote.
    """
    try:
        engine = choose(on, workers, gpus, threads, shared_disk)
        update_versions()
        stages = read_graph(tuple(targets))
        engine.check(stages)
        if on != "threads" or visible_gpus(gpus):  # before any job waits in a queue
            warn_of_laptop_budget(Path())
    except UserError as error:
        return Failed(message=str(error))
    if (states := run_stages(stages, engine)) is None:
        return Failed(name="Interrupted", message=INTERRUPTED)
    publish({name: str(state.name) for name, state in states.items()})
    if unfinished := [f"{name} ({state.name})" for name, state in states.items() if not state.is_completed()]:
        causes = [f"{name}: {cause_of(state)}" for name, state in states.items() if state.is_failed()]
        return Failed(message="\n".join([*causes, f"failed or not reached: {', '.join(unfinished)}"]))
    return Completed(message=f"{len(states)} stages are up to date")


if __name__ == "__main__":
    run_flow(benchmark)
