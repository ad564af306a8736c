"""Two flows in one project run one after the other."""

import errno
import fcntl
import os
import threading
import time
from contextlib import nullcontext

import pytest

from crossfade.core.errors import UserError
from crossfade.pipeline.engines import flow_run
from flows import benchmark

pytestmark = pytest.mark.slow


def test_a_second_flow_waits_and_says_for_whom(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(flow_run, "HOME", tmp_path)
    order = []

    def work_too():
        with flow_run.alone():
            order.append("second")

    second = threading.Thread(target=work_too)
    with flow_run.alone():
        second.start()
        printed, deadline = "", time.monotonic() + 20
        while not printed and time.monotonic() < deadline:
            time.sleep(0.01)
            printed = capsys.readouterr().out
        order.append("first")
    second.join(20)
    assert printed.startswith(f"waiting for process {os.getpid()} on ")
    assert order == ["first", "second"]


def test_a_disk_without_file_locks_does_not_stop_a_flow(tmp_path, monkeypatch, capsys):
    def refuse(*_):
        raise OSError(errno.ENOSYS, "Function not implemented")

    monkeypatch.setattr(flow_run, "HOME", tmp_path)
    monkeypatch.setattr(fcntl, "flock", refuse)
    with flow_run.alone():
        assert "no file locks" in capsys.readouterr().out


@pytest.mark.parametrize("caller", [nullcontext, flow_run.alone], ids=["worker", "command"])
def test_the_flow_holds_the_lock_whoever_starts_it(tmp_path, monkeypatch, caller):
    def first_step():
        with (flow_run.HOME / "flow.lock").open() as other, pytest.raises(BlockingIOError):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        raise UserError("locked")

    monkeypatch.setattr(flow_run, "HOME", tmp_path / ".prefect")
    monkeypatch.setattr(benchmark, "update_versions", first_step)
    with caller():
        assert benchmark.benchmark.fn().message == "locked"
