"""Time and peak memory of a function, measured in a process of its own."""

import multiprocessing
import re
import statistics
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Cost:
    """Time and memory of a function.

    Attributes:
        seconds: median of some calls.
        peak: peak memory of the process in MiB, minus its memory before the calls.
    """

    seconds: float
    peak: float


def compared(what: str, ours: Cost, against: str, other: Cost, unit: str = "s", scale: float = 1.0) -> dict[str, Any]:
    """A row of the table that compares a cost with that of an alternative; the value is `scale` times the seconds."""
    return {
        "what": what,
        "value": scale * ours.seconds,
        "unit": unit,
        "against": against,
        "ratio": other.seconds / ours.seconds,
        "peak": ours.peak,
        "peak_ratio": other.peak / ours.peak,
    }


def cost(prepare: Callable[..., Callable[[], object]], *arguments: object, times: int = 5) -> Cost:
    """Measure calls of the function that `prepare(*arguments)` returns, with as many threads as this process has.

    Args:
        prepare: a function of a module, called in a new process; it is not measured itself.
        arguments: its arguments, which can be pickled.
        times: measured calls, after one warm-up call.

    Raises:
        SystemExit: it failed in the process, which has printed the error.
    """
    import torch  # here, because the processes of functions that do without it start faster

    context = multiprocessing.get_context("spawn")
    receiver, sender = context.Pipe(duplex=False)
    worker = context.Process(target=_measured, args=(sender, torch.get_num_threads(), prepare, arguments, times))
    worker.start()
    sender.close()
    try:
        found: Cost = receiver.recv()
    except EOFError:
        raise SystemExit(f"benchmark: {prepare.__name__}{arguments} failed, see above") from None
    worker.join()
    return found


def median(work: Callable[[], object], times: int) -> float:
    """Median seconds of `times` calls, after one warm-up call."""
    work()
    taken = []
    for _ in range(times):
        start = time.perf_counter()
        work()
        taken.append(time.perf_counter() - start)
    return statistics.median(taken)


def median_and_range(values: Sequence[float], digits: int = 2) -> str:
    """The median and the range of several runs."""
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"


def _measured(sender, threads, prepare, arguments, times) -> None:  # type: ignore[no-untyped-def]
    work = prepare(*arguments)
    if "torch" in sys.modules:
        sys.modules["torch"].set_num_threads(threads)
    Path("/proc/self/clear_refs").write_text("5")  # resets the peak to the current memory
    before = _kib("VmRSS")
    seconds = median(work, times)
    sender.send(Cost(seconds, (_kib("VmHWM") - before) / 1024))


def _kib(name: str) -> int:
    found = re.search(rf"^{name}:\s+(\d+) kB", Path("/proc/self/status").read_text(), re.MULTILINE)
    assert found is not None
    return int(found[1])
