"""Adaptation raises mIoU, with the published encoders, on rendered frames that no training has seen.

These tests skip where the weights are not in the cache of Hugging Face; `make weights` downloads them.
"""

import runpy
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from huggingface_hub import try_to_load_from_cache

import crossfade as cf
from crossfade.adaptation import compare, page
from crossfade.data.label_space import load_label_space
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.renderer.render import render_video
from crossfade.teachers.foundation import FoundationOptions

SIZE, STREET = (192, 256), load_label_space("cityscapes19")
SCORED = {"road": "asphalt", "building": "house facade", "vegetation": "foliage", "sky": "clouds", "car": "automobile"}
"""The large classes, with names that no street table has."""
TEACHER = {"encoder": "dinov2-small", "size": (288, 384), "source_frames": 4, "frames": 12, "refine": {"edges": 2}}
TINT = (1.0, 0.7, 0.15)
ADD_RAIN = runpy.run_path(str(Path(__file__).parents[2] / "examples/render_drive.py"))["add_rain"]


def needs(*repositories):
    missing = [name for name in repositories if not isinstance(try_to_load_from_cache(name, "model.safetensors"), str)]
    return pytest.mark.skipif(bool(missing), reason=f"{', '.join(missing)} is not downloaded: type make weights")


@pytest.fixture(scope="module")
def drive(tmp_path_factory):
    """A folder with frames of four rainy streets in yellow light, and frames of three others with their labels."""
    folder, random = tmp_path_factory.mktemp("drive"), np.random.default_rng(0)
    frames = [frame for town in range(7) for frame in render_video((9, town), "camera", 4, SIZE, spans=())]
    images = [(ADD_RAIN(frame.image, random) * TINT).astype(np.uint8) for frame in frames]
    for k, image in enumerate(images[:16]):
        cv2.imwrite(str(folder / f"{k:02d}.png"), image[..., ::-1])
    return folder, [(image, frame.labels) for image, frame in zip(images[16::2], frames[16::2], strict=True)]


@pytest.fixture(autouse=True)
def short_page(monkeypatch):
    monkeypatch.setattr(page, "VIDEO_FRAMES", 2)
    monkeypatch.setattr(compare, "MAX_HELD_OUT_FRAMES", 1)


def miou(model, frames, names):
    """The mIoU in percent over the large classes, which the model calls `names`."""
    truth, predicted = np.full(256, 255), np.full(256, len(names))
    truth[[STREET.classes.index(name) for name in SCORED]] = range(len(names))
    predicted[[model.classes.index(name) for name in names]] = range(len(names))
    matrix = ConfusionMatrix(len(names) + 1)
    for image, labels in frames:
        found = cf.predict(model, image, device="cpu").labels
        matrix.update(torch.from_numpy(predicted[found]), torch.from_numpy(truth[labels]))
    return 100 * matrix.miou(leave_out=[len(names)])


@needs("facebook/dinov2-small")
def test_the_street_model_gains_in_the_rain(drive, tmp_path):
    source, teacher = cf.load_model("street-lite0", size=SIZE), FoundationOptions(**TEACHER, towns=4)
    adapted = cf.adapt(source, drive[0], out=tmp_path, teacher=teacher, source="none", steps=60, device="cpu")
    before, after = (miou(model, drive[1], [*SCORED]) for model in (source, adapted.model))
    assert adapted.report.deployed
    assert after > before + 5


@needs("facebook/dinov2-small", "google/siglip2-base-patch16-224")
def test_a_model_is_learned_from_names_alone(drive, tmp_path):
    teacher, names = FoundationOptions(**TEACHER, names="siglip2-base"), [*SCORED.values()]
    adapted = cf.adapt(drive[0], classes=names, size=SIZE, out=tmp_path, teacher=teacher, steps=100, device="cpu")
    assert miou(adapted.model, drive[1], names) > 35  # chance is below 10
