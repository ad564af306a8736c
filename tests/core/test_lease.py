"""A folder has one holder; a process that was killed holds nothing."""

import os
import socket
import subprocess
import sys

import pytest

from crossfade.core import lease as module
from crossfade.core.errors import UserError
from crossfade.core.lease import has_ended, lease, this_process

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _impatient(monkeypatch):
    monkeypatch.setattr(module, "MAX_WAIT_SECONDS", 0.0)
    monkeypatch.setattr(module, "QUIET_SECONDS", 0.05)


HOLD = """
import pathlib, sys, time
from crossfade.core.lease import lease
with lease(pathlib.Path(sys.argv[1])):
    print("held", flush=True)
    time.sleep(60)
"""


def test_a_second_process_is_refused_until_the_first_is_killed(tmp_path):
    with subprocess.Popen([sys.executable, "-c", HOLD, str(tmp_path)], stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        with (
            pytest.raises(UserError, match=rf"^process {holder.pid} on \S+ is working in {tmp_path}: wait"),
            lease(tmp_path),
        ):
            pass
        holder.kill()
    with lease(tmp_path):
        assert [file.name for file in tmp_path.iterdir()] == [".folder.lease"]
    assert not [*tmp_path.iterdir()]


def test_a_lost_machine_is_waited_for(tmp_path, monkeypatch, caplog):
    """It stops renewing its lease; the training continues elsewhere without a further attempt."""
    monkeypatch.setattr(module, "EXPIRY_SECONDS", 0.5)
    with lease(tmp_path):
        record = (tmp_path / ".folder.lease").read_text()
    (tmp_path / ".folder.lease").write_text(record.replace(socket.gethostname(), "elsewhere"))
    with pytest.raises(UserError, match=rf"process {os.getpid()} on elsewhere is working"), lease(tmp_path):
        pass
    monkeypatch.setattr(module, "MAX_WAIT_SECONDS", 20.0)
    with lease(tmp_path):
        assert caplog.messages == [f"waiting for process {os.getpid()} on elsewhere, which is working in {tmp_path}"]


def test_a_lease_that_was_never_written_ends(tmp_path):
    (tmp_path / ".folder.lease").touch()
    with lease(tmp_path):
        assert (tmp_path / ".folder.lease").read_text()


def test_a_holder_may_take_its_lease_again(tmp_path):
    with lease(tmp_path):
        with lease(tmp_path):
            pass
        assert [*tmp_path.iterdir()]


def test_a_process_is_known_by_its_start_not_by_its_number_alone():
    machine, number, start = this_process().split("-")
    assert not has_ended(this_process())
    assert has_ended(f"{machine}-{number}-{int(start) - 1}")
    assert not has_ended(f"elsewhere-{number}-1")
