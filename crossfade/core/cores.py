"""The CPU cores that this process may use, and how torch's threads wait on them."""

import os
import sys
from pathlib import Path
from statistics import mean

import psutil

SPIN_COUNT = 10_000
"""How often an idle thread polls for work before it sleeps; a thirtieth of GNU OpenMP's own default."""
MAX_IDLE_PERCENT = 20
"""The mean load up to which cores count as idle."""
LOAD_SAMPLES = 10
"""How often the load is measured at most, so that a short burst of another program does not count."""
CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")
"""A container's limit of CPU time, which leaves all cores visible; it begins with "max" if there is none."""
MAX_LOADERS = 8
"""The most processes or threads that read one domain for a training. Each process takes a third of a GiB."""


def available_cores() -> int:
    """Return the number of cores in this process's allocation, within any CPU quota of its container."""
    import joblib  # here, because it imports numpy, which most commands do not need to start

    return int(joblib.cpu_count())


def _cores_of_quota() -> int | None:
    quota, _, period = (CPU_QUOTA.read_text(encoding="ascii") if CPU_QUOTA.is_file() else "max").partition(" ")
    return None if quota == "max" else max(1, int(quota) // int(period))


def spin_on_idle_cores() -> None:
    """Let torch's threads spin briefly between two operations, if nothing else uses this process's cores.

    Waking a sleeping thread takes as long as many operations of a small network, above all in a virtual machine. On
    busy cores, however, a spinning thread keeps the others from their work. The setting changes no result. It is read
    when torch is imported, and a `GOMP_SPINCOUNT` or `OMP_WAIT_POLICY=active` of the user takes precedence.
    """
    if sys.platform != "linux" or "torch" in sys.modules or os.environ.get("OMP_WAIT_POLICY", "").lower() == "active":
        return
    if _cores_of_quota() is not None:  # spinning would use it up
        return
    allocated = os.sched_getaffinity(0)
    for _ in range(LOAD_SAMPLES):
        loads = [load for core, load in enumerate(psutil.cpu_percent(0.2, percpu=True)) if core in allocated]
        if loads and mean(loads) <= MAX_IDLE_PERCENT:
            os.environ.setdefault("GOMP_SPINCOUNT", str(SPIN_COUNT))
            return
