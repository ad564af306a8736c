"""Run one stage on a node of Slurm or Ray: ``python -m crossfade.pipeline.engines.job STAGE [COMMAND …]``.

It exits only after all processes of the stage have. A scheduler kills whatever remains when its job ends, which could
be a training that is writing a checkpoint.
"""

import os
import signal
import subprocess
import sys
from contextlib import suppress

from crossfade.pipeline.engines.base import ended_with_this, environment
from crossfade.pipeline.engines.graph import REPRO, release


def main() -> None:
    """Run the stage. The first stop signal interrupts it; if the signal announced a time limit, the job is requeued."""
    name, *command = sys.argv[1:]
    # The stage inherits how interrupts are received; Ray blocks them, and background processes of a shell ignore them.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})
    if not command:
        release(name)  # this job may have been started before, on a node that was lost
    variables = environment(int(os.environ.get("SLURM_CPUS_PER_TASK", "1")))
    stage = subprocess.Popen(
        ended_with_this(command or [*REPRO, name]), env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, start_new_session=True, text=True, errors="replace",
    )  # fmt: skip
    requests: list[int] = []

    def interrupt(request: int, _: object) -> None:
        requests.append(request)
        if len(requests) == 1:
            with suppress(ProcessLookupError):
                os.killpg(stage.pid, signal.SIGINT)

    for request in (signal.SIGUSR1, signal.SIGTERM, signal.SIGINT):
        signal.signal(request, interrupt)
    assert stage.stdout is not None
    for line in stage.stdout:
        print(line, end="", flush=True)
    status = stage.wait()
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)  # it may still come while this process ends
    if status and requests[:1] == [signal.SIGUSR1]:
        print("the time limit is near: the job is requeued, and resumes from its checkpoint", flush=True)
        subprocess.run(["scontrol", "requeue", os.environ["SLURM_JOB_ID"]], check=True)
        signal.pause()  # until Slurm ends this job
    sys.exit(status if status >= 0 else 128 - status)


if __name__ == "__main__":
    main()
