"""Worker processes that end with their parent, even if that is killed."""

import multiprocessing
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from multiprocessing.context import BaseContext
from multiprocessing.process import BaseProcess
from typing import Any, TypeVar

Result = TypeVar("Result")


def _end_with_parent() -> None:
    """Make this worker of `multiprocessing` exit as soon as the process that asked for it has ended."""

    def watch(parent: BaseProcess) -> None:
        parent.join()
        os._exit(1)  # at once, because a normal exit would wait for queues that nobody reads any more

    if (parent := multiprocessing.parent_process()) is not None:  # the main process has none
        threading.Thread(target=watch, args=(parent,), name="parent", daemon=True).start()


def in_processes(
    function: Callable[..., Result],
    jobs: Sequence[Sequence[Any]],
    workers: int,
    context: BaseContext,
    prepare: Callable[[], None] | None = None,
) -> Iterator[Result]:
    """Yield `function(*job)` of each job as it ends, until one fails; each worker calls `prepare` first."""
    with ProcessPoolExecutor(min(workers, len(jobs)), context, _start_worker, (prepare,)) as pool:
        try:
            for future in as_completed([pool.submit(function, *job) for job in jobs]):
                yield future.result()
        finally:
            pool.shutdown(cancel_futures=True)


def _start_worker(prepare: Callable[[], None] | None) -> None:
    _end_with_parent()
    if prepare is not None:
        prepare()
