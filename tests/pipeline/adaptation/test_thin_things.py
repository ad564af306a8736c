"""The default recipe beside its control, with a random encoder, so that the teacher is blind to thin lines."""

import numpy as np
import pytest
from helpers.quick_adaptation import make_quick
from helpers.toy_lines import CLASSES, draw_lines, write_source

import crossfade as cf
from crossfade.core.files import write_png

SIZE, FAINT = (64, 96), {"width": 3, "light": 0.15, "noise": 1}


def iou(model):
    images, truth = map(np.stack, zip(*(draw_lines(90 + k, SIZE, **FAINT) for k in range(4)), strict=True))
    found = np.stack([cf.predict(model, image, device="cpu").labels for image in images])
    return (found & truth).sum() / (found | truth).sum()


@pytest.fixture
def adapt(tmp_path, monkeypatch):
    """A function from a seed to the folder of a result that is adapted from bold lines to faint ones."""
    make_quick(monkeypatch)
    write_source(tmp_path / "sim", SIZE, count=8, width=3)
    for k in range(8):
        write_png(tmp_path / f"real/{k}.png", draw_lines(10 + k, SIZE, **FAINT)[0])
    options = {"classes": CLASSES, "source": tmp_path / "sim", "size": SIZE, "steps": 60, "device": "cpu"}

    def adapted(seed):
        cf.adapt(tmp_path / "real", out=tmp_path / f"out{seed}", seed=seed, **options)
        return tmp_path / f"out{seed}"

    return adapted


@pytest.mark.medium
def test_faint_lines_are_found(adapt):
    assert iou(cf.load_model(adapt(0))) >= 0.6


@pytest.mark.slow
@pytest.mark.long
def test_faint_lines_are_found_at_least_as_well_as_by_the_control(adapt):
    adapted, control = [], []
    for seed in range(3):  # the control varies by more than 20 points
        result = adapt(seed)
        adapted.append(iou(cf.load_model(result)))
        control.append(iou(cf.load_model(result / "models/source")))
    print("IoU:", adapted, control)
    assert np.mean(adapted) >= max(0.6, np.mean(control))
    assert min(adapted) >= 0.6
