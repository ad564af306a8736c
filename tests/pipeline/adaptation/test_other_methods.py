"""`init` compares the default recipe with STCL and with the methods of `--recipe`, on equal terms."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from helpers.quick_adaptation import pan, write_video
from helpers.small_adaptation import make_small
from helpers.toy_lines import draw_lines, write_source

from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.methods.stcl import STCL
from crossfade.pipeline.adaptation import init_experiment
from crossfade.pipeline.adaptation.plan import make_plan, read_plans
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.dry_run import check_recipes
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

SHAPE = (72, 96)


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)


def init(source, target, *words):
    if source == "video":
        write_video("sim/images", pan(0, 12))
        for k, frame in enumerate(pan(0, 12)):
            write_png(Path(f"sim/labels/{k:03d}.png"), (frame[..., 0] > 127).astype(np.uint8))
    else:
        write_source(Path("sim"), SHAPE)
    Path("sim/classes.txt").write_text("background\nwire\n")
    if target == "video":
        write_video("footage/a.mp4", pan(1, 24))
    else:
        for k in range(8):
            write_png(Path(f"footage/{k}.png"), draw_lines(20 + k, SHAPE, light=0.8)[0])
    return main(["init", "mine", "--source", "sim", "--target", "footage", *words])


@pytest.mark.parametrize("budget", ["laptop", "gpu"])
def test_every_method_has_the_network_and_the_training_of_the_control(budget):
    plans = read_plans()["others"]
    names = [*plans["single_frames"], *plans["both_video"]]
    write_png(Path("scored/a_20.png"), np.zeros(SHAPE, np.uint8))
    words = [word for name in names for word in ("--recipe", name)]
    assert init("video", "video", "--budget", budget, "--target-labels", "scored", *words) == 0
    params = read_params(Path("mine/params.yaml"))
    assert params.recipe_names == ["control", "adapted", *names]
    check_recipes(params, ["own"])
    for name in names:
        recipe, control = params.recipes[name], params.recipes["control"]
        assert (recipe.network, recipe.steady, recipe.control) == (control.network, control.steady, "control")
        assert name == "adabn" or params.training_of(name) == params.training_of("control")  # it trains no weights


@pytest.mark.parametrize(("source", "target"), [("video", "video"), ("stills", "video"), ("video", "stills")])
def test_stcl_trains_with_all_its_parts_on_whatever_is_video(source, target, monkeypatch):
    monkeypatch.setattr(init_experiment, "make_plan", lambda given: make_plan(replace(given, steps=1)))
    assert init(source, target) == 0
    monkeypatch.chdir("mine")
    steps, student_terms = [], STCL.student_terms

    def watched(method, batch):
        terms, figures = student_terms(method, batch)
        steps.append((batch, terms))
        return terms, figures

    monkeypatch.setattr(STCL, "student_terms", watched)
    place, params = Workspace(), read_params()
    train_recipe(place, params, "own", "stcl", 0, Runtime(device="cpu", track=False))
    score(place, params, "own", "stcl", 0, "cpu")
    assert (place.evaluation("own", "stcl", 0) / "overlays.png").is_file()
    assert params.recipes["stcl"].method.feature_blend.level != "off"
    batch, terms = steps[-1]
    assert {"source", "source_fused", "target_fused", "alignment_mmd"} <= terms.keys()
    moves = [any(each.valid.any() for each in clip.optical_flow.values()) for clip in (batch.source, batch.target)]
    assert moves == [source == target == "video", target == "video"]
    assert (batch.pseudo.warped is not None) == (target == "video")


def test_a_lean_project_estimates_no_optical_flow_for_stcl():
    assert init("video", "video", "--lean", "--recipe", "mic") == 0
    params = read_params(Path("mine/params.yaml"))
    assert params.recipe_names == ["control", "adapted", "mic"]
    assert (params.optical_flow["source"].estimator, params.optical_flow["target"].spans) == ("none", (1,))


@pytest.mark.parametrize(
    ("source", "target", "name", "said"),
    [
        ("stills", "video", "tps", "--source has no frames that follow each other"),
        ("video", "stills", "da_vsn", "--target has no frames that follow each other"),
        ("stills", "stills", "mik", "mic"),
        ("stills", "stills", "oracle", "give --target-labels"),
    ],
)
def test_what_cannot_train_is_refused_before_a_project_is_written(source, target, name, said, capsys):
    assert init(source, target, "--recipe", name) == 2
    assert said in capsys.readouterr().err
    assert not Path("mine").exists()
