"""The work of the flow `predict` as stages for an engine. `predict_steps` does it, in processes that load torch."""

import hashlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Sequence
from itertools import pairwise

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.pipeline.engines.flow_run import HOME
from crossfade.pipeline.engines.graph import Resources, Stage

STEP = (sys.executable, "-m", "crossfade.cli.predict_steps")
MEMORY = 4.0
"""The GiB that a task asks a cluster for."""


class Plan:
    """What is left to do of one `crossfade predict` command.

    Attributes:
        stages: the path of each unfinished input → the stage that segments it.
        count: the number of all inputs.
    """

    def __init__(self, arguments: Sequence[str], gpu: bool, log: Callable[[str], object]) -> None:
        """Check the arguments, and find the unfinished inputs.

        Args:
            arguments: the words after `crossfade predict`.
            gpu: whether each stage asks for a GPU.
            log: receives the lines that planning and `finish` print.

        Raises:
            UserError: the command would refuse these arguments.
        """
        self._folder = HOME / "predict" / hashlib.sha256(json.dumps([*arguments]).encode()).hexdigest()[:8]
        self._needs, self._log = Resources(gpu=int(gpu), memory=MEMORY), log
        self._step("plan", *arguments)
        planned = read_json(self._folder / "plan.json")
        self.stages = {entry["path"]: self._stage(key, entry["file"]) for key, entry in planned["inputs"].items()}
        self.count: int = planned["count"]

    def finish(self) -> None:
        """Write the files about all finished inputs; raises a UserError if that fails."""
        self._step("finish")

    def _stage(self, key: str, file: str) -> Stage:
        """Describe the task for one input. Its name is the same in a later flow, which can take over its Slurm job."""
        name = f"predict@{re.sub(r'[^A-Za-z0-9.-]', '_', file)[-60:]}-{self._folder.name}{key}"
        command, result = (*STEP, "segment", str(self._folder), key), str(self._folder / f"{key}.done")
        return Stage(name, (), (), (), self._needs, local=False, alone=False, command=command, result=result)

    def _step(self, step: str, *words: str) -> None:
        """Run a step on this machine, and log what it prints."""
        command = [*STEP, step, str(self._folder), *words]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        lines = done.stdout.splitlines()
        if done.returncode:
            last = lines[-1] if lines else f"the step {step} has ended with the status {done.returncode}"
            raise UserError(last.removeprefix("error: "))
        for line in lines:
            self._log(line)


def takes_any_gpu(arguments: Sequence[str]) -> bool:
    """Return whether `crossfade predict` takes the first GPU that it sees, so that each task must see another."""
    words = [part for word in arguments for part in word.split("=", 1)]
    return dict(pairwise(words)).get("--device", os.environ.get("CROSSFADE_DEVICE")) in (None, "", "cuda")
