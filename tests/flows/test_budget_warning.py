"""The flow itself checks the budget before it sends a training to a GPU, so a deployed one does too."""

from unittest.mock import Mock

import pytest

from flows import benchmark as flow

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("options", "visible", "checks"),
    [({"on": "slurm:partition=gpu"}, "", True), ({}, "0", True), ({"gpus": 0}, "0", False), ({}, "", False)],
)
def test_the_budget_is_checked_wherever_a_stage_may_get_a_gpu(tmp_path, monkeypatch, options, visible, checks):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", visible)
    for name in ("choose", "update_versions", "read_graph", "warn_of_laptop_budget"):
        monkeypatch.setattr(flow, name, Mock())
    monkeypatch.setattr(flow, "run_stages", lambda *_: None)
    flow.benchmark.fn(**options)
    assert flow.warn_of_laptop_budget.called == checks
