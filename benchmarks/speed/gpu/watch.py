"""Measures a check: its time, the GPU's memory and use, and the steps of its training."""

import gc
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import fmean, median

import torch

from crossfade.core.device import wait_for
from crossfade.training.tracking.base import NoTracker

OUTLIER = 5
"""A stretch of steps that takes this many times as long as the median one has compiled something."""


@dataclass
class Watch(NoTracker):
    """The measurements of one check; as a training's tracker, it also notes when steps are logged."""

    seconds: float = 0.0
    peak: float | None = None
    logged: list[tuple[float, int]] = field(default_factory=list)
    losses: list[float] = field(default_factory=list)
    use: list[tuple[float, int]] = field(default_factory=list)

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """Keep the time and the loss."""
        self.logged.append((time.monotonic(), step))
        self.losses.append(values["loss/total"])

    def cells(self) -> list[str]:
        """Return the seconds, the milliseconds of a step, the GiB and the GPU's use; of a training, in its steps."""
        spans = [(a, b, (b - a) / (m - n)) for (a, n), (b, m) in pairwise(self.logged) if m > n]
        steady = [each for each in spans if each[2] <= OUTLIER * median(step for *_, step in spans)]
        use = [share for at, share in self.use if not steady or any(a <= at <= b for a, b, _ in steady)]
        return [
            f"{self.seconds:.1f}",
            f"{1000 * fmean(step for *_, step in steady):.0f}" if steady else "",
            "" if self.peak is None else f"{self.peak:.1f}",
            f"{fmean(use):.0f}" if use else "",
        ]


@contextmanager
def watched(device: torch.device) -> Iterator[Watch]:
    """Measure a `with` block."""
    watch, is_cuda = Watch(), device.type == "cuda"
    gc.collect()  # what earlier checks allocated would count as memory of this one
    if is_cuda:
        torch.cuda.reset_peak_memory_stats(device)
    with _sampled(device, watch.use):
        start = time.monotonic()
        yield watch
        wait_for(device)
        watch.seconds = time.monotonic() - start
    watch.peak = torch.cuda.max_memory_allocated(device) / 2**30 if is_cuda else None


@contextmanager
def _sampled(device: torch.device, use: list[tuple[float, int]]) -> Iterator[None]:
    """Note ten times a second in how many percent of the time the GPU has run a kernel."""
    if device.type != "cuda" or not shutil.which("nvidia-smi"):
        yield
        return
    chosen = f"--id=GPU-{torch.cuda.get_device_properties(device).uuid}"
    query = ["nvidia-smi", chosen, "--query-gpu=utilization.gpu", "--format=csv,noheader,nounits", "--loop-ms=100"]
    with subprocess.Popen(query, stdout=subprocess.PIPE, text=True) as process, ThreadPoolExecutor(1) as thread:
        lines = (line for line in process.stdout or () if line.strip().isdecimal())  # a shared GPU says [N/A]
        thread.submit(use.extend, ((time.monotonic(), int(line)) for line in lines))
        try:
            yield
        finally:
            process.terminate()
