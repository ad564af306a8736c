"""Run each stage as a Slurm job that is named after it. The project must be on a disk that all nodes share.

submitit is not used because it follows jobs with sacct, which needs Slurm's accounting database, and does not find a
killed flow's jobs by name; that and the retries at submission limits are most of this module.
"""

import math
import os
import re
import shlex
import subprocess
import threading
import time
from collections.abc import Generator, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import final

from crossfade.core.errors import UserError
from crossfade.pipeline.engines.base import LOGS, POLL_SECONDS, Engine, Log
from crossfade.pipeline.engines.graph import Stage

CHECKPOINT_NOTICE_SECONDS = 120
"""Seconds before its time limit at which a resumable stage is told to write a checkpoint."""

MAX_WAIT_SECONDS = 60.0
"""Seconds that canceled jobs may take to end, and a shared disk to show what another machine has written."""

ACTIVE = {
    *("PENDING", "CONFIGURING", "RUNNING", "SUSPENDED", "STOPPED", "SIGNALING", "REQUEUED", "REQUEUE_HOLD"),
    *("RESIZING", "STAGE_OUT", "COMPLETING", "UNKNOWN"),
}
"""States of a job that has not ended, or may be started again."""

UNSCHEDULABLE = re.compile(r"PartitionTimeLimit|BadConstraints|Invalid(Account|QOS)|(QOS|Assoc)Max\w*PerJob\w*")
"""Slurm's pending reasons for a job that can never start."""

UNAVAILABLE = re.compile(r"PartitionNodeLimit|ReqNodeNotAvail|DOWN", re.IGNORECASE)
"""Reasons for which a job waits until nodes return."""

UNREACHABLE = re.compile(r"contact|timed out|temporarily|zero bytes", re.IGNORECASE)
"""Slurm's error messages while its controller is unreachable."""

RETRYABLE = re.compile(rf"{UNREACHABLE.pattern}|Max\w*Submit|inactive or drain", re.IGNORECASE)
"""Errors of sbatch that are worth a retry: those of `UNREACHABLE`, limits on submitted jobs, and maintenance."""

GPUS = re.compile(r"\bgpu(?::[^:,(]+)?:(\d+)")
"""Matches the counts in what sinfo says about a node's devices, such as gpu:4 or gpu:a100:4(S:0-1)."""


@dataclass(frozen=True)
class _Job:
    state: str
    reason: str = ""
    folder: str = ""
    name: str = ""


