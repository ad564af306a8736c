"""Code of one's own beside params.yaml: the examples, all together in one project, and each by itself."""

import json
import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
import torch
import yaml
from helpers.toy_towns import SELF_TRAINING, TOWNS
from sklearn.metrics import jaccard_score

from crossfade import extend
from crossfade.core.errors import UserError
from crossfade.evaluation.metrics.base import Sample
from crossfade.media.images import read_label
from crossfade.pipeline.config.extensions import _installed, import_extensions
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[1]
EXAMPLES = ["new_dataset", "new_frame_model", "new_method", "new_metric", "new_teacher", "new_temporal_module"]
STALE = ("pretrained/mine/seed-0/small/run.json", "pairs/mine/target.json", "models/mine/entropy/seed-0/run.json")
METHOD = {"name": "confident_entropy", "threshold": 0.3, "class_balance": 0.0, "batch_norm": {"batches": 1}}
PARAMS = {
    "extensions": EXAMPLES,
    "seeds": [0],
    "pairs": {"mine": {"source": "sim", "target": "drive", "label_space": "cityscapes19", "size": [64, 96]}},
    "data_sets": {name: {"kind": "png_folders", "ids": "cityscapes19"} for name in ("sim", "drive")},
    "optical_flow": {name: {"estimator": "none"} for name in ("sim", "drive")},
    "networks": {"small": {"kind": "small_unet", "channels": 4, "temporal": {"kind": "running_average", "frames": 1}}},
    "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 1, "batch": 1}},
    "adaptation": {"steps": 1, "batch": 1},
    "recipes": {"entropy": {"network": "small", "method": METHOD}},
}


@pytest.fixture
def registries():
    """The registries as they were, after the test."""
    known = [getattr(extend, name) for name in extend.__all__ if name.isupper()]
    before = [dict(registry) for registry in known]
    yield
    for registry, entries in zip(known, before, strict=True):
        registry.clear()
        registry.update(entries)


def test_a_project_with_everything_of_its_own(tmp_path, registries):
    """Data sets, network, memory, method and metric are trained and scored; the package is not touched."""
    for name in EXAMPLES:
        shutil.copy(ROOT / f"examples/{name}.py", tmp_path)
    for name in ("sim", "drive"):
        runpy.run_path(str(tmp_path / "new_dataset.py"))["write_example"](tmp_path / "data" / name)
    (tmp_path / "params.yaml").write_text(yaml.safe_dump(PARAMS))
    environment = os.environ | {"PYTHONPATH": str(ROOT), "CROSSFADE_TRACKING": "off", "CROSSFADE_DEVICE": "cpu"}

    def crossfade_command(*words):
        command = [sys.executable, "-m", "crossfade.cli.main", *words]
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    crossfade_command("train", "--pair", "mine", "--recipe", "entropy")
    assert "fwIoU" in crossfade_command("evaluate", "mine/entropy/seed-0", "--pair", "mine", "--json", "numbers.json")
    numbers = json.loads((tmp_path / "numbers.json").read_text())
    assert 0 <= numbers["frequency_weighted_iou"] <= 1
    model = json.loads((tmp_path / "artifacts/models/mine/entropy/seed-0/model.json").read_text())["model"]
    assert (model["frame"]["kind"], model["temporal"]["kind"]) == ("small_unet", "running_average")

    before = [(tmp_path / "artifacts" / name).read_text() for name in STALE]
    with (tmp_path / "new_method.py").open("a") as file:
        file.write("# edited\n")
    crossfade_command("train", "--pair", "mine", "--recipe", "entropy")
    after = [(tmp_path / "artifacts" / name).read_text() for name in STALE]
    assert [a == b for a, b in zip(before, after, strict=True)] == [True, False, False]


def test_a_teacher_of_ones_own_labels_the_target(tmp_path, registries):
    runpy.run_path(str(ROOT / "examples/new_teacher.py"))
    method = SELF_TRAINING | {"teacher": {"kind": "pseudo_labels", "name": "colors"}}
    raw = {
        "teachers": {"colors": {"kind": "nearest_color", "frames": 2}},
        "recipes": {"a": {"network": "small", "method": method}},
    }
    workspace = Workspace(tmp_path)
    train_recipe(workspace, check_params(yaml.safe_dump(TOWNS | raw)), "town", "a", 0, Runtime(device="cpu"))
    labels = workspace.pseudo_labels("town", "colors", "small", 0)
    assert json.loads((labels / "labels.json").read_text())["teacher"] == "nearest_color"
    assert len(np.unique(read_label(labels, min(labels.glob("*.png")).name))) > 2


