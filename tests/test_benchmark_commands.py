"""Each benchmark starts by its command, and by the one under which it was released."""

import runpy
import sys

import pytest

from benchmarks import speed

pytestmark = pytest.mark.filterwarnings("ignore:.*found in sys.modules:RuntimeWarning")  # other tests import them
RELEASED = (
    "adapt_speed", "choices", "footage", "fork_server", "gpu", "key_frames", "live", "memory", "photos", "review",
    "rules", "run", "systems", "teaching",
)  # fmt: skip


@pytest.mark.parametrize("name", speed.BENCHMARKS)
def test_the_runner_passes_the_arguments_on(name, capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        speed.main([name, "--help"])
    usage = capsys.readouterr().out.splitlines()[0]
    assert ("run" if name == "data" else name) in usage


@pytest.mark.parametrize("name", [*RELEASED, "ablations.referee", "ablations.vote"])
def test_a_module_runs_as_a_command(name, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", [name, "--help"])
    with pytest.raises(SystemExit, match=r"^0$"):
        runpy.run_module(f"benchmarks.{name}", run_name="__main__")
    assert capsys.readouterr().out.startswith("usage:")
