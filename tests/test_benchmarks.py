"""The measurement of time and memory, and the tables of some benchmarks."""

from dataclasses import replace
from functools import partialmethod

import numpy as np
import pytest
from helpers.measured import allocating, failing
from torchvision.models.optical_flow import RAFT

from benchmarks.measure import cost
from benchmarks.rows.boundary_iou import boundary_counts
from benchmarks.speed import gpu

pytestmark = [pytest.mark.slow, pytest.mark.long]


def test_peak_memory_is_that_of_the_calls_alone():
    measured = cost(allocating, 64)
    assert 60 < measured.peak < 75
    assert 0 < measured.seconds < 5


def test_a_failure_in_the_process_ends_the_benchmark():
    with pytest.raises(SystemExit, match=r"failing\(\) failed, see above"):
        cost(failing)


def test_the_table_of_a_gpu_is_filled_on_a_cpu_too(capsys, monkeypatch):
    monkeypatch.setattr(gpu, "METHODS", {name: gpu.METHODS[name] for name in ("supervised", "stcl")})
    network = gpu.LITE0 | {"encoder": "test_efficientnet"}
    monkeypatch.setattr(gpu, "LITE0", network)
    monkeypatch.setattr(RAFT, "forward", partialmethod(RAFT.forward, num_flow_updates=1))
    monkeypatch.setattr(gpu, "TOY", replace(gpu.TOY, networks={"tiny": network}))
    assert gpu.main(["--toy", "--device", "cpu"]) == 0
    rows = [line.split("|") for line in capsys.readouterr().out.splitlines() if line.startswith("| ")][1:]
    assert len(rows) == 7 + len(gpu.TOY.networks) * len(gpu.METHODS)
    assert {len(row) for row in rows} == {8}  # six columns between the outer bars


def test_the_table_of_a_gpu_has_the_recipe_of_its_budget(tmp_path):
    domain, cpu = gpu.rendered_domain(tmp_path, "plain", gpu.TOY), gpu.choose_device("cpu")
    assert [name for name, _ in gpu.recipe_rows(None, gpu.FULL, cpu) if "fastest" in name] == [
        "adapted, fastest, 8 + 8 crops of 192x192",
    ]
    for name, measure in gpu.recipe_rows(gpu.Domains(domain, domain), gpu.TOY, cpu):
        if "fp32" in name:
            assert " ms in fp32 | | 0 MiB | | " in measure()


def test_the_table_of_a_gpu_leaves_out_what_does_not_fit(capsys, monkeypatch):
    monkeypatch.setattr(gpu, "rendered_domain", lambda folder, look, scale: None)
    assert gpu.main(["--toy", "--device", "cpu", "--minutes", "0"]) == 0
    assert "not measured within 0 minutes: adapted, fastest, " in capsys.readouterr().out


def test_boundary_iou_counts_the_pixels_beside_a_border():
    truth, predicted = (np.tile(np.arange(160) >= edge, (120, 1)).astype(np.uint8) for edge in (80, 81))
    assert boundary_counts(predicted, truth, 2).tolist() == [[120, 120], [360, 360]]  # bands of two pixels