@final
class Slurm(Engine):
    """Submits stages with sbatch and follows them with squeue; needs no accounting database.

    Jobs outlive this process if it is killed: the next one finds them by their names and the project's folder.
    """

    def __init__(self, options: str = "", workers: int | None = None) -> None:
        """Prepare to submit.

        Args:
            options: sbatch options for all jobs, such as "partition=gpu,time=4:00:00". They take precedence over the
                resources that stages request.
            workers: jobs that wait or run at once; None = any number.

        Raises:
            UserError: an option has no value, or there is no Slurm here.
        """
        given = re.split(r",(?=[\w-]+=)", options) if options else []
        if without := [option for option in given if "=" not in option]:
            raise UserError(f"--on slurm:{options}: '{without[0]}' has no value: write it as partition={without[0]}")
        self._options = [f"--{option}" for option in given]
        self._places: AbstractContextManager[object] = threading.BoundedSemaphore(workers) if workers else nullcontext()
        self._stopped = threading.Event()
        self._own: set[str] = set()
        self._looking, self._submitting = threading.Lock(), threading.Lock()
        self._jobs: dict[str, _Job] = {}
        self._looked = -math.inf
        _call("sbatch", "--version")

    def check(self, stages: Sequence[Stage]) -> None:
        """Have Slurm validate each distinct resource request, and raise a UserError if it refuses one."""
        for needs in dict.fromkeys(stage.resources for stage in stages):
            first = next(stage for stage in stages if stage.resources == needs)
            request = ("sbatch", "--parsable", "--output=/dev/null", *self._requests(first))
            if _call(*request, "--test-only", script="#!/bin/sh\n").returncode:  # also if all suitable nodes are down
                done = _call(*request, script="#!/bin/sh\n")
                if done.returncode == 0:
                    _call("scancel", _job_id(done))
                elif not RETRYABLE.search(done.stderr):
                    raise _refusal(first, done.stderr)

    def run(self, stage: Stage) -> Iterator[str]:
        """Submit the stage or reattach to its job, and yield its log; resubmit a resumable stage after a timeout."""
        with self._places:
            while True:
                number = self._find(stage.name) or (yield from self._submit(stage))
                log = Log(LOGS / f"{number}.log")
                state = yield from self._follow(stage, number, log)
                stage.release()
                if state.startswith("CANCEL"):
                    raise UserError(f"job {number} was canceled")
                if state != "TIMEOUT" and not (state == "PREEMPTED" and stage.resources.resumes):
                    break
                if not stage.resources.resumes:
                    raise UserError(f"job {number} reached its time limit: give {stage.name} more `hours` in dvc.yaml")
            deadline = time.monotonic() + MAX_WAIT_SECONDS
            while not (done := stage.is_done()) and state == "COMPLETED" and time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
            if done:
                log.path.unlink(missing_ok=True)
            elif state not in ("COMPLETED", "FAILED"):
                yield f"job {number} ended as {state or 'unknown'}"

    def stop(self) -> None:
        """Cancel the running jobs, and wait up to `MAX_WAIT_SECONDS` for them to end."""
        self._stopped.set()
        if self._own:
            _call("scancel", *self._own)
        deadline = time.monotonic() + MAX_WAIT_SECONDS
        while self._own and time.monotonic() < deadline:
            time.sleep(0.1)

    def _follow(self, stage: Stage, number: str, log: Log) -> Generator[str, None, str]:
        """Yield what a job prints until it has ended; returns its last state, "" if Slurm has forgotten it."""
        self._own.add(number)
        try:
            if self._stopped.is_set():  # while it was submitted
                _call("scancel", number)
            since, said = time.monotonic(), ""
            while (job := self._query_jobs(since).get(number, _Job(""))).state in ACTIVE:
                yield from log.lines()
                if job.state == "PENDING" and UNSCHEDULABLE.fullmatch(job.reason):
                    _call("scancel", number)
                    raise _refusal(stage, f"the job would wait forever ({job.reason})")
                if job.reason != said and (hint := _hint(number, job)):
                    said = job.reason
                    yield hint
                time.sleep(POLL_SECONDS)
            yield from log.lines()
            return job.state
        finally:
            self._own.discard(number)

    def _find(self, name: str) -> str | None:
        """Return the id of an active job that an earlier flow submitted for this stage, if there is one."""
        while True:
            mine = {
                n: job for n, job in self._query_jobs().items() if (job.name, job.folder) == (name, str(Path.cwd()))
            }
            if "COMPLETING" not in {job.state for job in mine.values()}:
                return next((number for number, job in mine.items() if job.state in ACTIVE), None)
            time.sleep(POLL_SECONDS)  # it ends, or is about to be started again

    def _submit(self, stage: Stage) -> Generator[str, None, str]:
        """Submit a job and return its id; yields a notice if Slurm keeps rejecting it temporarily."""
        LOGS.mkdir(parents=True, exist_ok=True)
        command = shlex.join(stage.job())
        for attempt in count():
            with self._submitting:  # so that Slurm is asked no more often if many stages wait
                if self._stopped.is_set():
                    break
                done = _call(
                    "sbatch", "--parsable", "--requeue", "--open-mode=append", f"--job-name={stage.name}",
                    f"--output={LOGS.resolve()}/%j.log", *self._requests(stage),
                    script=f"#!/bin/sh\ntrap '' USR1\nexec {command}\n",
                )  # fmt: skip
                if done.returncode == 0:
                    return _job_id(done)
                if not RETRYABLE.search(done.stderr):
                    raise _refusal(stage, done.stderr)
                self._stopped.wait(POLL_SECONDS)
            if attempt == 1:
                reason = _first_error_line(done.stderr)
                yield f"Slurm does not accept {stage.name} yet ({reason}): it is submitted again later"
            if number := self._find(stage.name):  # only the answer was lost
                return number
        raise UserError("the flow was interrupted")

    def _requests(self, stage: Stage) -> list[str]:
        """Translate a stage's resources into options of sbatch."""
        needs = stage.resources.on(self._nodes())
        return [
            f"--cpus-per-task={needs.cpus}",
            *([f"--gres=gpu:{needs.gpu}"] if needs.gpu else []),
            *([f"--mem={math.ceil(needs.memory * 1024)}M"] if needs.memory else []),
            *([f"--time={math.ceil(needs.hours * 60)}"] if needs.hours else []),
            *([f"--signal=B:USR1@{CHECKPOINT_NOTICE_SECONDS}"] if needs.resumes else []),
            *self._options,
        ]

    def _nodes(self) -> Iterator[tuple[int, int]]:
        """Yield the cores and GPUs of each kind of node in the partition; none if the options fix the request."""
        if any(option.startswith(("--cpus-per-", "--gres=none", "--mem=")) for option in self._options):
            return
        partition = [option for option in self._options if option.startswith("--partition=")]
        listed = _call("sinfo", "--exact", "--noheader", "--format=%c %G", *partition).stdout
        for cores, devices in re.findall(r"^(\d+) (.*)", listed, re.MULTILINE):
            yield int(cores), sum(map(int, GPUS.findall(devices)))

    def _query_jobs(self, since: float = 0.0) -> dict[str, _Job]:
        """Return this user's jobs by id, from a query made after `since` and at most `POLL_SECONDS` ago.

        All threads share one call of squeue. They wait while Slurm is unreachable, so that a restart of its controller
        is not mistaken for the end of a job.
        """
        with self._looking:
            if self._looked < max(since, time.monotonic() - POLL_SECONDS):
                command = ("squeue", "--me", "--all", "--states=all", "--noheader", "--format=%i\t%T\t%r\t%Z\t%j")
                self._looked = time.monotonic()
                while (done := _call(*command)).returncode and not self._stopped.wait(POLL_SECONDS):
                    if not UNREACHABLE.search(done.stderr):
                        raise UserError(f"squeue fails: {_first_error_line(done.stderr)}")
                rows = (line.split("\t") for line in done.stdout.splitlines())
                self._jobs = {number: _Job(*fields) for number, *fields in rows}
            return self._jobs


