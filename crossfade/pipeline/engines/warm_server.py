"""Import the large libraries once, and fork a process for each module that a `warm_client` asks to run.

`warm_python` starts it as ``python -P warm_server.py DESCRIPTOR FOLDER``. The server declines a program whose
environment would have changed how the libraries load, and the client then starts a new Python.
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
"""The modules to preload. crossfade and the project are not among them, so every stage sees their current code."""

READ_LATER = ("DVC_", "CROSSFADE_", "MLFLOW_TRACKING_URI", "OMP_NUM_THREADS", "no_proxy", "NO_PROXY")
"""Prefixes of environment variables that may differ between programs, because no library reads them on import."""

SET_BY_CROSSFADE = {"OMP_WAIT_POLICY": "passive", "MLFLOW_DISABLE_TELEMETRY": "true", "GIT_PYTHON_REFRESH": "quiet"}
"""The defaults that crossfade sets before it imports torch and MLflow."""

SHELL_VARIABLES = ("PATH", "PWD", "OLDPWD", "SHLVL", "_", "LINES", "COLUMNS")
"""Variables that differ in every shell."""

MAX_REQUEST_BYTES = 2**20


class Libraries:
    """The preloaded libraries, and the environment in which they were imported."""

    def __init__(self) -> None:
        """Import the libraries without starting their thread pools, which would not survive a fork."""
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
        """Return whether the preloaded libraries can serve a program with these environment variables.

        They can if the variables would not have changed how the libraries load.
        """
        names = {*variables, *self.given} - {*SHELL_VARIABLES}
        read = {name for name in names if not name.startswith(READ_LATER)}
        same = all(variables.get(name) in (self.given.get(name), os.environ.get(name)) for name in read)
        threads = variables.get("OMP_NUM_THREADS", "1")
        return same and threads.isdecimal() and int(threads) > 0

    def enter(self, variables: dict[str, str]) -> None:
        """Apply a program's environment and thread count to this forked process, and reseed NumPy."""
        import numpy as np
        import torch

        os.environ.clear()
        os.environ.update(variables)
        threads = min(int(variables.get("OMP_NUM_THREADS", self.cores)), self.cores)
        self.pools.limit(limits=threads)
        torch.set_num_threads(threads)
        np.random.seed()


def next_client(listening: socket.socket, folder: Path) -> socket.socket:
    """Accept clients and fork, returning only in the child. The server exits when its parent closes stdin."""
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
    """Forward the client's signals to the program, and send the program's exit status to the client."""

    def pass_on() -> None:
        with suppress(OSError):  # one of them has ended
            while numbers := client.recv(1):
                os.killpg(program, numbers[0])  # its children get the signal, too
        with suppress(ProcessLookupError):
            os.killpg(program, signal.SIGKILL)  # the client was killed

    os.setpgid(program, program)
    threading.Thread(target=pass_on, daemon=True).start()
    _, status = os.waitpid(program, 0)
    with suppress(OSError):
        client.send(str(os.waitstatus_to_exitcode(status)).encode())


class Program:
    """Runs a module as `python -m` does, then exits without the interpreter's teardown, which takes half a second."""

    def __init__(self) -> None:
        """Register the exit handler before any library registers one, so that it runs last."""
        self.status: int | None = None
        self.files: list[io.BufferedIOBase] = []
        atexit.register(self._end)

    def run(self, module: str) -> None:
        """Run the module, and remember its exit status and the files that it has opened for writing."""
        try:
            runpy.run_module(module, run_name="__main__", alter_sys=True)
            self.status = 0
        except SystemExit as end:
            self.status = (end.code or 0) if isinstance(end.code, int | None) else None
            raise
        finally:
            self.files = [each for each in gc.get_objects() if type(each) in (io.BufferedWriter, io.BufferedRandom)]

    def _end(self) -> None:
        """Flush the streams and exit immediately, unless the program failed or left a file open for writing."""
        with suppress(AttributeError, OSError, ValueError):  # streams that are gone or broken: Python deals with them
            if self.status is not None and all(file.closed or file is sys.stdout.buffer for file in self.files):
                for stream in filter(None, (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__)):
                    stream.flush()
                ctypes.CDLL(None).fflush(None)
                os._exit(self.status)


def main() -> None:
    """Serve clients; in a forked process, return when its program has ended."""
    listening, folder = socket.socket(fileno=int(sys.argv[1])), Path(sys.argv[2])
    gc.set_threshold(50_000)  # garbage collection would take a third of the time of the imports
    warm, libraries = Program(), Libraries()
    with next_client(listening, folder) as client:
        request, streams, _, _ = socket.recv_fds(client, MAX_REQUEST_BYTES, 3)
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
