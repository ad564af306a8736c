"""Measure the CPU time that a stage spends on starting, with and without the fork server.

Run ``python -m benchmarks.speed fork_server``. Each kind of process in a run imports its modules once in a new Python
and once in a process forked from the server. The total weights them by their number in the experiment `street`.
"""

import argparse
import os
import subprocess
import sys
import time
from importlib import import_module
from pathlib import Path

import psutil

from crossfade.cli.command import collect_garbage_rarely
from crossfade.pipeline.engines.warm import warm_python

DVC = ("dvc.repo.index", "dvc.scm", "dulwich.repo", "networkx")
STAGE = ("crossfade.pipeline.unrecorded_results", *DVC)
PROCESSES = {
    "DVC, once per stage": (15, ("crossfade.pipeline.engines.repro", "dvc.cli.parser", "dvc.repo.reproduce", *DVC)),
    "stage without a network": (6, ("stages.index", "crossfade.pipeline.index", *STAGE)),
    "training or evaluation": (9, ("stages.adapt", "crossfade.pipeline.train", "timm", "accelerate", *STAGE)),
    "upload to MLflow": (9, ("mlflow", "mlflow.store.tracking.sqlalchemy_store")),
}
"""For each kind of process, how many the experiment `street` starts and the modules that it imports."""


def start_time(python: Path, modules: tuple[str, ...]) -> float:
    """Return the CPU seconds in which a process of this `python` imports the modules."""
    command = [python, "-m", "benchmarks.speed.fork_server", "--import", *modules]
    return float(subprocess.run(command, capture_output=True, text=True, check=True).stdout)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--import", dest="modules", nargs="+", help=argparse.SUPPRESS)
    if modules := parser.parse_args().modules:
        collect_garbage_rarely()
        for module in modules:
            import_module(module)
        print(time.process_time())
        return
    with warm_python(os.environ, ("benchmarks",)) as folder:
        if folder is None:
            sys.exit("the fork server needs Linux and a temporary folder with a short path")
        print(f"{'CPU seconds':<26}{'count':>6}{'new':>8}{'forked':>8}")
        saved = 0.0
        for name, (count, modules) in PROCESSES.items():
            new, forked = (start_time(python, modules) for python in (Path(sys.executable), folder / "python"))
            print(f"{name:<26}{count:>6}{new:>8.1f}{forked:>8.1f}")
            saved += count * (new - forked)
        server = sum(sum(child.cpu_times()[:2]) for child in psutil.Process().children())
    print(f"the server takes {server:.0f} CPU seconds to start, and saves {saved - server:.0f} beyond that in a run")


if __name__ == "__main__":
    main()
