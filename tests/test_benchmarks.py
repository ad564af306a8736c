"""The measurement of time and memory, and the tables of some benchmarks."""

from dataclasses import replace
from functools import partialmethod

import numpy as np
import pytest
import torch
import yaml
from helpers.measured import allocating, failing
from helpers.quick_adaptation import make_quick
from helpers.toy_lines import CLASSES, write_pan, write_source
from helpers.toy_towns import SELF_TRAINING, TOWNS
from torchvision.models.optical_flow import RAFT

import crossfade as cf
from benchmarks.ablations import systems
from benchmarks.measure import cost
from benchmarks.rows.boundary_iou import boundary_counts
from benchmarks.rows.retraining import OVER_TIME, train_over_time, train_supervised
from benchmarks.speed import gpu
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow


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
    assert len(rows) == 9 + len(gpu.TOY.networks) * len(gpu.METHODS)
    assert {len(row) for row in rows} == {8}  # six columns between the outer bars


def test_the_table_of_a_gpu_has_the_recipes_of_its_budget(tmp_path):
    domain, cpu = gpu.rendered_domain(tmp_path, "plain", gpu.TOY), gpu.choose_device("cpu")
    assert [name for name, _ in gpu.recipe_rows(None, gpu.FULL, cpu) if "fastest" in name] == [
        "base_detail_stcl, fastest, 8 + 8 crops of 448x448",
        "base_mean_teacher, fastest, 8 + 8 crops of 192x192",
    ]
    for name, measure in gpu.recipe_rows(gpu.Domains(domain, domain), gpu.TOY, cpu):
        if "fp32" in name:
            assert " ms in fp32 | | 0 MiB | | " in measure()


def test_the_table_of_a_gpu_leaves_out_what_does_not_fit(capsys, monkeypatch):
    monkeypatch.setattr(gpu, "rendered_domain", lambda folder, look, scale: None)
    assert gpu.main(["--toy", "--device", "cpu", "--minutes", "0"]) == 0
    assert "not measured within 0 minutes: base_detail_stcl, fastest, " in capsys.readouterr().out


def test_another_share_of_the_source_model_gives_the_weights_of_a_training_with_that_share(tmp_path, capsys):
    def recipe(share):
        method = SELF_TRAINING | {"guards": {"start_share": share}, "batch_norm": {"statistics": "source"}}
        return {"network": "small", "method": method, "training": {"optimizer": {"lr": 0.01, "warmup": 0}}}

    start = {"network": "small", "method": {"name": "supervised", "domain": "source"}, "training": {"steps": 0}}
    recipes = {"source_only": start, "half": recipe(0.5), "quarter": recipe(0.25)}
    (tmp_path / "params.yaml").write_text(yaml.safe_dump(TOWNS | {"recipes": recipes}))
    params = read_params(tmp_path / "params.yaml")
    models = {
        name: train_recipe(Workspace(tmp_path), params, "town", name, 0, Runtime(device="cpu")) for name in recipes
    }
    half, quarter = (load_model(models[name]).network for name in ("half", "quarter"))
    (move,) = systems.Project.open(tmp_path).with_share("half", 0.25).values()
    assert ([*half.parameters()][-1] - [*quarter.parameters()][-1]).abs().max() > 1e-5
    torch.testing.assert_close([*move(half).parameters()], [*quarter.parameters()], atol=1e-6, rtol=0)
    systems.print_steps(systems.Project.open(tmp_path), ["val"], [0.25])
    rows = dict(
        line.strip("| ").split(" | ", 1) for line in capsys.readouterr().out.splitlines() if line.startswith("| ")
    )
    assert rows["half, share 0.25"] == rows["quarter"]


def test_boundary_iou_counts_the_pixels_beside_a_border():
    truth, predicted = (np.tile(np.arange(160) >= edge, (120, 1)).astype(np.uint8) for edge in (80, 81))
    assert boundary_counts(predicted, truth, 2).tolist() == [[120, 120], [360, 360]]  # bands of two pixels


def test_each_way_to_retrain_a_result_gives_another_model(tmp_path, monkeypatch):
    make_quick(monkeypatch)
    size, result, rows = (64, 96), tmp_path / "out", tmp_path / "rows"
    write_pan(tmp_path / "pan.mp4", size)
    write_source(tmp_path / "sim", size)
    write_source(tmp_path / "few", size, count=1, width=4)
    monkeypatch.setattr(
        "crossfade.teachers.vote.count.Vote.weights", {"teacher": 1.0}
    )  # untrained students find nothing
    options = {"classes": CLASSES, "source": tmp_path / "sim", "size": size, "steps": 4, "student": "dinov2-detail"}
    cf.adapt(tmp_path / "pan.mp4", out=result, **options)
    train_supervised(result, rows / "control", 0)
    train_supervised(result, rows / "tuned", 0, tmp_path / "few")
    for way in OVER_TIME:
        train_over_time(result, rows / way, 0, way)
    weights = {folder.name: load_model(folder).description["weights"]["sha256"] for folder in rows.iterdir()}
    assert len({*weights.values()}) == 2 + len(OVER_TIME)
    assert weights["stcl"] == load_model(result / ".work/student").description["weights"]["sha256"]  # its own method
    assert load_model(rows / "clips").network.past == 1
