"""`dvc repro`, killed whenever a stage has just written its result: nothing is lost, repeated or left running."""

import pytest
from helpers.share import WHOLE
from test_smallest import PARAMS, call, changed, clone, kill_repro, runs, working_in, write

pytestmark = pytest.mark.slow

__all__ = ["clone"]  # the fixture

POINTS = {
    "rendered": "artifacts/data/plain/manifest.parquet",
    "optical flow estimated": "artifacts/optical_flow/camera/index.json",
    "pretrained": "artifacts/checkpoints/pretrain/*/*/*/finished-*.json",
    "adapted": "artifacts/checkpoints/adapt/*/stcl/*/finished-*.json",
    "evaluated": "artifacts/metrics/street/stcl/seed-0.json",
}
"""What a stage writes last, before DVC has recorded the stage."""


@pytest.mark.timeout(0)
@pytest.mark.skipif(not WHOLE, reason="takes minutes: make crash")
def test_kills_between_two_stages(clone):
    write(clone, PARAMS | {"recipes": {"stcl": PARAMS["recipes"]["stcl"]}, "continued": {}})
    printed = {point: kill_repro(clone, lambda p=pattern: [*clone.glob(p)])[1] for point, pattern in POINTS.items()}
    printed["end"] = call(clone, "dvc", "repro")
    assert not [point for point, text in printed.items() if "Traceback" in text]
    assert "resumed at step 12 of 12" in printed["adapted"]  # the pretraining, of which no step is repeated
    assert "resumed at step 10 of 10" in printed["evaluated"]
    assert changed(clone) == set()
    assert runs(clone) == [("pretrain tiny seed-0", "FINISHED", False), ("stcl seed-0", "FINISHED", True)]
    assert not working_in(clone)
