"""The interface of engines, which execute a flow's stages on this machine or on a cluster."""

import os
import re
import shutil
import sys
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from crossfade.pipeline.engines.graph import Stage

LOGS = Path(".prefect/stages")
"""The folder for the logs of stages on other machines; a log is deleted when its stage has succeeded."""

POLL_SECONDS = 2.0
"""Seconds between two status checks of a stage that runs on another machine."""

NO_HTTPX = " *"
"""An entry of $no_proxy that makes httpx, and no other library, ignore all proxies. Prefect's client uses httpx to
reach a server on this machine and would otherwise fail on a SOCKS proxy, which stages may still need."""


class Engine(ABC):
    """Executes stages. The flow calls `run` in a separate thread for each stage whose dependencies are done."""

    def prepared(self) -> AbstractContextManager[None]:
        """Return a context manager in which stages start faster; it may be entered early, and more than once."""
        return nullcontext()

    @abstractmethod
    def check(self, stages: Sequence[Stage]) -> None:
        """Check, before any stage runs, that the resources which the stages request exist.

        Raises:
            UserError: a stage requests more than there is.
        """

    @abstractmethod
    def run(self, stage: Stage) -> Iterator[str]:
        """Run a stage to its end, yielding the lines that it prints.

        Returning does not mean that the stage succeeded; `Stage.is_done` tells that.

        Raises:
            UserError: the stage was canceled, or its resources do not exist, so that it must not be retried.
        """

    @abstractmethod
    def stop(self) -> None:
        """Interrupt all running stages, so that trainings write a checkpoint, and start no others."""


def environment(cpus: int) -> dict[str, str]:
    """Return a stage's environment, with this Python on PATH and `cpus` threads unless the user has set a number."""
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ.get('PATH', '')}"
    variables = {**dict.fromkeys(("OMP_NUM_THREADS", "CROSSFADE_WORKERS"), str(cpus)), **os.environ, "PATH": path}
    for name in variables.keys() & {"no_proxy", "NO_PROXY"}:
        variables[name] = variables[name].replace(f",{NO_HTTPX}", "")
    return variables


def ended_with_this(command: Sequence[str]) -> list[str]:
    """Wrap a command so that it gets SIGTERM when the starting thread dies, even by SIGKILL (Linux only)."""
    setpriv = shutil.which("setpriv") if sys.platform == "linux" else None
    return [*([setpriv, "--pdeathsig", "TERM"] if setpriv else []), *command]


class Log:
    """Incrementally reads a log file while another machine appends to it."""

    def __init__(self, path: Path) -> None:
        """Begin at the start of the file, which need not exist yet."""
        self.path, self._position, self._rest = path, 0, ""

    def lines(self) -> Iterator[str]:
        """Yield the complete lines that were added since the last call."""
        if self.path.is_file():
            with self.path.open("rb") as file:
                file.seek(self._position)
                added = file.read()
            self._position += len(added)
            *lines, self._rest = re.split(r"\r?\n", self._rest + added.decode(errors="replace"))
            yield from lines
