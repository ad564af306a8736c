"""Runs stages as Ray tasks. The nodes either share the project's disk, or each has its own clone of the project."""

import logging
import os
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, final

from crossfade.core.errors import UserError, first_line
from crossfade.pipeline.engines.base import POLL_SECONDS, Engine, Log, ended_with_this, environment
from crossfade.pipeline.engines.exchange import Parcel, pack, pack_inputs, pull, push, unpack
from crossfade.pipeline.engines.graph import Resources, Stage
from crossfade.pipeline.engines.threads import Threads

STOP_TIMEOUT_SECONDS = 60.0
"""Seconds that interrupted stages may take to save their state."""

MAX_NODE_FAILURES = 10
"""The number of node failures that a stage survives."""

INHERITED_PREFIXES = ("CROSSFADE_", "MLFLOW_", "DVC_", "OMP_", "PYTHONPATH")
"""Prefixes of the environment variables that stages inherit from the flow; the others come from the node."""

HEAD = {"node:__internal_head__": 0.001}
"""A resource that only Ray's head node has."""


class _OutputBuffer:
    """A Ray actor on the head node that buffers the stages' output until the flow fetches it."""

    def __init__(self) -> None:
        self._lines: dict[str, list[str]] = defaultdict(list)

    def add(self, stage: str, lines: list[str]) -> None:
        """Append output lines to the buffer of a stage."""
        self._lines[stage] += lines

    def take(self, stage: str) -> list[str]:
        """Remove and return all lines of a stage."""
        return self._lines.pop(stage, [])


@final
class Ray(Engine):
    """The engine that runs stages on a Ray cluster.

    Ray waits for free cores and GPUs, and restarts a stage on another machine if its machine is lost.
    """

    def __init__(self, address: str = "", workers: int | None = None, shared_disk: bool = True) -> None:
        """Connect to a cluster.

        Args:
            address: "head:6379" from a machine of the cluster, "ray://head:10001" from elsewhere; "" = the cluster that
                this machine belongs to.
            workers: stages that wait or run at once; None = any number.
            shared_disk: whether all machines work in one folder. If not, each has a clone of it at the same path, and
                results travel through DVC's remote.

        Raises:
            UserError: Ray is not installed, or there is no cluster.
        """
        try:
            import ray
        except ImportError:
            raise UserError("--on ray needs Ray: pip install 'crossfade[ray]'") from None
        self._ray, self._shared_disk = ray, shared_disk
        # Ray's workers import this module, so they must find crossfade wherever this process has.
        found_by = {name: os.environ[name] for name in os.environ.keys() & {"PYTHONPATH"}}
        try:
            if not ray.is_initialized():
                ray.init(
                    address=address or "auto", log_to_driver=False, logging_level=logging.ERROR,
                    runtime_env={"env_vars": found_by},
                )  # fmt: skip
        except (ConnectionError, RuntimeError, ValueError) as error:
            raise UserError(f"--on ray:{address}: no cluster answers ({first_line(error)}): see ray start") from error
        self._places: AbstractContextManager[object] = threading.BoundedSemaphore(workers) if workers else nullcontext()
        self._lock, self._stopped = threading.Lock(), False
        self._running: set[Any] = set()
        self._stages: Sequence[Stage] = ()
        self._printed: Any = None
        self._here = Threads(workers=1)

    def check(self, stages: Sequence[Stage]) -> None:
        """Accept all stages, because a cluster may grow; without a shared disk, push outputs to DVC's remote."""
        self._stages = stages
        self._printed = self._ray.remote(_OutputBuffer).options(num_cpus=0, resources=HEAD).remote()
        if not self._shared_disk:
            done = subprocess.run(push(), capture_output=True, text=True, check=False)
            if done.returncode:
                reason = (done.stderr.strip().splitlines() or ["no reason given"])[-1].removeprefix("ERROR: ")
                raise UserError(
                    f"--no-shared-disk: DVC cannot push to its remote ({reason}): see dvc remote add --default"
                )

    def run(self, stage: Stage) -> Iterator[str]:
        """Run the stage as a Ray task and yield its output; without a shared disk, transfer its files through DVC."""
        if stage.local and not self._shared_disk:
            yield from self._here.run(stage)
            if stage.is_done():
                yield from self._here.call(push([stage.name]), dict(os.environ))
            return
        nodes = [node["Resources"] for node in self._ray.nodes() if node["Alive"]]
        needs = stage.resources.on((node.get("CPU", 0), node.get("GPU", 0)) for node in nodes)
        if notice := waiting_notice(needs, nodes):
            yield notice
        carried = {
            name: value for name, value in environment(needs.cpus).items() if name.startswith(INHERITED_PREFIXES)
        }
        task = self._ray.remote(_run).options(
            name=stage.name, num_gpus=needs.gpu, num_cpus=needs.cpus, memory=int((needs.memory or 0) * 2**30),
            max_retries=MAX_NODE_FAILURES,
        )  # fmt: skip
        with self._places:
            inputs = None if self._shared_disk else pack_inputs(stage, self._stages)
            with self._lock:
                if self._stopped:
                    raise UserError("the flow was interrupted")
                job = task.remote(stage, str(Path.cwd()), self._printed, carried, inputs)
                self._running.add(job)
            try:
                while not self._ray.wait([job], timeout=POLL_SECONDS)[0]:
                    yield from self._ray.get(self._printed.take.remote(stage.name))
                yield from self._ray.get(self._printed.take.remote(stage.name))
                result = self._ray.get(job)
            except self._ray.exceptions.TaskCancelledError:
                raise UserError("it was canceled") from None
            except self._ray.exceptions.RayError as error:
                yield f"Ray could not run it: {first_line(error)}"
                return
            finally:
                self._running.discard(job)
                stage.release()
        if result is not None:
            unpack(result)
            done = subprocess.run(pull([stage.name]), capture_output=True, text=True, check=False)
            yield from done.stderr.splitlines() if done.returncode else ()

    def stop(self) -> None:
        """Cancel the running tasks, and wait up to `STOP_TIMEOUT_SECONDS` for them to end."""
        with self._lock:
            self._stopped = True
        self._here.stop()
        for job in [*self._running]:
            self._ray.cancel(job)
        deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
        while self._running and time.monotonic() < deadline:
            time.sleep(0.1)


