"""Models of other libraries and bare modules are adapted, and come back as they came."""

import copy
import doctest
import re
import shutil

import pytest
import torch
from helpers.library_models import save_library_model
from helpers.manual import PROJECT
from helpers.small_adaptation import make_small, write_pan
from torch import nn

import crossfade as cf
from crossfade import api
from crossfade.cli.main import main
from crossfade.core.errors import UserError

pytestmark = pytest.mark.slow

NAMES = ("Road", "car", "tree", "lane marking")
SIZE = (48, 64)
ADAPT = ["adapt", "drive.mp4", "--out", "adapted", "--device", "cpu", "--workers", "1", "--model"]


@pytest.fixture
def place(tmp_path, monkeypatch):
    """A folder with drive.mp4, two seconds long."""
    write_pan(tmp_path / "drive.mp4", 24)
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    return tmp_path


def changed(before, after):
    assert before.keys() == after.keys()
    return any(not torch.equal(value, after[name]) for name, value in before.items())


def test_a_model_of_transformers_is_adapted_by_the_command(place):
    """The model itself teaches its classes, and the page says so."""
    save_library_model(place / "mine", "segformer", NAMES, SIZE)
    assert main([*ADAPT, "mine", "--force"]) == 0
    mine, adapted = (cf.load_model(folder) for folder in ("mine", "adapted"))
    assert (adapted.classes, adapted.size) == (NAMES, SIZE)
    assert changed(mine.network.state_dict(), adapted.network.state_dict())
    assert {path.name for path in place.glob("mine/*")} < {path.name for path in place.glob("adapted/*")}
    text = (place / "adapted/index.html").read_text()
    assert "the source model (its name does not help)" in text
    assert "No source was mixed in" in text
    assert adapted.steady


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
    assert "nothing can teach the classes class 0, " in capsys.readouterr().err
    assert main([*ADAPT, "mine", "--classes", "road"]) == 2
    assert "the model has 4 classes, and 1 name is given: road" in capsys.readouterr().err
    assert main([*ADAPT[:-1], "--classes", "background"]) == 2
    assert "needs two classes or more" in capsys.readouterr().err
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
    names = {"before_after.mp4", "differences.png", "first_look.png", "index.html", "model.safetensors"}
    names |= {"models", "params.yaml", "report.json", "settings.yaml", "teacher_preview.jpg"}
    names |= {"artifacts", "dvc.yaml", "flows", "paths.yaml", "prefect.yaml", "source_model", "stages", "tasks"}
    assert {path.name for path in place.glob("adapted/[!.]*")} == names


def test_the_python_of_the_readme_runs(place, capsys):
    (place / "dives").mkdir()
    for name in ("dives/first.mp4", "dive.mp4"):
        shutil.copy(place / "drive.mp4", place / name)
    (source,) = re.findall(r"```python\n(.*?)```", (PROJECT / "README.md").read_text(), flags=re.DOTALL)
    exec(source, {})
    assert capsys.readouterr().out.splitlines()[-24:] == ["(72, 96)"] * 24


def test_what_is_no_model_is_refused(place):
    with pytest.raises(UserError, match="adapt takes a model, not str: load it first"):
        cf.adapt("street-lite0", "drive.mp4", out="adapted")
    with pytest.raises(UserError, match="are for a module"):
        cf.adapt(cf.load_model("tiny-random"), "drive.mp4", out="adapted", size=SIZE)
