"""Work on several frames at once in threads.

On a CPU, torch splits every operation among its threads and then waits for all of them. With the many small operations
of one frame, the cores idle for much of the time. One frame for each core keeps them busy.
"""

import copy
import threading
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import TypeVar

import torch

Item = TypeVar("Item")
Result = TypeVar("Result")

MAX_WORKERS = 4
"""The largest number of items that are worked on at once, which bounds the memory."""


def most_workers() -> int:
    """Return the number of items that are worked on at once, if they can be."""
    return min(torch.get_num_threads(), MAX_WORKERS)


def parallel_map(function: Callable[[Item], Result], items: Iterable[Item], parallel: bool) -> Iterator[Result]:
    """Yield `function` of each item in order, without gradients; if `parallel`, the items share torch's threads.

    The function must then be thread-safe and draw no random numbers. Its first error is raised here.
    """
    function, workers = torch.no_grad()(function), most_workers() if parallel else 1
    if workers == 1:
        yield from map(function, items)
        return
    pending: deque[Future[Result]] = deque()
    with _sharing_threads(workers) as pool:
        for item in items:
            pending.append(pool.submit(function, item))
            if len(pending) > workers:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()


def prefetched(items: Iterable[Item], ahead: int) -> Generator[Item, None, None]:
    """Yield items that a thread produces up to `ahead` items early; an error in the thread is raised here."""
    source, end = iter(items), object()
    thread = ThreadPoolExecutor(1, "prefetch")
    try:
        waiting = deque(thread.submit(next, source, end) for _ in range(max(1, ahead)))
        while (item := waiting.popleft().result()) is not end:
            waiting.append(thread.submit(next, source, end))
            yield item  # type: ignore[misc]
    finally:
        thread.shutdown(cancel_futures=True)


def overlapped(
    function: Callable[[Item], Result], items: Iterable[Item], workers: int
) -> Generator[Result, None, None]:
    """Yield `function` of each item in order, while `workers` threads go on with the next ones.

    An item is taken only when a worker is free, so that it does not age in a queue.
    """
    if workers == 1:
        yield from prefetched(map(function, items), 1)
        return
    with (
        _sharing_threads(workers) as pool,
        closing(prefetched((pool.submit(function, item) for item in items), workers - 1)) as futures,
    ):
        for future in futures:
            yield future.result()


def per_thread(value: Item) -> Callable[[], Item]:
    """Return a function that gives each thread its own deep copy of a value, such as a network with feature hooks."""
    template, copies = copy.deepcopy(value), threading.local()

    def own() -> Item:
        if not hasattr(copies, "value"):
            copies.value = copy.deepcopy(template)
        found: Item = copies.value
        return found

    return own


@contextmanager
def _sharing_threads(workers: int) -> Iterator[ThreadPoolExecutor]:
    """Yield a pool whose workers divide torch's threads among them."""
    threads = torch.get_num_threads()
    pool = ThreadPoolExecutor(workers, "frame", _use_threads, (max(1, threads // workers),))
    try:
        yield pool
    finally:
        pool.shutdown(cancel_futures=True)
        torch.set_num_threads(threads)  # the workers have also changed the number that new threads start with


def _use_threads(count: int) -> None:
    torch.get_num_threads()  # the first call in a thread sets its number to the global one, so it must not come later
    torch.set_num_threads(count)
