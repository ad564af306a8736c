"""An imitated Windows is refused in one sentence."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import write_json


def test_a_command_and_a_program_that_writes_are_refused(monkeypatch, capsys, tmp_path):
    monkeypatch.setattr(sys, "platform", "win32")
    monkeypatch.delattr(signal, "SIGHUP")
    assert main(["doctor"]) == 2
    assert "WSL" in capsys.readouterr().err
    with pytest.raises(UserError, match="WSL"):
        write_json(tmp_path / "result.json", {})


def test_a_flow_is_refused():
    code = "import crossfade.core.files, sys; sys.platform = 'win32'; sys.modules['fcntl'] = None; import flows"
    root = Path(__file__).parents[2]
    done = subprocess.run([sys.executable, "-c", code], cwd=root, capture_output=True, text=True, check=False)
    (line,) = done.stderr.splitlines()
    assert (done.returncode, "WSL" in line) == (1, True)
