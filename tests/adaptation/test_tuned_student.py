"""`crossfade adapt --student dinov2-tuned`, and what reads a model whose encoder has changed."""

import shutil
from pathlib import Path

import numpy as np
import pytest
import torch
from helpers.small_adaptation import make_small
from helpers.toy_lines import CLASSES, draw_lines, write_pan, write_source

import crossfade as cf
from crossfade.adaptation.layout import ResultWorkspace
from crossfade.cli.main import main
from crossfade.config.schema import read_params
from crossfade.data.video.reader import open_frames
from crossfade.frozen.encoder import frozen_vit
from crossfade.frozen.features import FeatureCache
from crossfade.io.files import read_json, write_json, write_png
from crossfade.models.checkpoint_io import published_tensors, save_model
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.run import Run

pytestmark = pytest.mark.slow

SHAPE = (144, 192)


def adapt(place, *more):
    options = ["--device", "cpu", "--workers", "1", "--steps", "3"]
    return main(["adapt", str(place / "pan.mp4"), "--source", str(place / "sim"), *options, *more])


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    folder = tmp_path_factory.mktemp("place")
    write_pan(folder / "pan.mp4", SHAPE)
    write_source(folder / "sim", (160, 120))
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch)
        assert adapt(folder, "--classes", *CLASSES, "--student", "dinov2-tuned", "--force", "--out", "adapted") == 0
    return folder


@pytest.fixture
def place(made, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    shutil.copytree(made / "adapted", "adapted")
    return made


def coarse(step):
    return frozen_vit(cf.load_model(f"adapted/{step}").network)


def test_each_training_changes_the_encoder_except_that_of_the_memory(place):
    steps = ".work/pretrained", ".work/candidates/recolored", ".work/student", ""
    *hashes, delivered = (module_hash(coarse(step).encoder) for step in steps)
    assert len({*hashes}) == 3
    assert delivered == hashes[-1]
    assert cf.load_model("adapted").network.memory is not None


def test_no_cache_serves_the_features_of_the_earlier_encoder(place):
    image = draw_lines(0, SHAPE)[0]
    before, after = (FeatureCache(coarse(step), Path("cache")).of(image) for step in ("models/source", ""))
    assert not torch.equal(before, after)


@pytest.mark.parametrize("blocks", [0, 6])
def test_a_logged_model_leaves_out_only_an_encoder_that_is_frozen(place, blocks):
    model, space = cf.load_model("adapted"), read_params(Path("adapted/.work/params.yaml")).pairs["own"].space
    frame = model.config.frame.model_copy(update={"pretrained": True, "trained_blocks": blocks})
    save_model(Path("saved"), model.network, model.config.model_copy(update={"frame": frame}), space, model.size)
    assert bool(published_tensors(Path("saved"))) == (blocks == 0)


@pytest.mark.parametrize(("best", "step"), [("source_model", "pretrained"), ("recolored", "candidates/recolored")])
def test_the_vote_gives_the_start_and_the_anchor(place, best, step):
    work = ResultWorkspace("adapted/.work")
    file, params = work.root / "labels/labels.json", read_params(work.root / "params.yaml")
    write_json(file, read_json(file) | {"best_student": best, "teacher_share": 0.125})
    run = Run.adaptation(indexed_pair(work, params, "own"), params, "tuned_mean_teacher", 0)
    assert module_hash(run.start.network) == module_hash(cf.load_model(work.root / step).network)
    assert run.method.anchor == 0.125


@pytest.mark.parametrize("int8", [False, True])
def test_its_graphs_give_its_labels(place, int8):
    assert main(["export", "adapted", "--out", "graph.onnx", *(["--int8", str(place / "pan.mp4")] * int8)]) == 0
    frames = [*open_frames(place / "pan.mp4")][:4]
    found = [[each.labels for each in cf.predict(cf.load_model(name), frames)] for name in ("adapted", "graph.onnx")]
    assert np.mean(np.equal(*found)) > 0.99


def test_it_is_adapted_further_by_its_own_recipe_with_a_labeled_frame(place):
    write_png(Path("few/pan_3.png"), draw_lines(0, SHAPE)[1])
    assert adapt(place, "--model", "adapted", "--labels", "few", "--force", "--out", "further") == 0
    assert cf.load_model("further").description["trained_on"]["recipe"] == "tuned_mean_teacher"
    assert main(["init", "project", "--from", "further"]) == 0
