"""What a log file shows of a training."""

import time

import pytest

from crossfade.core.progress import StepProgress


def test_a_log_says_how_long_a_training_still_takes(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    now = 0.0
    monkeypatch.setattr(time, "perf_counter", lambda: now)
    with StepProgress("street stcl seed 0", 50, 150, shown=True) as progress:
        for step in range(51, 151):
            now += 2.0
            progress.advance(step, 0.5)
    assert capsys.readouterr().err.splitlines() == [
        "street stcl seed 0: step 60/150  loss 0.500  2.00 s/step  0:03:00 left",
        "street stcl seed 0: step 90/150  loss 0.500  2.00 s/step  0:02:00 left",
        "street stcl seed 0: step 120/150  loss 0.500  2.00 s/step  0:01:00 left",
        "street stcl seed 0: step 150/150  loss 0.500  2.00 s/step",
    ]
