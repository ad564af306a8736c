"""Adaptation raises mIoU, with the published encoders, on rendered frames that no training has seen.

These tests skip where the weights are not in the cache of Hugging Face; `make weights` downloads them.
"""

import runpy
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from helpers import toy_lines, weights
from helpers.small_adaptation import part

import crossfade as cf
from crossfade.core.files import write_png
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.label_space import load_label_space
from crossfade.datasets.renderer.render import render_video
from crossfade.pipeline.adaptation import compare, page
from crossfade.pipeline.adaptation.plan import read_plans
from crossfade.pipeline.config.presets import merged, preset
from crossfade.teachers.foundation_options import FoundationOptions
from examples import render_belt

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800)]

SIZE, STREET = (192, 256), load_label_space("cityscapes19")
SCORED = {"road": "asphalt", "building": "house facade", "vegetation": "foliage", "sky": "clouds", "car": "automobile"}
"""The large classes, with names that no street table has."""
TEACHER = {"encoder": "dinov2-small", "size": (288, 384), "source_frames": 4, "frames": 12, "refine": {"edges": 2}}
SMALLER = {"size": TEACHER["size"], "source_frames": 4, "frames": 6, "head": {"source_steps": 150}}
NAMED = preset("teachers", "dinov2_names") | SMALLER
TINT = (1.0, 0.7, 0.15)
ADD_RAIN = runpy.run_path(str(Path(__file__).parents[3] / "examples/render_drive.py"))["add_rain"]


@pytest.fixture(scope="module", autouse=True)
def downloaded(request):
    if missing := weights.missing():
        stop = pytest.fail if request.config.option.with_weights else pytest.skip
        stop(f"{', '.join(missing)} is not downloaded: type make weights")


@pytest.fixture(scope="module")
def drive(tmp_path_factory):
    """A folder with frames of four rainy streets in yellow light, and clips of three others with their labels."""
    folder, random = tmp_path_factory.mktemp("drive"), np.random.default_rng(0)
    frames = [frame for town in range(7) for frame in render_video((9, town), "camera", 4, SIZE, spans=())]
    images = [(ADD_RAIN(frame.image, random) * TINT).astype(np.uint8) for frame in frames]
    for k, image in enumerate(images[:16]):
        cv2.imwrite(str(folder / f"{k:02d}.png"), image[..., ::-1])
    return folder, [(images[k : k + 4], [frame.labels for frame in frames[k : k + 4]]) for k in (16, 20, 24)]


@pytest.fixture(autouse=True)
def short_page(monkeypatch):
    monkeypatch.setattr(page, "VIDEO_FRAMES", 2)
    monkeypatch.setattr(compare, "MAX_HELD_OUT_FRAMES", 1)


def miou(model, clips, names):
    """The mIoU in percent over the large classes, which the model calls `names`."""
    truth, predicted = np.full(256, 255), np.full(256, len(names))
    truth[[STREET.classes.index(name) for name in SCORED]] = range(len(names))
    predicted[[model.classes.index(name) for name in names]] = range(len(names))
    matrix = ConfusionMatrix(len(names) + 1)
    for images, labels in clips:
        found = np.stack([each.labels for each in cf.predict(model, images, device="cpu")])
        matrix.update(torch.from_numpy(predicted[found]), torch.from_numpy(truth[np.stack(labels)]))
    return 100 * matrix.miou(leave_out=[len(names)])


@pytest.mark.long
def test_the_street_model_gains_in_the_rain_with_the_source_mixed_in(drive, tmp_path):
    source, teacher = cf.load_model("street-lite0", size=SIZE), FoundationOptions(**TEACHER, street_head=True)
    adapted = cf.adapt(
        source, drive[0], out=tmp_path, source="rendered-streets", teacher=teacher, steps=60, device="cpu"
    )
    before, after = (miou(model, drive[1], [*SCORED]) for model in (source, adapted.model))
    assert adapted.report.deployed
    assert (part(tmp_path, "source")).is_dir()
    assert after > before + 5


def test_a_model_is_learned_from_names_alone(drive, tmp_path):
    teacher, names = FoundationOptions(**NAMED), [*SCORED.values()]
    adapted = cf.adapt(drive[0], classes=names, size=SIZE, out=tmp_path, teacher=teacher, steps=100, device="cpu")
    assert miou(adapted.model, drive[1], names) > 35  # chance is below 10


def draw_cells(seed, ground, noise):
    """A gray picture of bright disks, and its labels."""
    random, labels = np.random.default_rng(seed), np.zeros(TEACHER["size"], np.uint8)
    for x, y, radius in random.integers((0, 0, 12), (384, 288, 20), (12, 3)).tolist():
        cv2.circle(labels, (x, y), radius, 1, -1)
    image = cv2.GaussianBlur(ground + 110.0 * labels, (0, 0), 1) + random.normal(0, noise, labels.shape)
    return np.dstack([image.clip(0, 255).astype(np.uint8)] * 3), labels


