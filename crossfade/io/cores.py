"""The number of CPU cores that this process may use."""

import os


def available_cores() -> int:
    """Return the number of cores in this process's allocation, or of the machine where there are none (macOS)."""
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
