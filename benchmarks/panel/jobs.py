"""Run the stages and scores of many rows in a pool of processes, each as soon as what it reads is there."""

import multiprocessing
import sys
import traceback
from collections.abc import Callable, Hashable, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from dataclasses import dataclass
from functools import partial
from itertools import product

from benchmarks.panel.case import Case
from crossfade.core.errors import UserError
from crossfade.pipeline.config.students import TEACHER
from crossfade.pipeline.train import stages_of

FIRST_TEACHER = ("teach", TEACHER), 0
"""The stage and the seed that fill the cache which all other teachers read."""


@dataclass(frozen=True)
class Job:
    """Some work, and the names of the jobs that come before it."""

    work: Callable[[], object]
    needs: Sequence[Hashable] = ()


def jobs_of(case: Case, rows: Sequence[str], seeds: Sequence[int]) -> dict[Hashable, Job]:
    """Return the jobs that lead from a prepared project to those scores of some rows that it lacks."""
    jobs: dict[Hashable, Job] = {}
    params = case.project.params
    for seed, row in ((seed, row) for seed, row in product(seeds, rows) if not case.scores_file(row, seed).is_file()):
        stages, before = [(stage, seed) for stage in stages_of(params, row)], list[Hashable]()
        is_taught = params.recipes[row].method.other_teacher is not None
        for stage, own_seed in dict.fromkeys([FIRST_TEACHER, *stages] if is_taught else stages):
            needs = [] if stage[0] == "pretrain" else [*before]
            jobs.setdefault(name := (case.name, stage, own_seed), Job(partial(case.run, stage, own_seed), needs))
            before.append(name)
        jobs[case.name, row, seed] = Job(partial(case.score, row, seed), before)
    return jobs


def run_all(jobs: Mapping[Hashable, Job], workers: int) -> None:
    """Run the jobs, the earliest first. If one fails, all that do not need it still run before the UserError."""
    waiting, done = dict(jobs), set[Hashable]()
    running: dict[Future[object], Hashable] = {}
    with ProcessPoolExecutor(workers, multiprocessing.get_context("spawn")) as pool:
        while True:
            ready = [name for name, job in waiting.items() if done.issuperset(job.needs)]
            running |= {pool.submit(waiting.pop(name).work): name for name in ready[: workers - len(running)]}
            if not running:
                break
            for future in wait(running, return_when=FIRST_COMPLETED).done:
                name = running.pop(future)
                if (error := future.exception()) is None:
                    done.add(name)
                else:
                    print(f"{name} has failed:", *traceback.format_exception(error), file=sys.stderr)
    if missing := [name for name in jobs if name not in done]:
        raise UserError(
            f"{len(missing)} jobs are not done, such as {missing[0]}: mend the error above, and repeat this"
        )
