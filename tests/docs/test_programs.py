"""The notebook and the Python of the manual run, on a small rendered pair and a small model."""

import importlib
import json
import re
import subprocess
import sys
from pathlib import Path

import matplotlib
import numpy as np
import pytest
import yaml
from helpers.manual import PAGES, PARAMS, PROJECT, SIZE
from safetensors.numpy import load_file

from crossfade.cli.main import main
from crossfade.media.video.reader import open_frames
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.schema import check_params, read_params

pytestmark = pytest.mark.slow

EXPECTED = {"deploy": r"\(64, 96\)$", "loading": r"0\.\d+$", "adapt": r"Verdict\(answer='no clear difference'"}
"""The beginning of what the Python of each page prints last."""

EXAMPLES, EXTEND = PROJECT / "examples", PROJECT / "docs/extend.md"
NOTEBOOK = EXAMPLES / "walkthrough.ipynb"
TINY = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}


@pytest.fixture(scope="module")
def project(tmp_path_factory) -> Path:
    """A project's folder with the small pair, shared so that it is rendered once."""
    folder = tmp_path_factory.mktemp("project")
    (folder / "params.yaml").write_text(yaml.safe_dump(PARAMS, sort_keys=False))
    return folder


def test_the_notebook_runs(project, monkeypatch, capsys):
    matplotlib.use("Agg")
    monkeypatch.chdir(project)
    monkeypatch.setenv("CROSSFADE_DEVICE", "cpu")
    cells = [cell for cell in json.loads(NOTEBOOK.read_text())["cells"] if cell["cell_type"] == "code"]
    values: dict = {}
    for cell in cells:
        exec(compile("".join(cell["source"]), f"{NOTEBOOK.name}: {cell['id']}", "exec"), values)
        if "parameters" in cell["metadata"].get("tags", ()):
            values |= {"PROJECT": str(project), "PAIR": "street", "RECIPES": ("source_only", "self_training")}
    printed = capsys.readouterr().out
    assert "11 classes: " in printed
    assert "source_only    mIoU" in printed
    assert "self_training  mIoU" in printed
    assert all((folder / "model.safetensors").is_file() for folder in values["folders"].values())
    assert len(matplotlib.pyplot.get_fignums()) == 2
    matplotlib.pyplot.close("all")


def test_the_method_of_the_manual_trains(tmp_path):
    """The module and the recipe are taken from the page as they stand there, but for the training's size."""
    page = EXTEND.read_text()
    (tmp_path / "min_entropy.py").write_text(re.findall(r"```python\n(.*?)```", page, flags=re.DOTALL)[0])
    section = yaml.safe_load(re.findall(r"```yaml\n(.*?)```", page, flags=re.DOTALL)[0])
    section["recipes"]["min_entropy"]["training"] = {"steps": 1, "crop": [64, 64]}
    section["networks"] = {"dinov2_small": TINY}
    section["adaptation"] = PARAMS["adaptation"] | {"optimizer": {"frozen_stride": 4}}
    (tmp_path / "params.yaml").write_text(yaml.safe_dump(PARAMS | section))
    train = ["train", "--pair", "street", "--recipe", "min_entropy", "--device", "cpu", "--workers", "1"]
    subprocess.run([sys.executable, "-m", "crossfade.cli.main", *train], cwd=tmp_path, check=True)
    before = load_file(tmp_path / "artifacts/pretrained/street/seed-0/dinov2_small/model.safetensors")
    after = load_file(tmp_path / "artifacts/models/street/min_entropy/seed-0/model.safetensors")
    assert any((before[name] != after[name]).any() for name in before if name.endswith("weight"))


def test_the_parameters_of_the_manual_are_valid_with_the_recipe_that_distills():
    whole, added = (
        yaml.safe_load(re.search(r"```yaml\n(.*?)```", (PROJECT / "docs" / page).read_text(), flags=re.DOTALL)[1])
        for page in ("params.md", "reference/recipe.md")
    )
    params = check_params(yaml.safe_dump(merged(whole, added), sort_keys=False))
    assert [*params.recipe_names] == ["control", "adapted", "distilled"]


def test_the_thirty_runs_are_a_valid_experiment_for_the_belt(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)
    params = check_params((EXAMPLES / "thirty_runs.yaml").read_text())
    assert params.pairs["belt"].space.classes == tuple(importlib.import_module("render_belt").CLASSES)
    assert len(params.pairs) * len(params.recipe_names) * len(params.seeds) == 30


def test_the_data_of_the_belt_start_a_project(tmp_path, monkeypatch):
    """`crossfade init` finds the classes, and the labels of both domains, without further options."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(EXAMPLES)
    script = importlib.import_module("render_belt")
    render = script.render_clips
    monkeypatch.setattr(script, "render_clips", lambda *given, clips, **named: render(*given, clips=2, **named))
    script.main()
    assert main(["init", "mine", "--source", "sim", "--target", "footage"]) == 0
    assert read_params(Path("mine/params.yaml")).pairs["own"].space.classes == tuple(script.CLASSES)


def test_the_rendered_drive_is_a_video(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)
    importlib.import_module("render_drive").main([str(tmp_path / "drive.mp4"), "2", "--rain"])
    assert [frame.shape for _, _, frame in open_frames(tmp_path / "drive.mp4").sampled(12)] == [(384, 512, 3)] * 2


@pytest.mark.parametrize(
    "page",
    [page for page in PAGES if "```python" in page.read_text() and page not in (EXTEND, PROJECT / "README.md")],
    ids=lambda page: page.stem,
)
def test_the_python_of_a_page_runs(page, project, monkeypatch, capsys):
    """With a small model, rendered frames as the video, and one step. The README's runs with adapt's tests."""
    monkeypatch.chdir(project)
    monkeypatch.setenv("CROSSFADE_DEVICE", "cpu")
    (source,) = re.findall(r"```python\n(.*?)```", page.read_text(), flags=re.DOTALL)
    frames = np.random.default_rng(0).integers(0, 255, (3, *SIZE, 3), dtype=np.uint8)
    source = re.sub(r'"street/\w+/seed-0"|"adapted"', '"tiny-random"', source)
    source = source.replace('"drive.mp4"', "FRAMES").replace("steps=300", "steps=1, batch=2")
    source = source.replace("pair.classes)", "pair.classes, batch_norm={'batches': 1})")
    exec(compile(source, str(page), "exec"), {"FRAMES": list(frames)})
    printed = capsys.readouterr().out.strip().split("\n")
    assert re.match(EXPECTED[page.stem], printed[-1])


def test_the_demo_keeps_an_edited_experiment(tmp_path, monkeypatch):
    demo, file = importlib.import_module("demo.run"), tmp_path / "params.yaml"
    render = demo.render_belt.render_clips
    monkeypatch.setattr(
        demo.render_belt, "render_clips", lambda *given, clips, **named: render(*given, clips=2, **named)
    )
    demo.set_up(tmp_path)
    assert [*read_params(file).recipe_names] == ["source_only", "stcl", "adapted", "control", "oracle"]
    file.write_text(file.read_text().replace("seeds: [0]", "seeds: [7]"))
    demo.set_up(tmp_path)
    assert [*read_params(file).seeds] == [7]
