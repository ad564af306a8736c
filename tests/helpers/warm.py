"""Stages of DVC that fork from a server, as those of `crossfade run` do, which saves seconds of imports in each."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from crossfade.pipeline.engines.warm import warm_python


@contextmanager
def warm_path(variables: Mapping[str, str]) -> Iterator[str]:
    """Yield the $PATH with which they do; a stage with other environment variables than these starts cold."""
    with warm_python(variables) as folder:
        yield f"{folder}{os.pathsep}{variables['PATH']}" if folder else variables["PATH"]
