"""A folder has one holder; a process that was killed holds nothing."""

import os
import subprocess
import sys
import time

import pytest

from crossfade.core import lease as module
from crossfade.core.errors import UserError
from crossfade.core.lease import has_ended, lease, this_process

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _impatient(monkeypatch):
    monkeypatch.setattr(module, "MAX_WAIT_SECONDS", 0.0)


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
        assert [file.stem for file in tmp_path.iterdir()] == [this_process()]
    assert not [*tmp_path.iterdir()]


def test_another_machine_holds_a_folder_as_long_as_its_heart_beats(tmp_path, monkeypatch):
    other = tmp_path / "0a1b2c3d-1-100.lease"
    other.write_text("elsewhere")
    with pytest.raises(UserError, match="process 1 on elsewhere"), lease(tmp_path):
        pass
    monkeypatch.setattr(module, "HEARTBEAT_SECONDS", 0.01)
    os.utime(other, (0, time.time() - module.EXPIRY_SECONDS - 1))
    with lease(tmp_path):
        assert not other.exists()
        (own,) = tmp_path.iterdir()
        os.utime(own, (0, 0))
        deadline = time.monotonic() + 20
        while own.stat().st_mtime == 0 and time.monotonic() < deadline:
            time.sleep(0.01)
        assert own.stat().st_mtime > 0


def test_a_process_that_went_silent_is_waited_for(tmp_path, monkeypatch):
    """A machine that is lost stops renewing its lease; the training continues elsewhere without a further attempt."""
    monkeypatch.setattr(module, "EXPIRY_SECONDS", 63.0)
    other = tmp_path / "0a1b2c3d-1-100.lease"
    other.write_text("elsewhere")
    os.utime(other, (0, time.time() - 61))
    with lease(tmp_path):
        assert not other.exists()


def test_a_process_is_known_by_its_start_not_by_its_number_alone():
    machine, number, start = this_process().split("-")
    assert not has_ended(this_process())
    assert has_ended(f"{machine}-{number}-{int(start) - 1}")
    assert not has_ended(f"elsewhere-{number}-1")
