"""The default recipe beside its control, with a random encoder, so that the teacher is blind to thin lines."""

import numpy as np
import pytest
from helpers.quick_adaptation import make_quick
from helpers.toy_lines import CLASSES, draw_lines, write_source

import crossfade as cf
from benchmarks.rows.retraining import train_supervised
from crossfade.io.files import write_png

pytestmark = pytest.mark.medium

SIZE, FAINT = (64, 96), {"width": 3, "light": 0.15, "noise": 1}


def iou(model):
    images, truth = map(np.stack, zip(*(draw_lines(90 + k, SIZE, **FAINT) for k in range(4)), strict=True))
    found = np.stack([cf.predict(model, image, device="cpu").labels for image in images])
    return (found & truth).sum() / (found | truth).sum()


def test_faint_lines_are_found_at_least_as_well_as_by_the_control(tmp_path, monkeypatch):
    make_quick(monkeypatch)
    write_source(tmp_path / "sim", SIZE, count=8, width=3)
    for k in range(8):
        write_png(tmp_path / f"real/{k}.png", draw_lines(10 + k, SIZE, **FAINT)[0])
    options = {"classes": CLASSES, "source": tmp_path / "sim", "size": SIZE, "steps": 60, "device": "cpu"}
    adapted, control = [], []
    for seed in range(3):  # the control varies by more than 20 points
        adapted.append(iou(cf.adapt(tmp_path / "real", out=tmp_path / f"out{seed}", seed=seed, **options).model))
        train_supervised(tmp_path / f"out{seed}", tmp_path / f"control{seed}", seed)
        control.append(iou(cf.load_model(tmp_path / f"control{seed}")))
    print("IoU:", adapted, control)
    assert np.mean(adapted) >= max(0.6, np.mean(control))
    assert min(adapted) >= 0.6
