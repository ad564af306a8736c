"""Segment many videos, each in a task of its own: ``python -m flows.predict day --model MODEL --masks masks``.

All arguments but the options below are those of `crossfade predict`, and so are the results. A video that fails stops
no other, and is named at the end. The same command goes on behind the finished videos, also if `crossfade predict` has
done them. All machines need the project's folder, the videos and the outputs at the same paths.
"""

import argparse
import hashlib
import json
import os
import re
import signal
import subprocess
import sys
from itertools import pairwise
from pathlib import Path
from typing import Any

from prefect import flow, get_run_logger
from prefect.client.schemas.objects import State
from prefect.states import Completed, Failed

from flows import INTERRUPTED, alone, at_least, check_writable, complete
from tasks.engines import EngineError, choose
from tasks.graph import Resources, Stage
from tasks.stage import cause_of, run_stages
from tasks.threads import Threads

PLANS = Path(".prefect/predict")
STEP = (sys.executable, "-m", "stages.predict")
MEMORY = 4.0
"""The GiB that a task asks a cluster for."""


class StepError(Exception):
    """The plan or the final files could not be made."""


@flow(name="predict", validate_parameters=False)
def predict(
    arguments: tuple[str, ...], on: str = "threads", workers: int | None = None, gpu: bool = False
) -> State[Any]:
    """Run one Prefect task for each input that is not finished.

    Args:
        arguments: the words after `crossfade predict`.
        on: where the tasks run, see `tasks.engines.choose`: "threads", "slurm:partition=gpu" or "ray:ADDRESS".
        workers: tasks that run at once; None = one per GPU or core here, any number on a cluster.
        gpu: whether each task gets a GPU; on this machine, it does anyway unless another device is named.
    """
    folder = PLANS / hashlib.sha256(json.dumps([*arguments]).encode()).hexdigest()[:8]
    try:
        engine = choose(on, workers)
        _step("plan", str(folder), *arguments)
        planned = json.loads((folder / "plan.json").read_text(encoding="utf-8"))
        needs = Resources(gpu=int(gpu or (isinstance(engine, Threads) and _takes_any_gpu(arguments))), memory=MEMORY)
        stages = {entry["path"]: _stage(folder, key, entry["file"], needs) for key, entry in planned["inputs"].items()}
        engine.check([*stages.values()])
        with engine.prepared():
            if (runs := run_stages([*stages.values()], engine)) is None:
                return Failed(name="Interrupted", message=INTERRUPTED)
        _step("finish", str(folder))
    except (EngineError, StepError) as error:
        return Failed(message=str(error))
    failed = {path: run for path, stage in stages.items() if not (run := runs[stage.name]).state.is_completed()}
    causes = [f"{path}: {cause_of(run)}" for path, run in failed.items()]
    finished = f"{planned['count'] - len(failed)} of {planned['count']} inputs are finished"
    return Failed(message="\n".join([*causes, finished])) if failed else Completed(message=finished)


def _takes_any_gpu(arguments: tuple[str, ...]) -> bool:
    """Return whether `crossfade predict` takes the first GPU that it sees, so that each task must see another."""
    words = [part for word in arguments for part in word.split("=", 1)]
    return dict(pairwise(words)).get("--device", os.environ.get("CROSSFADE_DEVICE")) in (None, "", "cuda")


def _stage(folder: Path, key: str, file: str, needs: Resources) -> Stage:
    """Describe the task for one input. Its name is the same in a later flow, which can then take over its Slurm job."""
    name = f"predict@{re.sub(r'[^A-Za-z0-9.-]', '_', file)[-60:]}-{folder.name}{key}"
    command = (*STEP, "segment", str(folder), key)
    return Stage(name, (), (), (), needs, local=False, alone=False, command=command, result=str(folder / f"{key}.done"))


def _step(*words: str) -> None:
    """Run a step on this machine and log what it prints; the flows do not import the library."""
    done = subprocess.run([*STEP, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    lines = done.stdout.splitlines() or [f"the step {words[0]} has ended with the status {done.returncode}"]
    if done.returncode:
        raise StepError(lines[-1].removeprefix("error: "))
    for line in lines:
        get_run_logger().info(line)


def main() -> None:
    """Parse the command line and run the flow against the configured Prefect server, or against a temporary one."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False
    )
    parser.add_argument(
        "--on", default="threads", metavar="WHERE", help="threads (default), slurm:partition=NAME or ray:ADDRESS"
    )
    parser.add_argument("--workers", type=at_least(1), help="videos segmented at once (default: one per GPU or core)")
    parser.add_argument("--gpu", action="store_true", help="ask the cluster for a GPU for each video")
    options, arguments = parser.parse_known_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the server below is stopped in any case
    check_writable()
    with alone():
        print(complete(lambda: predict(tuple(arguments), **vars(options), return_state=True)))


if __name__ == "__main__":
    main()
