"""Loads the large libraries once, and forks a process for each program that a `warm_client` asks for.

``python -P warm_server.py DESCRIPTOR FOLDER``, see `warm_python`. A program that might behave otherwise
than in a new Python is declined, and its client starts one.
"""

import atexit
import ctypes
import gc
import io
import json
import os
import runpy
import shutil
import signal
import socket
import sys
import threading
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from select import select

LIBRARIES = (
    *("timm", "kornia.filters", "accelerate", "av", "cv2", "pyarrow.parquet", "scipy.stats"),
    *("sklearn.linear_model", "sklearn.model_selection", "matplotlib.figure", "matplotlib.backends.backend_agg"),
    *("dvc.cli.parser", "dvc.repo.reproduce", "dvc.repo.index", "dvc.repo.datasets", "dvc.repo.plots", "dvc.scm"),
    *("dulwich.repo", "ruamel.yaml", "networkx", "tabulate"),
    *("mlflow", "mlflow.store.tracking.sqlalchemy_store"),
)
"""Nothing of crossfade or the project: each program reads that code as it is when the program starts."""

READ_LATER = ("DVC_", "CROSSFADE_", "MLFLOW_TRACKING_URI", "OMP_NUM_THREADS", "no_proxy", "NO_PROXY")
"""Beginnings of the environment variables in which programs may differ, because no library has read them yet."""

SET_BY_CROSSFADE = {"OMP_WAIT_POLICY": "passive", "MLFLOW_DISABLE_TELEMETRY": "true", "GIT_PYTHON_REFRESH": "quiet"}
"""What crossfade sets before it loads torch and MLflow, unless the user has."""

OF_THE_SHELL = ("PATH", "PWD", "OLDPWD", "SHLVL", "_", "LINES", "COLUMNS")
"""Variables that differ in every shell."""

LONGEST_REQUEST = 2**20


class Libraries:
    """The libraries, loaded, and what they were loaded with."""

    def __init__(self) -> None:
        """Load them; no thread of theirs is started, which a forked process would wait for in vain."""
        self.given = dict(os.environ)
        os.environ.pop("OMP_NUM_THREADS", None)
        os.environ.update(SET_BY_CROSSFADE | dict(os.environ))
        os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "4")  # else its idle threads spin in every forked process
        import torch
        from threadpoolctl import ThreadpoolController

        self.cores = torch.get_num_threads()
        torch.set_num_threads(1)
        if torch.accelerator.is_available():
            sys.exit("a forked process cannot use the GPU")
        for name in LIBRARIES:
            if find_spec(name.partition(".")[0]):
                import_module(name)
        self.pools = ThreadpoolController()
        gc.freeze()

    def suit(self, variables: dict[str, str]) -> bool:
        """Whether they would have been loaded in the same way in this environment."""
        names = {*variables, *self.given} - {*OF_THE_SHELL}
        read = {name for name in names if not name.startswith(READ_LATER)}
        same = all(variables.get(name) in (self.given.get(name), os.environ.get(name)) for name in read)
        threads = variables.get("OMP_NUM_THREADS", "1")
        return same and threads.isdecimal() and int(threads) > 0

    def enter(self, variables: dict[str, str]) -> None:
        """Give this process an environment that they suit, with its number of threads and random numbers of its own."""
        import numpy as np
        import torch

        os.environ.clear()
        os.environ.update(variables)
        threads = min(int(variables.get("OMP_NUM_THREADS", self.cores)), self.cores)
        self.pools.limit(limits=threads)
        torch.set_num_threads(threads)
        np.random.seed()


def next_client(listening: socket.socket, folder: Path) -> socket.socket:
    """Return in a new process for each client. This process ends with the one that started it, even if it is killed."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # leaves no zombies
    while sys.stdin not in select([listening, sys.stdin], [], [])[0]:
        client, _ = listening.accept()
        if os.fork() == 0:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            listening.close()
            return client
        client.close()
    shutil.rmtree(folder, ignore_errors=True)
    os._exit(0)


def watch(program: int, client: socket.socket) -> None:
    """Give a program the signals of its client, and the client the exit status of the program."""

    def pass_on() -> None:
        with suppress(OSError):  # one of them has ended
            while numbers := client.recv(1):
                os.killpg(program, numbers[0])  # what it has started would have been in the client's group
        with suppress(ProcessLookupError):
            os.killpg(program, signal.SIGKILL)  # as the client was

    os.setpgid(program, program)
    threading.Thread(target=pass_on, daemon=True).start()
    _, status = os.waitpid(program, 0)
    with suppress(OSError):
        client.send(str(os.waitstatus_to_exitcode(status)).encode())


class Program:
    """Runs a module as `python -m` does, and ends it without taking the libraries apart, which takes a second."""

    def __init__(self) -> None:
        """Register for the exit before any library does, and so be called last."""
        self.status: int | None = None
        self.files: list[io.BufferedIOBase] = []
        atexit.register(self._end)

    def run(self, module: str) -> None:
        """Run it, and note how it has ended."""
        try:
            runpy.run_module(module, run_name="__main__", alter_sys=True)
            self.status = 0
        except SystemExit as end:
            self.status = (end.code or 0) if isinstance(end.code, int | None) else None
            raise
        finally:
            self.files = [each for each in gc.get_objects() if type(each) in (io.BufferedWriter, io.BufferedRandom)]

    def _end(self) -> None:
        """Leave it to Python if the program has failed, or has left a file open that it writes to."""
        with suppress(AttributeError, OSError, ValueError):  # streams that are gone or broken: Python deals with them
            if self.status is not None and all(file.closed or file is sys.stdout.buffer for file in self.files):
                for stream in filter(None, (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__)):
                    stream.flush()
                ctypes.CDLL(None).fflush(None)
                os._exit(self.status)


def main() -> None:
    """Serve; in the forked processes, this returns when their program has ended."""
    listening, folder = socket.socket(fileno=int(sys.argv[1])), Path(sys.argv[2])
    gc.set_threshold(50_000)  # the search for cyclic garbage takes a third of the time of imports
    warm, libraries = Program(), Libraries()
    with next_client(listening, folder) as client:
        request, streams, _, _ = socket.recv_fds(client, LONGEST_REQUEST, 3)
        (module, *words), current, variables = json.loads(request)
        if not libraries.suit(variables):
            os._exit(0)
        client.send(b"!")  # the program starts
        if program := os.fork():
            for stream in streams:
                os.close(stream)
            watch(program, client)
            os._exit(0)
    os.setpgid(0, 0)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    sys.stdout = open(1, "w", buffering=1, closefd=False)  # noqa: SIM115 (stays open to the end)
    os.chdir(current)
    libraries.enter(variables)
    sys.path[:0] = [current, *filter(None, variables.get("PYTHONPATH", "").split(os.pathsep))]
    sys.executable, sys.argv = str(folder / "python"), ["-m", *words]
    warm.run(module)


if __name__ == "__main__":
    main()