def _call(*command: str, script: str | None = None) -> subprocess.CompletedProcess[str]:
    """Run a Slurm command in this process's environment, without CUDA_VISIBLE_DEVICES.

    Raises:
        UserError: there is no such command.
    """
    variables = {name: value for name, value in os.environ.items() if name != "CUDA_VISIBLE_DEVICES"}
    try:
        return subprocess.run(command, input=script, env=variables, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise UserError(
            f"there is no command `{command[0]}`: start the flow on a machine that submits to Slurm"
        ) from None


def _job_id(submitted: subprocess.CompletedProcess[str]) -> str:
    """Parse the job id from the output of `sbatch --parsable`, which may also have the cluster's name."""
    return submitted.stdout.strip().partition(";")[0]


def _hint(number: str, job: _Job) -> str | None:
    """Return a notice for a job that is held, waits for unavailable nodes or fits on none; otherwise None."""
    if "held" in job.reason.lower():
        return f"job {number} is held ({job.reason}); it can start after: scontrol release {number}"
    if UNAVAILABLE.search(job.reason):
        return f"job {number} waits for nodes that are down, drained or reserved ({job.reason}): see sinfo"
    if job.reason == "PartitionConfig":
        return (
            f"job {number} asks for more than its partition offers ({job.reason}): compare scontrol show job {number} "
            "with sinfo --Node --long, and give a lower cpus-per-task or mem in --on"
        )
    return None


def _refusal(stage: Stage, reason: str) -> UserError:
    cause = f"{_first_error_line(reason)}: correct its `meta` in dvc.yaml, or the options of --on"
    return UserError(f"Slurm refuses {stage.name}: {cause}")


def _first_error_line(printed: str) -> str:
    """Return the first line of a Slurm command's error message, without the command's name."""
    return re.sub(r"^\w+: (error: )?", "", (printed.splitlines() or ["no reason given"])[0])
