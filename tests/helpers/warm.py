"""One process loads torch and the other large libraries; pytest's workers and the programs of tests are forked from it.

As a module, this is what a worker begins with: ``python -m tests.helpers.warm PYTHON … -c PROGRAM``.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tasks.warm import PACKAGES, warm_python

HARMLESS = ("PYTEST_", "PYTHONPATH", "MLFLOW_", "_MLFLOW_", "PREFECT_", "DO_NOT_TRACK")
"""Beginnings of variables that pytest and the imports of tests set."""


@contextmanager
def warm_folder() -> Iterator[Path | None]:
    """Yield a folder for $PATH with a warm `python` and a warm `dvc`; None where there can be none."""
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    with warm_python(variables, (*PACKAGES, "flows", "dvc", "tests"), HARMLESS) as folder:
        if folder is not None:
            (folder / "dvc").write_text('#!/bin/sh\nexec "${0%/*}/python" -m dvc "$@"\n')
            (folder / "dvc").chmod(0o700)
        yield folder


if __name__ == "__main__":
    sys.executable = sys.argv[1]  # a test that wants a warm one asks for it
    exec(sys.argv[-1])
