"""Work on several frames at once, or beside another step, in threads.

On a CPU, torch splits every operation among its threads and then waits for all of them. With the many small operations
of one frame, the cores idle for much of the time. One frame for each core keeps them busy.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from typing import TypeVar

import torch

Item = TypeVar("Item")
Result = TypeVar("Result")

MAX_WORKERS = 4
"""The largest number of items that are worked on at once, which bounds the memory."""


def parallel_map(function: Callable[[Item], Result], items: Sequence[Item], device: torch.device) -> Iterator[Result]:
    """Yield `function` of each item in order, without gradients; on a CPU, the items share torch's threads.

    The function must be thread-safe and draw no random numbers. Its first error is raised here.
    """
    threads, function = torch.get_num_threads(), torch.no_grad()(function)
    workers = min(threads, len(items), MAX_WORKERS) if device.type == "cpu" else 1
    if workers <= 1:
        yield from map(function, items)
        return
    pool = ThreadPoolExecutor(workers, "frame", _use_threads, (threads // workers,))
    pending: deque[Future[Result]] = deque()
    try:
        for item in items:
            pending.append(pool.submit(function, item))
            if len(pending) > workers:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()
    finally:
        pool.shutdown(cancel_futures=True)
        torch.set_num_threads(threads)  # the workers have also changed the number that new threads start with


@contextmanager
def in_background(tasks: Iterable[Callable[[], object]]) -> Iterator[None]:
    """Run tasks one after another in a thread during a `with` block, and wait for them at its end.

    The tasks must draw no random numbers. Their first error is raised at the end of the block. If the block fails, the
    tasks that have not begun are dropped.
    """
    pool = ThreadPoolExecutor(1, "background")
    try:
        futures = [pool.submit(task) for task in tasks]
        yield
        for future in futures:
            future.result()
    finally:
        pool.shutdown(cancel_futures=True)


def _use_threads(count: int) -> None:
    torch.get_num_threads()  # the first call in a thread sets its number to the global one, so it must not come later
    torch.set_num_threads(count)