def waiting_notice(needs: Resources, nodes: Sequence[Mapping[str, float]]) -> str | None:
    """Return a notice if a request fits none of the nodes, given their resources; Ray then waits for a new one."""
    wanted = {"GPU": needs.gpu, "CPU": needs.cpus, "memory": (needs.memory or 0) * 2**30}
    if any(all(node.get(name, 0) >= amount for name, amount in wanted.items()) for node in nodes):
        return None
    memory = f", memory: {needs.memory:g}" if needs.memory else ""
    return (
        f"waiting for a larger node, because none has {{gpu: {needs.gpu}, cpus: {needs.cpus}{memory}}}: add one (see "
        "ray status --verbose), or set lower values in this stage's `meta` in dvc.yaml and start again"
    )


def _run(stage: Stage, folder: str, printed: Any, variables: dict[str, str], inputs: Parcel | None) -> Parcel | None:
    """Run a stage on the machine that Ray has chosen; ends when the stage does, also if it is canceled.

    Args:
        stage: the stage.
        folder: the project's folder.
        printed: receives what the stage prints, a `_OutputBuffer`.
        variables: environment variables for the stage.
        inputs: the stage's inputs if no disk is shared; its outputs are then returned, unless it failed.
    """
    os.chdir(folder)
    commands = [stage.job()]
    if inputs is not None:
        unpack(inputs)
        commands = [*([pull(inputs.recorded)] if inputs.recorded else []), *commands, push([stage.name])]
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ.get('PATH', '')}"
    for command in commands:
        if _call(command, {**os.environ, **variables, "PATH": path}, stage.name, printed):
            return None
    return None if inputs is None else pack(stage.small, [stage.name])


def _call(command: Sequence[str], variables: dict[str, str], stage: str, printed: Any) -> int:
    """Run a command, and pass on what it prints; returns its exit status."""
    import ray

    with TemporaryDirectory() as temporary:
        log = Log(Path(temporary, "log"))
        with log.path.open("wb") as output:
            process = subprocess.Popen(
                ended_with_this(command), stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT,
                env=variables,
            )  # fmt: skip
        try:
            while process.poll() is None:
                time.sleep(0.2)  # Ray cancels by KeyboardInterrupt, which does not end a wait for a process
                if lines := [*log.lines()]:
                    printed.add.remote(stage, lines)
        except KeyboardInterrupt:
            process.terminate()
            process.wait()
            raise
        finally:
            ray.get(printed.add.remote(stage, [*log.lines()]))  # before the flow hears of the end
        return process.returncode
