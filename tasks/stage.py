"""Run the stages of a graph as Prefect tasks, each as soon as those that it depends on are done."""

import logging
from collections.abc import Callable, Sequence
from itertools import count
from typing import Any

from prefect import get_run_logger, task
from prefect.cache_policies import NO_CACHE
from prefect.client.schemas.objects import State
from prefect.futures import PrefectFuture, wait
from prefect.states import Completed, Failed

from crossfade.core.errors import UserError
from crossfade.pipeline.engines.base import Engine
from crossfade.pipeline.engines.graph import Stage
from crossfade.pipeline.engines.printed import USER_ERROR, failure_message, is_worth_logging

RETRIES = 1
"""Number of retries of a failed stage; a killed training resumes from its last checkpoint."""


def _worth_retrying(_task: Any, run: Any, state: State[Any]) -> bool:
    """Count the retries, since Prefect prints a traceback at its own limit; what only the user can fix gets none."""
    return run.run_count <= RETRIES and state.name != "Refused" and USER_ERROR not in (state.message or "")


@task(
    task_run_name="{stage.name}",
    retries=RETRIES + 1,
    retry_delay_seconds=1,
    retry_condition_fn=_worth_retrying,
    cache_policy=NO_CACHE,  # DVC is the cache
)
def run_stage(stage: Stage, engine: Engine, count_done: Callable[[], str]) -> State[Any]:
    """Run a stage unless it is up to date. It has succeeded if dvc.lock records it, whatever the engine reports."""
    if stage.is_done():
        count_done()
        return Completed(message=f"{stage.name} was up to date")
    log, lines = get_run_logger(), list[str]()
    try:
        for line in filter(is_worth_logging, engine.run(stage)):
            log.info(line)
            lines = [*lines[-200:], line]
    except UserError as error:
        return Failed(name="Refused", message=str(error))
    if not stage.is_done():
        return Failed(message=failure_message(stage, lines))
    log.info(count_done())
    return Completed(message=stage.name)


def run_stages(stages: Sequence[Stage], engine: Engine) -> dict[str, State[Any]] | None:
    """Submit one task for each stage, and return their final states by name; None after Ctrl-C."""
    runs: dict[str, PrefectFuture[Any]] = {}
    done = count(1)

    def count_done() -> str:
        return f"{next(done)} of {len(stages)} stages are done"

    with engine.prepared():
        try:
            for stage in stages:  # DVC's edges become Prefect's
                inputs = [runs[name] for name in stage.after]
                runs[stage.name] = run_stage.submit(stage, engine, count_done, wait_for=inputs, return_state=False)
            wait([*runs.values()])
        except KeyboardInterrupt:
            logging.getLogger("prefect.task_runs").setLevel(logging.CRITICAL)  # each would report its end as an error
            engine.stop()
            wait([*runs.values()])
            return None
        except BaseException:
            engine.stop()
            raise
    return {name: run.state for name, run in runs.items()}


def cause_of(state: State[Any]) -> str:
    """Return the first line of a failed stage's message."""
    return (state.message or "no message").splitlines()[0].removeprefix("error: ")
