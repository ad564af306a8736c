"""Around every command: output for any terminal, no passwords, no proxy for this machine, an orderly end."""

import io
import logging
import os
import signal
import subprocess
import sys
import time
import urllib.request
import weakref

import pytest

from crossfade.cli import command
from crossfade.core.errors import UserError

pytestmark = pytest.mark.slow

SECRET = "https://ann:s3@cret@server:5000/api"


def test_a_terminal_of_another_encoding_never_fails(monkeypatch):
    terminal = io.TextIOWrapper(io.BytesIO(), encoding="latin-1")
    monkeypatch.setattr(sys, "stdout", terminal)
    assert command.run(lambda: print("é → stra\udcdfe"), "crossfade") == 0
    terminal.flush()
    assert terminal.buffer.getvalue() == "é ? stra?e\n".encode("latin-1")


def test_closed_output_is_no_error(monkeypatch):
    monkeypatch.setattr(sys, "stdout", None)
    assert command.run(lambda: print("this is discarded"), "crossfade") == 0


def test_a_deleted_current_folder_is_named(tmp_path, monkeypatch, capsys):
    (tmp_path / "gone").mkdir()
    monkeypatch.chdir(tmp_path / "gone")
    (tmp_path / "gone").rmdir()
    assert command.run(lambda: pytest.fail("the command was started"), "crossfade") == 2
    assert capsys.readouterr().err == "crossfade: the current folder was deleted: change to one that exists\n"


def test_passwords_are_not_printed(monkeypatch, capsys):
    monkeypatch.setattr(logging.getLogger(), "handlers", [])

    def fail():
        logging.getLogger("crossfade").warning("MLflow at %s does not answer", SECRET)
        raise UserError(f"there is nothing at {SECRET}")

    assert command.run(fail, "crossfade") == 2
    assert capsys.readouterr().err.splitlines() == [
        "MLflow at https://server:5000/api does not answer",
        "crossfade: there is nothing at https://server:5000/api",
    ]


@pytest.mark.parametrize("given", ["", "corp.example"])
def test_no_proxy_is_asked_for_this_machine(given, monkeypatch):
    monkeypatch.setenv("http_proxy", "http://proxy.example:9")
    monkeypatch.delenv("no_proxy", raising=False)
    monkeypatch.setenv("NO_PROXY", given)
    found = {}

    def work():
        for host in ("127.0.0.1:5000", "localhost", "corp.example", "example.org"):
            found[host] = bool(urllib.request.proxy_bypass(host))

    command.run(work, "crossfade")
    expected = {"127.0.0.1:5000": True, "localhost": True, "corp.example": bool(given), "example.org": False}
    assert found == expected


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_request_to_end_runs_what_cleans_up(number, tmp_path):
    part = tmp_path / "part"
    signal.signal(number, signal.SIG_DFL)  # a signal that the tests were started to ignore stays ignored

    def work():
        part.touch()
        try:
            os.kill(os.getpid(), number)
            time.sleep(10)
        finally:
            part.unlink()

    with pytest.raises(SystemExit) as end:
        command.run(work, "crossfade")
    assert end.value.code == 128 + number
    assert not part.exists()
    assert signal.getsignal(number) is signal.SIG_DFL


def status_of(work):
    """The exit status of a command that is asked to end; programs in the background ignore Ctrl-C otherwise."""
    former = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        return command.run(work, "crossfade")
    except SystemExit as end:
        return end.code
    finally:
        signal.signal(signal.SIGINT, former)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_request_to_end_is_known_where_a_class_is_created(capsys, number):
    """As in the import of timm; Python 3.11 raises a RuntimeError instead."""

    class Field:
        def __set_name__(self, owner, name):
            signal.raise_signal(number)

    def work():
        type("Created", (), {"field": Field()})

    assert status_of(work) == 128 + number
    assert "Traceback" not in capsys.readouterr().err


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_request_to_end_is_not_dropped_with_the_exceptions_of_a_weak_reference(capsys, number):
    """Python drops them, and an import has such references: a stage went on for minutes after its end was asked for."""

    def work():
        item = {0}
        reference = weakref.ref(item, lambda _: signal.raise_signal(number))
        del item
        time.sleep(20)
        return reference

    assert status_of(work) == 128 + number
    assert "Exception ignored" not in capsys.readouterr().err


@pytest.mark.parametrize("words", ["models", "--help"])
def test_a_reader_that_has_enough_ends_a_command_quietly(words):
    done = subprocess.run(
        f"{sys.executable} -m crossfade.cli.main {words} | true",
        shell=True,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stderr == ""


REPEATED = """
import resource
import numpy as np
from crossfade.cli.command import keep_freed_memory

keep_freed_memory()
np.ones(50_000_000, np.uint8)
before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
np.ones(50_000_000, np.uint8)
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="only the GNU C library can be asked to")
def test_freed_memory_is_used_again():
    """Otherwise the system gives every page anew, 12,207 of them here."""
    done = subprocess.run([sys.executable, "-c", REPEATED], capture_output=True, text=True, check=True)
    assert int(done.stdout) < 100
