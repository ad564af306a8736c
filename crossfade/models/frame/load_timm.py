"""Import timm on first use, because it takes seconds and many commands build no network."""

from typing import Any


def load_timm() -> Any:
    """Import the package timm and return it."""
    import timm

    return timm
