"""What runs the stages of a flow, whether here or on a cluster."""

import os
import re
import sys
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from tasks.graph import Stage

LOGS = Path(".prefect/stages")
"""Folder of what stages on other machines print; a file is deleted when its stage is done."""

PERIOD = 2.0
"""Seconds between two looks at a stage that runs on another machine."""

NO_HTTPX = " *"
"""At the end of $no_proxy, lets httpx alone ignore all proxies. Prefect's client, which is built on it, asks a server
on this machine, and would else fail at a SOCKS proxy that it need not ask; stages may need the proxy."""


class EngineError(Exception):
    """A stage that must not be tried again: it was canceled, or it asks for what does not exist."""


class Engine(ABC):
    """Runs stages. The flow calls `run` in one thread for each stage whose needs are done."""

    def prepared(self) -> AbstractContextManager[None]:
        """A context in which stages start sooner; it may be entered long before the first one, and more than once."""
        return nullcontext()

    @abstractmethod
    def check(self, stages: Sequence[Stage]) -> None:
        """Find out before the first stage runs whether one of them asks for more than there is.

        Raises:
            EngineError: it does.
        """

    @abstractmethod
    def run(self, stage: Stage) -> Iterator[str]:
        """Run a stage to its end, yielding the lines that it prints.

        The end says nothing about success: `is_done` does.

        Raises:
            EngineError: see there.
        """

    @abstractmethod
    def stop(self) -> None:
        """Interrupt all running stages, so that trainings save their state, and start no others."""


def environment(cpus: int) -> dict[str, str]:
    """What a stage finds in its environment: this Python and its share of cores, unless the user has set that."""
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ.get('PATH', '')}"
    variables = {**dict.fromkeys(("OMP_NUM_THREADS", "CROSSFADE_WORKERS"), str(cpus)), **os.environ, "PATH": path}
    for name in variables.keys() & {"no_proxy", "NO_PROXY"}:
        variables[name] = variables[name].removesuffix(f",{NO_HTTPX}")
    return variables


class Log:
    """Reads a file that another machine writes."""

    def __init__(self, path: Path) -> None:
        """Begin at the start of the file, which need not exist yet."""
        self.path, self._position, self._rest = path, 0, ""

    def lines(self) -> Iterator[str]:
        """The whole lines that were added since the last call."""
        if self.path.is_file():
            with self.path.open("rb") as file:
                file.seek(self._position)
                added = file.read()
            self._position += len(added)
            *lines, self._rest = re.split(r"\r?\n", self._rest + added.decode(errors="replace"))
            yield from lines
