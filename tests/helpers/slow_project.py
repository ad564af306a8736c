"""A DVC project whose stages take a chosen number of seconds, and continue where they were interrupted."""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(sys.executable).parent

STAGE = """
import ctypes, os, signal, sys, time
from pathlib import Path

ctypes.CDLL(None).prctl(1, signal.SIGTERM)  # end with DVC, as the stages of crossfade do
name, seconds = sys.argv[1], int(sys.argv[2])
record, state = Path("records", name), Path("states", name)
for path in (record, state):
    path.parent.mkdir(exist_ok=True)

def note(event):
    with record.open("a") as file:
        print(event, os.environ.get("SLURMD_NODENAME", "here"), os.environ.get("CUDA_VISIBLE_DEVICES"), file=file)

def stop(number, _):
    for each in (signal.SIGINT, signal.SIGTERM):  # a scheduler and DVC's end may both ask
        signal.signal(each, signal.SIG_IGN)
    note("stopped")
    sys.exit(128 + number)

for number in (signal.SIGINT, signal.SIGTERM):
    signal.signal(number, stop)
note("started")
for second in range(int(state.read_text()) if state.exists() else 0, seconds):
    time.sleep(1)
    state.write_text(str(second + 1))
note("done")
Path(name).write_text(str(seconds))
"""
"""Notes in records/NAME when it starts, is stopped and is done: the event, the node, and the GPUs that it has."""


def create(folder: Path, stages: str, script: str = STAGE) -> Path:
    """A repository with these stages of dvc.yaml, which run `script`, and with the settings of crossfade's own."""
    (folder / "stage.py").write_text(script)
    (folder / "dvc.yaml").write_text(f"stages:\n{stages}")
    subprocess.run(["git", "init", "-q"], cwd=folder, check=True)
    (folder / ".dvc").mkdir()
    for name in ("config", ".gitignore"):
        shutil.copy(ROOT / ".dvc" / name, folder / ".dvc")
    return folder


def records(project: Path, stage: str) -> list[str]:
    """What a stage has noted so far."""
    file = project / "records" / stage
    return file.read_text().splitlines() if file.exists() else []


def wait_for(condition, seconds: float = 120.0) -> None:
    """Wait until a condition holds; fail after a time."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, "it did not happen"
        time.sleep(0.2)


def settings(**variables: str) -> dict[str, str]:
    """The environment of a flow."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("PREFECT")}
    path = f"{BIN}{os.pathsep}{os.environ['PATH']}"
    kept["CROSSFADE_DEVICE"] = "cpu"  # the GPUs of the test clusters do not exist
    return {**kept, "PYTHONPATH": f"{ROOT}{os.pathsep}{kept.get('PYTHONPATH', '')}", "PATH": path, **variables}


class Flow(subprocess.Popen[bytes]):
    """A flow that runs in the background; what it prints is in `log`."""

    def __init__(self, project: Path, options: Sequence[str], variables: Mapping[str, str]) -> None:
        self.log = project / "flow.log"
        with self.log.open("w") as output:
            super().__init__(
                [sys.executable, "-m", "flows.benchmark", *options], cwd=project, env=settings(**variables),
                stdout=output, stderr=subprocess.STDOUT, start_new_session=True,
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )  # fmt: skip

    def server(self) -> psutil.Process:
        """Prefect's server, which the flow has started."""
        for process in psutil.Process(self.pid).children(recursive=True):
            with suppress(psutil.Error):  # it has just ended
                if {"server", "start"} <= {*process.cmdline()}:
                    return process
        raise AssertionError("there is no server")


@contextmanager
def flow(project: Path, *options: str, **variables: str) -> Iterator[Flow]:
    """A flow that is interrupted at the end of the `with` block, if it runs until then."""
    with Flow(project, options, variables) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                process.send_signal(signal.SIGINT)


def finish(process: Flow, seconds: float = 280.0) -> str:
    """Wait for the end of a flow; returns what it printed."""
    process.wait(seconds)
    return process.log.read_text()