@pytest.mark.long
def test_a_name_with_a_halo_does_not_ruin_a_good_source(tmp_path):
    for k in range(8):
        for kind, picture in zip(("images", "labels"), draw_cells(k, 60, 3), strict=True):
            write_png(tmp_path / f"sim/{kind}/{k}.png", picture)
        write_png(tmp_path / f"real/{k}.png", draw_cells(10 + k, 25, 9)[0])
    options = {"source": tmp_path / "sim", "size": TEACHER["size"], "teacher": FoundationOptions(**NAMED), "steps": 100}
    options["student"] = "dinov2-small"  # which shows the teacher's labels as they are
    classes = ["dark fluid", "cell nucleus"]
    model = cf.adapt(tmp_path / "real", classes=classes, out=tmp_path / "out", device="cpu", **options).model
    image, truth = draw_cells(99, 25, 9)
    found = cf.predict(model, image, device="cpu").labels
    assert (found & truth).sum() / (found | truth).sum() > 0.75


@pytest.mark.long
def test_thin_lines_are_learned_down_to_the_pixel_and_nearly_as_well_as_by_the_control(tmp_path):
    """The teacher, which decides for cells of 8 pixels, stands for a model without a detail branch."""
    size, look = (128, 160), {"width": 3, "light": 0.7, "noise": 6}
    toy_lines.write_source(tmp_path / "sim", size, count=8, width=3)
    for k in range(6):
        write_png(tmp_path / f"real/{k}.png", toy_lines.draw_lines(10 + k, size, **look)[0])
    teacher = FoundationOptions(encoder="dinov2-small", size=size, head={"source_steps": 60, "target_steps": 10})
    options = {"source": tmp_path / "sim", "size": size, "teacher": teacher, "steps": 30, "device": "cpu"}
    cf.adapt(tmp_path / "real", classes=toy_lines.CLASSES, out=tmp_path / "out", **options)
    images, truth = map(np.stack, zip(*(toy_lines.draw_lines(90 + k, size, **look) for k in range(4)), strict=True))
    models = (cf.load_model(tmp_path / "out/models" / name) for name in ("adapted", "source", "teacher"))
    found = [np.stack([cf.predict(model, image, device="cpu").labels for image in images]) for model in models]
    adapted, control, coarse = ((labels & truth).sum() / (labels | truth).sum() for labels in found)
    assert adapted > max(0.6, 2 * coarse, 0.9 * control)


def draw_belt(seed, is_real):
    """A frame of the demo's simulator or of its footage in yellow haze, and its labels, at half of their size."""
    ((image, labels),) = render_belt.clip((is_real, seed), 1, is_real)
    if is_real:
        image = (0.4 * image + (110, 90, 40)).astype(np.uint8)
    return cv2.resize(image, None, fx=0.5, fy=0.5, interpolation=cv2.INTER_AREA), labels[::2, ::2].copy()


@pytest.mark.long
def test_the_default_recipe_beats_its_control_across_a_domain_gap(tmp_path):
    """The simulator has plain colors and even light, and the footage has textures, stains, shadows and haze."""
    size, classes = (144, 192), [*render_belt.CLASSES]
    for k in range(8):
        for kind, picture in zip(("images", "labels"), draw_belt(k, False), strict=True):
            write_png(tmp_path / f"sim/{kind}/{k}.png", picture)
        write_png(tmp_path / f"real/{k}.png", draw_belt(k, True)[0])
    teacher = FoundationOptions(**merged(NAMED, read_plans()["recipes"]["source"]["teacher"]))
    options = {"source": tmp_path / "sim", "size": size, "teacher": teacher, "steps": 30, "device": "cpu"}
    adapted = cf.adapt(tmp_path / "real", classes=classes, out=tmp_path / "out", **options).model
    control = cf.load_model(tmp_path / "out/models/source")

    def score(model, is_real):
        matrix = ConfusionMatrix(len(classes))
        for image, truth in (draw_belt(90 + k, is_real) for k in range(8)):
            matrix.update(torch.tensor(cf.predict(model, image, device="cpu").labels), torch.tensor(truth))
        return 100 * matrix.miou()

    at_home, before, after = score(control, False), score(control, True), score(adapted, True)
    assert adapted.description["trained_on"]["recipe"] == "adapted"
    assert "its name" in str(cf.load_model(tmp_path / "out/models/teacher").description["learned_from"])
    assert at_home > before + 10  # the control has learned the source, and fails because of the gap
    assert after > before + 3