@pytest.mark.parametrize("name", ["new_dataset", "new_frame_model", "new_temporal_module"])
def test_an_example_runs_by_itself(name, capsys, registries):
    runpy.run_path(str(ROOT / f"examples/{name}.py"), run_name="__main__")
    assert ("1 labeled" if name == "new_dataset" else "11") in capsys.readouterr().out


def test_the_metric_agrees_with_scikit_learn(registries):
    generator = torch.Generator().manual_seed(0)
    label, prediction = (torch.randint(0, 4, (1, 20, 30), generator=generator) for _ in range(2))
    metric = runpy.run_path(str(ROOT / "examples/new_metric.py"))["FrequencyWeightedIoU"]("abcd")
    metric.observe(Sample(4, prediction[:, :7], label[:, :7]))
    metric.observe(Sample(4, prediction[:, 7:], label[:, 7:]))
    metric.observe(Sample(4, prediction))  # without a label
    assert metric.compute() == pytest.approx(jaccard_score(label.flatten(), prediction.flatten(), average="weighted"))


def test_the_method_counts_confident_pixels_alone(registries):
    confident_entropy = runpy.run_path(str(ROOT / "examples/new_method.py"))["confident_entropy"]
    logits = torch.tensor([[[[4.0, 0.1]], [[0.0, 0.0]]]], requires_grad=True)  # only the first pixel is confident
    entropy, share = confident_entropy(logits, 0.9)
    assert float(share) == 0.5
    p = logits.detach()[0, :, 0, 0].softmax(0)
    assert float(entropy.detach()) == pytest.approx(float(-(p * p.log2()).sum()), rel=1e-5)
    entropy.backward()
    assert torch.equal(logits.grad[..., 1], torch.zeros(1, 2, 1))


def test_what_is_wrong_with_an_extension_is_one_sentence(tmp_path, registries, monkeypatch):
    monkeypatch.syspath_prepend(str(tmp_path))
    for name, text in (("broken_extension", "nothing["), ("needy_extension", "import no_such_package")):
        (tmp_path / f"{name}.py").write_text(text)
    for names, message in (
        (["no_such_extension"], "'no_such_extension' .* is missing: put it into the project's folder"),
        (["broken_extension"], "cannot be imported .SyntaxError"),
        (["needy_extension"], "needs 'no_such_package', which is not installed"),
        ("one", "a list of modules is needed"),
    ):
        with pytest.raises(UserError, match=message):
            import_extensions({"extensions": names}, tmp_path)


def test_options_of_a_method_of_ones_own_are_checked(registries):
    runpy.run_path(str(ROOT / "examples/new_method.py"))
    runpy.run_path(str(ROOT / "examples/new_dataset.py"))
    runpy.run_path(str(ROOT / "examples/new_frame_model.py"))
    runpy.run_path(str(ROOT / "examples/new_temporal_module.py"))
    params = PARAMS | {"extensions": []}
    assert check_params(yaml.safe_dump(params)).recipes["entropy"].model_dump(exclude_unset=True)["method"] == METHOD
    wrong = {"entropy": {"network": "small", "method": METHOD | {"treshold": 0.3}}}
    with pytest.raises(UserError, match=r"recipes\.entropy\.method: unknown key 'treshold'; did you mean 'threshold'"):
        check_params(yaml.safe_dump(params | {"recipes": wrong}))


def test_an_installed_package_adds_its_methods(tmp_path, registries, monkeypatch):
    monkeypatch.syspath_prepend(str(tmp_path))
    shutil.copy(ROOT / "examples/new_method.py", tmp_path / "lab_methods.py")
    about = tmp_path / "lab-1.0.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: lab\nVersion: 1.0\n")
    (about / "entry_points.txt").write_text("[crossfade.extensions]\nmethods = lab_methods\n")
    _installed.cache_clear()
    import_extensions({}, tmp_path)
    _installed.cache_clear()
    assert "confident_entropy" in extend.METHODS
