"""Two flows in one project run one after the other."""

import errno
import fcntl
import os
import threading
import time

import flows


def test_a_second_flow_waits_and_says_for_whom(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(flows, "HOME", tmp_path)
    order = []

    def work_too():
        with flows.alone():
            order.append("second")

    second = threading.Thread(target=work_too)
    with flows.alone():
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

    monkeypatch.setattr(flows, "HOME", tmp_path)
    monkeypatch.setattr(fcntl, "flock", refuse)
    with flows.alone():
        assert "no file locks" in capsys.readouterr().out
