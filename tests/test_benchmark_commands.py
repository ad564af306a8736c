"""Each benchmark starts by its command."""

import runpy
import sys

import pytest

from benchmarks import speed

pytestmark = pytest.mark.filterwarnings("ignore:.*found in sys.modules:RuntimeWarning")  # other tests import them


@pytest.mark.parametrize("name", speed.BENCHMARKS)
def test_the_runner_passes_the_arguments_on(name, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        speed.main([name, "--help"])
    usage = capsys.readouterr().out.splitlines()[0]
    assert name in usage


@pytest.mark.parametrize("name", ["accuracy", "ablations.rules", "panel"])
def test_a_module_runs_as_a_command(name, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", [name, "--help"])
    with pytest.raises(SystemExit, match=r"^0$"):
        runpy.run_module(f"benchmarks.{name}", run_name="__main__")
    assert capsys.readouterr().out.startswith("usage:")
