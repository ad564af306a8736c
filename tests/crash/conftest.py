"""Adds up at how many points the tests of this folder have killed, refused or damaged something."""

import os
import shutil
import subprocess
from collections import Counter

import pytest
from helpers.share import share

FSYNC = os.fsync


@pytest.fixture(scope="module", autouse=True)
def safe():
    """Wait for the disk, which other tests do not."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", FSYNC)
        yield


@pytest.fixture(scope="module")
def needs_strace():
    """Skip where there is no strace, or where it may not trace."""
    if shutil.which("strace") is None or subprocess.run(["strace", "-o", os.devnull, "true"], check=False).returncode:
        pytest.skip("strace is not installed, or may not trace here")


@pytest.fixture
def points(record_property):
    """`share`, of which the number of points is shown after the tests."""

    def counted(every, part=10):
        chosen = share(every, part)
        record_property("points", len(chosen))
        return chosen

    return counted


def pytest_terminal_summary(terminalreporter):
    tried = Counter()
    for report in [*terminalreporter.stats.get("passed", ()), *terminalreporter.stats.get("failed", ())]:
        known = dict(report.user_properties)
        if report.when == "call" and "points" in known:
            test = report.nodeid.split("::")[-1]
            tried[test if "results_of_commands" in report.nodeid else test.partition("[")[0]] += known["points"]
            if "found" in known:
                terminalreporter.write_line(f"{test}: {known['found']}")
    for test, number in tried.items():
        terminalreporter.write_line(f"{test}: {number} points")
