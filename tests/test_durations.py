"""Stored durations order the test files, and `--store-durations` changes only those that it has measured."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

CONFTEST = """
import pytest
from helpers.durations import Durations

def pytest_addoption(parser):
    parser.addoption("--store-durations", action="store_true")

def pytest_configure(config):
    config.pluginmanager.register(Durations(config, config.rootpath / "durations.json"))

@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logreport(report):
    report.duration = 1  # each of setup, call and teardown
"""
FILES = {
    "test_both.py": "def test_a(): pass\n@pytest.mark.slow\ndef test_b(): pass",
    "test_fails.py": "def test_a(): pass\ndef test_b(): assert False",
    "test_new.py": "def test_a(): pass\ndef test_b(): pass",
    "test_skips.py": "def test_a(): pytest.skip()",  # a sample: a file that skips must keep its stored time
}
STORED = {
    "slow": {"test_both.py": 90},
    "test": {"test_both.py": 10, "test_fails.py": 20, "test_skips.py": 30, "test_gone.py": 40},
}


@pytest.fixture
def run(tmp_path):
    """A function that runs pytest on these files, and returns what it has printed and the durations afterwards."""
    for name, text in FILES.items():
        (tmp_path / name).write_text(f"import pytest\n{text}\n")
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = slow\n  forks\n")
    (tmp_path / "durations.json").write_text(json.dumps(STORED))
    variables = os.environ | {"PYTHONPATH": str(Path(__file__).parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    def call(*words):
        command = [sys.executable, "-m", "pytest", "-p", "xdist", f"--basetemp={tmp_path / 'tmp'}", *words]
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr, json.loads((tmp_path / "durations.json").read_text())

    return call


@pytest.mark.parametrize("marks, order", [("", "both skips fails new"), ("not slow", "skips fails both new")])
def test_the_longest_files_start_first(run, marks, order):
    printed, stored = run("-m", marks)
    assert sorted(FILES, key=printed.index) == [f"test_{name}.py" for name in order.split()]
    assert stored == STORED


def test_a_file_that_forks_starts_before_them(run, tmp_path):
    (tmp_path / "test_new.py").write_text("import pytest\npytestmark = pytest.mark.forks\ndef test_a(): pass\n")
    assert min(FILES, key=run()[0].index) == "test_new.py"


@pytest.mark.parametrize("workers", ["0", "2"])
def test_partial_runs_are_merged(run, workers):
    test = {"test_both.py": 3, "test_fails.py": 20, "test_new.py": 6, "test_skips.py": 30}
    assert run("--store-durations", "-n", workers, "-m", "not slow")[1] == STORED | {"test": test}
    assert run("--store-durations", "-n", workers, "-m", "slow")[1] == {"slow": {"test_both.py": 3}, "test": test}


@pytest.mark.parametrize("word", ["-ktest_a", "-x", "test_new.py::test_a"])
def test_a_part_of_a_file_is_refused(run, word):
    printed, stored = run("--store-durations", word)
    assert "needs whole files" in printed
    assert stored == STORED


@pytest.mark.parametrize("end, said", [("os._exit(1)", "crashed"), ("raise KeyboardInterrupt", "Interrupted")])
def test_a_run_that_ends_early_stores_nothing(run, tmp_path, end, said):
    (tmp_path / "test_new.py").write_text(f"import os\ndef test_a(): pass\ndef test_b(): {end}\n")
    printed, stored = run("--store-durations", "-n", "1", "--max-worker-restart", "0")
    assert said in printed
    assert stored == STORED
