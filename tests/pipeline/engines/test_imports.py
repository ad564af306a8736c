"""A flow starts without torch, and a project holds little of our code."""

import pkgutil
import subprocess
import sys

import pytest
from helpers.imports import ROOT, module_of, python_files

from crossfade.pipeline import engines


@pytest.mark.slow
def test_flows_tasks_and_engines_are_imported_without_torch():
    modules = [module_of(path) for path in python_files("flows", "tasks")]
    modules += [found.name for found in pkgutil.iter_modules(engines.__path__, f"{engines.__name__}.")]
    program = f"import sys; sys.modules['torch'] = None; import {', '.join(modules)}"
    done = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_a_new_project_has_at_most_370_lines_of_flows_and_tasks():
    assert sum(len(path.read_text().splitlines()) for path in python_files("flows", "tasks")) <= 370
