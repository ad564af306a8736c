"""Run stages as processes on this machine, sharing its cores and GPUs among them."""

import os
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import ClassVar, final

from crossfade.core.cores import available_cores
from crossfade.core.environment import is_on
from crossfade.core.errors import UserError
from crossfade.pipeline.engines.base import Engine, ended_with_this, environment
from crossfade.pipeline.engines.graph import REPRO, Stage
from crossfade.pipeline.engines.warm import warm_python

GRACE_SECONDS = 10.0
"""Seconds that an interrupted stage may take to end by itself."""

SUBMIT_WAIT_SECONDS = 2.0
"""Seconds to wait for Prefect to submit all stages that become ready together, so that priorities can apply.

The wait must be bounded because a stage that is up to date never arrives.
"""


@final
class Threads(Engine):
    """The local engine, which limits the number of concurrent stages and assigns GPUs to them.

    A waiting stage holds neither a slot nor a GPU. The ready stage with the longest chain of dependents starts first,
    and ties go to the later stage in the pipeline. Experiments list their simplest recipes first, so the longest
    trainings start early and no core idles at the end.
    """

    _warm: ClassVar[Path | None] = None
    """The folder of the fork server's `python` script; all engines of a process share one server."""

    def __init__(
        self, workers: int | None = None, gpus: Sequence[str] | None = None, threads: int | None = None
    ) -> None:
        """Start with all slots and GPUs free.

        Args:
            workers: stages that may run at once; None = one per core.
            gpus: the GPUs to assign, named as in CUDA_VISIBLE_DEVICES; an empty sequence = stages see none; None = GPUs
                are not assigned.
            threads: CPU threads for each stage; None = cores / workers, or as large a share of the cores as the stage
                has of the GPUs, or all cores where no other stage can run.

        Raises:
            UserError: CROSSFADE_FORK_SERVER is neither "on" nor "off".
        """
        self._cores = available_cores()
        self._workers, self._gpus, self._total = workers or self._cores, list(gpus or ()), len(gpus or ())
        self._forks = is_on("CROSSFADE_FORK_SERVER", default=True) and not self._total  # a fork cannot use CUDA
        self._hidden = gpus is not None and not gpus
        self._threads, self._share = threads, max(1, self._cores // self._workers)
        self._change = threading.Condition()
        self._urgency: dict[str, tuple[int, int]] = {}
        self._rivals: dict[str, set[str]] = {}  # stages that become ready together and compete for slots
        self._come: set[str] = set()
        self._waiting: dict[str, int] = {}  # the GPUs that each stage waits for
        self._running: set[int] = set()
        self._stopped = False

    @contextmanager
    def prepared(self) -> Iterator[None]:
        """Run the fork server inside the block, unless stages use GPUs or CROSSFADE_FORK_SERVER is off."""
        if self._warm is not None or not self._forks or not Path("stages").is_dir():
            yield
            return
        hidden = {"CUDA_VISIBLE_DEVICES": ""} if self._hidden else {}
        with warm_python(environment(self._cores) | hidden) as Threads._warm:
            try:
                yield
            finally:
                Threads._warm = None

    def check(self, stages: Sequence[Stage]) -> None:
        """Compute each stage's priority. No stage is refused: one that requests too many GPUs gets all there are."""
        following = dict.fromkeys((stage.name for stage in stages), 0)  # the longest chain of dependents
        for stage in reversed(stages):
            for name in stage.after:
                following[name] = max(following[name], following[stage.name] + 1)
        self._urgency = {name: (row, k) for k, (name, row) in enumerate(following.items())}
        together: dict[frozenset[str], set[str]] = {}
        for stage in stages:
            together.setdefault(frozenset(stage.after), set()).add(stage.name)
        self._rivals = {name: names for names in together.values() if len(names) > self._workers for name in names}

    def run(self, stage: Stage) -> Iterator[str]:
        """Wait for a free slot and GPUs, run the stage, and yield its output lines."""
        with self._hold(stage.name, stage.resources.gpu) as gpus:
            given = {} if gpus is None else {"CUDA_VISIBLE_DEVICES": ",".join(gpus)}
            if self._threads is not None:  # the option overrides the environment
                given["OMP_NUM_THREADS"] = str(self._threads)
            share = max(self._share, self._cores * len(gpus or ()) // max(self._total, 1))  # data loading must keep up
            threads = self._threads or (self._cores if stage.alone else share)
            python, *words = stage.command or (*REPRO, stage.name)
            variables = environment(threads) | given
            if self._warm is not None:
                python = str(self._warm / "python")
                variables["PATH"] = f"{self._warm}{os.pathsep}{variables['PATH']}"
            yield from self.call([python, *words], variables)

    @contextmanager
    def _hold(self, stage: str, gpus: int) -> Iterator[list[str] | None]:
        """Hold a slot and `gpus` GPUs (at most all that exist) inside a `with` block; waits until they are free.

        Yields:
            The GPUs that the stage may use; None if GPUs are not assigned, or there are some and the stage needs none.
        """
        wanted = min(gpus, self._total)
        with self._change:
            self._waiting[stage] = wanted
            self._come.add(stage)
            self._change.notify_all()
            self._change.wait_for(
                lambda: self._stopped or self._rivals.get(stage, set()) <= self._come, SUBMIT_WAIT_SECONDS
            )
            self._change.wait_for(lambda: self._workers > 0 and stage == self._next())
            del self._waiting[stage]
            self._workers -= 1
            taken, self._gpus = self._gpus[:wanted], self._gpus[wanted:]
            self._change.notify_all()  # there may be a slot for the next one, too
        try:
            yield taken if taken or self._hidden else None
        finally:
            with self._change:
                self._workers += 1
                self._gpus += taken
                self._change.notify_all()

    def _next(self) -> str | None:
        """Return the waiting stage that starts next, or None if all of them wait for GPUs."""
        ready = [name for name, gpus in self._waiting.items() if gpus <= len(self._gpus)]
        return max(ready, key=lambda name: self._urgency.get(name, (0, 0)), default=None)

    def call(self, command: Sequence[str], variables: dict[str, str]) -> Iterator[str]:
        """Run a command with these environment variables, yielding the lines it prints.

        Raises:
            UserError: `stop` was called.
        """
        with self._change:
            if self._stopped:
                raise UserError("the flow was interrupted")
            process = subprocess.Popen(
                ended_with_this(command), env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, start_new_session=True, text=True, errors="replace",
            )  # fmt: skip
            self._running.add(process.pid)
        assert process.stdout is not None
        try:
            for line in process.stdout:
                yield line.rstrip()
        finally:
            process.wait()
            with self._change:
                self._running.discard(process.pid)
                self._change.notify_all()

    def stop(self) -> None:
        """Interrupt all running commands as Ctrl-C does, and start no further ones.

        Processes that a script started in the background ignore interrupts: they are terminated after `GRACE_SECONDS`.
        """
        with self._change:
            self._stopped = True
            for signal_, patience in ((signal.SIGINT, GRACE_SECONDS), (signal.SIGTERM, 0.0)):
                for process in self._running:
                    with suppress(ProcessLookupError):  # it has just ended
                        os.killpg(process, signal_)
                self._change.wait_for(lambda: not self._running, patience)


def visible_gpus(count: int | None) -> list[str]:
    """Return the first `count` GPUs that this process may use (None = all), named as in CUDA_VISIBLE_DEVICES."""
    listed = os.environ.get("CUDA_VISIBLE_DEVICES")
    if listed is None and shutil.which("nvidia-smi"):
        query = ["nvidia-smi", "--query-gpu=index", "--format=csv,noheader"]
        done = subprocess.run(query, capture_output=True, text=True, check=False)
        listed = ",".join(done.stdout.split()) if done.returncode == 0 else ""
    found = [name.strip() for name in (listed or "").split(",") if name.strip()]
    if "-1" in found:  # CUDA ignores every entry from -1 on
        found = found[: found.index("-1")]
    return found[:count]
