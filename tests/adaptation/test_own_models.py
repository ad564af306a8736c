"""Models of other libraries and bare modules are adapted, and come back as they came."""

import copy
import doctest

import cv2
import numpy as np
import pytest
import torch
import yaml
from helpers.library_models import save_library_model
from torch import nn

import crossfade as cf
from crossfade import api
from crossfade.adaptation import adapt, page, verdict
from crossfade.cli.main import main
from crossfade.config.experiments import experiment_text
from crossfade.config.load import parse
from crossfade.data.video.writer import FAST_CODEC, VideoWriter
from crossfade.errors import UserError
from crossfade.models.checkpoint_io import load_model
from crossfade.models.shipped import model_path
from crossfade.pipeline import teachers

NAMES = ("Road", "car", "tree", "lane marking")
SIZE = (48, 64)
ADAPT = ["adapt", "drive.mp4", "--out", "adapted", "--device", "cpu", "--workers", "1", "--model"]


def small_experiment(name):
    raw = parse(experiment_text(name))
    raw["adaptation"] |= {"steps": 4, "batch": 2}
    raw["recipes"]["self_training"]["method"]["teacher"]["offline"]["frames"] = 3
    return yaml.safe_dump(raw)


def small_teacher(folder):
    """The small model that comes with crossfade, in place of the large ones."""
    return load_model(model_path("street-lite0") if folder.name.startswith("street-dinov2") else folder)


@pytest.fixture
def place(tmp_path, monkeypatch):
    """A folder with drive.mp4, two seconds of a pan over a picture of its own."""
    wide = np.random.default_rng(0).integers(0, 255, (5, 24), np.uint8)
    wide = cv2.resize(wide, (96 * 6, 72), interpolation=cv2.INTER_CUBIC)
    with VideoWriter(tmp_path / "drive.mp4", 12.0) as writer:
        for t in range(24):
            writer.add(np.repeat(wide[:, 3 * t : 3 * t + 96, None], 3, 2))
    monkeypatch.chdir(tmp_path)
    for name, value in (("experiment_text", small_experiment), ("COMPARED", 2), ("TIMED", 2), ("OWN_STEPS", 4)):
        monkeypatch.setattr(adapt, name, value)
    monkeypatch.setattr(page, "BROWSER_CODEC", FAST_CODEC)
    monkeypatch.setattr(verdict, "THIRD_HEIGHT", 48)
    for module in (teachers, verdict):
        monkeypatch.setattr(module, "load_model", small_teacher)
    return tmp_path


def changed(before, after):
    assert before.keys() == after.keys()
    return any(not torch.equal(value, after[name]) for name, value in before.items())


def test_a_model_of_transformers_is_adapted_by_the_command(place):
    """What the larger model does not know is taught by the model itself, and the page says so."""
    save_library_model(place / "mine", "segformer", NAMES, SIZE)
    assert main([*ADAPT, "mine", "--force"]) == 0
    mine, adapted = (cf.load_model(folder) for folder in ("mine", "adapted"))
    assert (adapted.classes, adapted.size) == (NAMES, SIZE)
    assert changed(mine.network.state_dict(), adapted.network.state_dict())
    assert {path.name for path in place.glob("mine/*")} < {path.name for path in place.glob("adapted/*")}
    text = (place / "adapted/index.html").read_text()
    assert "street-lite0 has labeled Road, car, tree, and the comparison counts these classes alone." in text
    assert "The start model itself has labeled lane marking." in text


def test_a_model_of_smp_stays_as_it_is_and_keeps_its_library(place, capsys):
    names = (*NAMES[:3], "unlabeled")
    folder = save_library_model(place / "mine", "unet", names)
    model = cf.load_model(folder, classes=names, size=SIZE)
    before = copy.deepcopy(model.network.state_dict())
    adapted = cf.adapt(model, ["drive.mp4"], out="adapted", minutes=1e-4, device="cpu")
    again = cf.load_model("adapted")
    assert (again.classes, again.size) == (names, SIZE)
    assert not adapted.report.deployed  # it is not better
    for other in (model, adapted.model, again):
        assert not changed(before, other.network.state_dict())
    assert main([*ADAPT, "mine"]) == 2
    assert "nothing in a street is called like one of the model's classes (class 0, " in capsys.readouterr().err
    assert main([*ADAPT, "mine", "--classes", "road"]) == 2
    assert "the model has 4 classes, and 1 names are given: road" in capsys.readouterr().err
    assert main([*ADAPT[:-1], "--classes", "road"]) == 2
    assert "--classes names those of a model of your own: name it, too, by --model" in capsys.readouterr().err
    assert main(["adapt", "drive.mp4", "--out", "mine", "--model", "mine", "--classes", *names]) == 2
    assert "--model and --out are the same folder" in capsys.readouterr().err


def test_the_example_adapts_a_module(place):
    """Nothing of an earlier result for a model of a library stays beside it."""
    (place / "adapted/.work").mkdir(parents=True)
    for name in ("config.json", "preprocessor_config.json"):
        (place / "adapted" / name).write_text("{}")
    (example,) = doctest.DocTestFinder(recurse=False).find(api.adapt, "adapt", globs=vars(api).copy())
    assert doctest.DocTestRunner().run(example, clear_globs=False).failed == 0
    assert isinstance(example.globs["adapted"].model, nn.Sequential)
    names = {"before_after.mp4", "first_look.png", "index.html", "model.safetensors"}
    assert {path.name for path in place.glob("adapted/[!.]*")} == names


def test_what_is_no_model_is_refused(place):
    with pytest.raises(UserError, match="adapt takes a model, not str: load it first"):
        cf.adapt("street-lite0", "drive.mp4", out="adapted")
    with pytest.raises(UserError, match="are for a module"):
        cf.adapt(cf.load_model("tiny-random"), "drive.mp4", out="adapted", size=SIZE)
