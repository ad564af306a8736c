"""The CPU cores that this process may use."""

MAX_LOADERS = 8
"""The most threads that decode one domain for a training."""


def available_cores() -> int:
    """Return the number of cores in this process's allocation, within any CPU quota of its container."""
    import joblib  # here, because it imports numpy, which most commands do not need to start

    return int(joblib.cpu_count())
