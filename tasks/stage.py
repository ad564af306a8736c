"""Run stages as Prefect tasks."""

import logging
import re
from collections.abc import Callable, Sequence
from typing import Any

from prefect import get_run_logger, task
from prefect.cache_policies import NO_CACHE
from prefect.client.schemas.objects import State
from prefect.futures import PrefectFuture, wait
from prefect.states import Completed, Failed

from tasks.engine import Engine, EngineError
from tasks.graph import Stage
from tasks.timeline import Timeline

RETRIES = 1
"""Number of retries of a failed stage; a killed training resumes from its last checkpoint."""

USER_ERROR = "exited with 2"
"""The text with which DVC reports a stage that ended with a UserError, which a retry would not fix."""

REFUSED = "Refused"
"""The name of the final state of a stage that the engine refused or canceled; it is not retried."""

HINTS = ("To track the changes", "To enable auto staging", "Use `dvc push`", "Updating lock file", "\t")
"""Prefixes of the hints that DVC prints after every stage, which are left out of the log."""

EXCEPTION = re.compile(r"[\w.]+(:|$)")
"""Matches the line that follows the frames of a traceback."""

RANK = re.compile(r"^\[rank\d+\]: ")
"""Matches what torch puts before the lines of a traceback in a training with several processes."""


def _worth_retrying(_task: Any, run: Any, state: State[Any]) -> bool:
    """Return whether to retry a failed stage: retries are left, and it was neither refused nor a user error.

    Retries are counted here because Prefect prints a traceback when it reaches its own limit.
    """
    return run.run_count <= RETRIES and state.name != REFUSED and USER_ERROR not in (state.message or "")


@task(
    task_run_name="{stage.name}",
    retries=RETRIES + 1,
    retry_delay_seconds=1,
    retry_condition_fn=_worth_retrying,
    cache_policy=NO_CACHE,
)
def run_stage(stage: Stage, engine: Engine, timeline: Timeline | None = None) -> State[Any]:
    """Run a stage unless it is up to date, and record it in the run's timeline.

    Returns:
        Completed if the stage is done, whatever the exit status of a process on another machine is; otherwise Failed
        with the last lines that the stage printed.
    """
    timeline = timeline or Timeline([stage.name])
    if stage.is_done():
        timeline.skip()
        return Completed(message=f"{stage.name} was up to date")
    log = get_run_logger()
    lines: list[str] = []
    try:
        for line in engine.run(stage):
            timeline.begin(stage.name)
            if line.strip() and not line.startswith(HINTS):
                lines = [*lines[-200:], line]
                log.info(line)
    except EngineError as error:
        return Failed(name=REFUSED, message=str(error))
    if not stage.is_done():
        return Failed(message=_failure(stage, lines))
    log.info(timeline.end(stage.name))
    return Completed(message=stage.name)


def run_stages(
    stages: Sequence[Stage],
    engine: Engine,
    timeline: Timeline | None = None,
    before_last: Callable[[], object] = lambda: None,
) -> dict[str, PrefectFuture[Any]] | None:
    """Run stages, each after those that it needs, and return their ended runs by name; None after Ctrl-C.

    `before_last` is called while only the last stage may still be running.
    """
    timeline = timeline or Timeline([stage.name for stage in stages])
    runs: dict[str, PrefectFuture[Any]] = {}
    try:
        for stage in stages:
            after = [runs[name] for name in stage.after]
            runs[stage.name] = run_stage.submit(stage, engine, timeline, wait_for=after, return_state=False)
        wait(list(runs.values())[:-1])
        before_last()
        wait(list(runs.values()))
    except KeyboardInterrupt:
        logging.getLogger("prefect.task_runs").setLevel(logging.CRITICAL)  # each would report its end as an error
        engine.stop()
        wait(list(runs.values()))
        return None
    except BaseException:
        engine.stop()
        raise
    return runs


def cause_of(run: PrefectFuture[Any]) -> str:
    """Return the first line of a failed stage's error message."""
    return (run.state.message or "no message").splitlines()[0].removeprefix("error: ")


def _failure(stage: Stage, lines: list[str]) -> str:
    """Build a failed stage's message, whose first line is the cause: the stage's own error, or else DVC's."""
    of_dvc = [line for line in lines if line.startswith("ERROR: ")][-1:]
    if own := [line for line in lines if line.startswith("error: ")]:
        return "\n".join(dict.fromkeys([*own, *of_dvc, *lines[-1:]]))
    lacking = "its result is missing" if stage.command else f"dvc.lock does not record it: see dvc status {stage.name}"
    causes = [*_exceptions(lines)[-1:], *of_dvc] or [f"the stage ended, but {lacking}"]
    return "\n".join(dict.fromkeys([*causes, *lines[-6:]]))


def _exceptions(lines: Sequence[str]) -> list[str]:
    """Return the line that names the exception of each traceback, except for those that Python has ignored."""
    found = []
    in_traceback = is_ignored = False
    for line in (RANK.sub("", each) for each in lines):
        if line.startswith("Exception ignored "):
            is_ignored = True
        elif line.startswith('  File "'):  # the heading of a long traceback is not among the lines that are kept
            in_traceback = True
        elif in_traceback and EXCEPTION.match(line):
            if not is_ignored and "ChildFailedError" not in line:  # with which torchrun follows a process's error
                found.append(line)
            in_traceback = is_ignored = False
    return found
