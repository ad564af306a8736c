"""`make gpu`: all its checks at toy size, and the measurements that only a GPU has."""

import os
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch

from benchmarks.speed.gpu import __main__ as program
from benchmarks.speed.gpu import checks, project, watch
from crossfade.methods import METHODS
from crossfade.pipeline.config.schema import check_params

pytestmark = pytest.mark.slow


def results(printed):
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in printed.splitlines() if line.startswith("| ")]
    return {row[0]: row[-1] for row in rows[1:]}


@pytest.mark.timeout(1800)
def test_every_check_passes_on_a_cpu_without_weights(tmp_path):
    command = [sys.executable, "-m", "benchmarks.speed", "gpu", "--minutes", "30"]
    variables = os.environ | {"HF_HOME": str(tmp_path)}
    done = subprocess.run(
        command, cwd=Path(__file__).parents[2], env=variables, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr[-5000:]
    found = results(done.stdout)
    assert {f"method {name}" for name in METHODS} | {"adapted, compiled as one graph"} < found.keys()
    assert not [result for result in found.values() if result.startswith("left out")]


@pytest.mark.parametrize(("minutes", "status", "second"), [("1", 1, "fine"), ("0", 0, "left out: 0 minutes are over")])
def test_a_failed_check_stops_no_other_and_none_begins_too_late(monkeypatch, capsys, minutes, status, second):
    monkeypatch.setattr(os, "environ", dict(os.environ))
    monkeypatch.setattr(program, "params_text", lambda _: ("", []))
    monkeypatch.setattr(program, "Checks", lambda *_: [("first", lambda _: 1 / 0), ("second", lambda _: "fine")])
    assert program.main(["--minutes", minutes]) == status
    found = results(capsys.readouterr().out)
    assert (found["first"] == "FAILED: division by zero", found["second"]) == (bool(status), second)


def test_the_flow_names_the_package_that_it_lacks(monkeypatch):
    monkeypatch.setattr(checks, "find_spec", lambda name: None if name == "prefect" else name)
    assert checks.Checks(Path(), project.TOY, torch.device("cpu")).flow(None) == "left out: it needs prefect"


def test_a_gpu_gets_its_full_sizes_and_random_weights_for_those_that_are_missing(monkeypatch):
    monkeypatch.setattr(project, "cached_files", lambda *_: None)
    text, random = project.params_text(project.FULL)
    params = check_params(text)
    assert (len(random), params.training_of("adapted").crop, params.teachers["dinov2"].pretrained) == (
        4,
        (448, 448),
        False,
    )


def test_the_use_of_a_gpu_is_averaged_over_the_steps_that_compile_nothing(tmp_path, monkeypatch):
    (tool := tmp_path / "nvidia-smi").write_text("#!/bin/sh\necho '[N/A]'; echo 80; exec sleep 60\n")
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setattr(torch.cuda, "get_device_properties", lambda _: SimpleNamespace(uuid="1"))
    monkeypatch.setattr(torch.cuda, "reset_peak_memory_stats", lambda _: None)
    monkeypatch.setattr(torch.cuda, "max_memory_allocated", lambda _: 3 * 2**30)
    monkeypatch.setattr(watch, "wait_for", lambda _: None)
    with watch.watched(torch.device("cuda")) as found:
        while not found.use:
            time.sleep(0.01)
    assert found.cells()[1:] == ["", "3.0", "80"]
    found.logged, found.use = [(0, 10), (1, 20), (61, 30), (62, 40)], [(0.5, 90), (30, 0), (61.5, 70)]
    assert found.cells()[1:] == ["100", "3.0", "80"]
