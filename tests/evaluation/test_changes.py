"""What is said about each class without labels, and that a project says it too."""

import sys
from dataclasses import replace
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import yaml
from helpers.quick_adaptation import pan, write_video
from pipeline.test_few_labels import PARAMS

import crossfade as cf
from crossfade.core.files import read_json
from crossfade.evaluation import changes
from crossfade.evaluation.changes import ClassChange, describe, mean_consistency, measure_classes
from crossfade.evaluation.report.figures import GRAY, color_of
from crossfade.pipeline import evaluate
from crossfade.pipeline.compare import compare_pair, read_comparison
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime
from crossfade.training.tracking import mlflow
from crossfade.training.tracking.base import NoTracker


def test_areas_and_steadiness_of_an_eroded_class():
    labels, views = np.zeros((2, 2, 1, 10, 100), np.uint8)
    labels[0, ..., :10], views[0, ..., :8], labels[1, ..., :2], views[1, ..., 1:4] = 1, 1, 1, 1
    _, crack, rust = classes = measure_classes(labels, views, ["background", "crack", "rust"], [85, 10, 5])
    assert (crack.shares, crack.steadiness, crack.source, rust.steadiness) == ((0.1, 0.02), (0.8, 0.25), 0.1, None)
    assert mean_consistency(classes) == (0.8, 0.25)
    assert describe(classes) == [
        "Shrunk: crack (from 10.0% to 2.0%).",
        "Inconsistent between two scales: crack (IoU 25%).",
        "Hardly found by either model: rust (0.0%; source 5.0%).",
    ]


@pytest.mark.parametrize(
    ("shares", "source", "found"),
    [
        ((0.02, 0.05), 0.02, ["Grown"]),
        ((0.02, 0.03), 0.4, []),
        ((0.02, 0.004), 0.02, ["Shrunk", "Hardly found"]),
        ((0.0004, 0.0004), 0.0005, []),
        ((0.0006, 0.0002), 0.0005, ["Shrunk"]),
        ((0.0006, 0.0002), None, ["Hardly found by either model"]),
        ((None, 0.0), None, ["Hardly found"]),
    ],
)
def test_an_area_is_judged_by_that_in_the_source(shares, source, found):
    assert [*ClassChange(name="ball", shares=shares, source=source).findings()] == found


def test_a_project_without_labels_reports_its_classes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_video("drive.mp4", pan(0))
    sections = PARAMS | {
        "data_sets": PARAMS["data_sets"] | {"camera": {"kind": "footage", "clip_frames": 4}},
        "recipes": {"adabn": {"network": "tiny", "method": {"name": "adabn", "batch_norm": {"batches": 1}}}},
    }
    params = check_params(yaml.safe_dump(sections), {"camera": {"videos": [str(tmp_path / "drive.mp4")]}})
    place, tracker, tables, files = Workspace(tmp_path), NoTracker(), {}, []
    tracker.table, tracker.file = tables.__setitem__, lambda path, folder="": files.append(Path(folder, path.name))
    monkeypatch.setattr(evaluate, "open_tracker", lambda *_: tracker)
    train_recipe(place, params, "town", "adabn", 0, Runtime(device="cpu"))
    said = evaluate.score(place, params, "town", "adabn", 0, "cpu")
    changes, report = read_json(place.metrics("town", "adabn", 0))["changes"], compare_pair(place, params, "town")
    for column in ("source", "area_before", "area_after"):
        assert sum(row[column] for row in tables["changes"]) == pytest.approx(1)
    assert Path("differences.png") in files
    page = (report / "index.html").read_text()
    assert changes["findings"]
    assert all(sentence in said and sentence in page for sentence in changes["findings"])
    assert "Frames with the masks of adabn" in page
    assert "train_labels" in (report / "comparison.txt").read_text()


def test_a_control_and_an_adapted_model_are_compared_without_labels_or_the_extra_pipeline(
    tmp_path, monkeypatch, caplog
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    for name in ("mlflow", "dvc", "prefect"):
        monkeypatch.setitem(sys.modules, name, None)
    monkeypatch.setattr(mlflow, "_has_mlflow", cache(mlflow._has_mlflow.__wrapped__))
    monkeypatch.setattr(evaluate, "measure_gaps", lambda *_: pytest.fail("the domain gap was measured"))
    write_video("drive.mp4", pan(0))
    sections = PARAMS | {
        "data_sets": PARAMS["data_sets"] | {"camera": {"kind": "footage", "clip_frames": 4}},
        "recipes": {
            "adapted": {"network": "tiny", "method": {"name": "adabn", "batch_norm": {"batches": 1}}},
            "control": {"network": "tiny", "method": {"name": "supervised"}},
        },
    }
    paths, place = {"camera": {"videos": [str(tmp_path / "drive.mp4")]}}, Workspace(tmp_path)
    with_gap = check_params(yaml.safe_dump(sections), paths)
    sections["pairs"] = {"town": PARAMS["pairs"]["town"] | {"evaluation": {"domain_gap": False}}}
    params = check_params(yaml.safe_dump(sections), paths)
    assert params.pairs["town"].model_dump() == with_gap.pairs["town"].model_dump()  # which trainings record
    for recipe, panels in (("adapted", ["frame", "source model", "adapted"]), ("control", ["frame", "control"])):
        train_recipe(place, params, "town", recipe, 0, Runtime(device="cpu"))
        assert "no labels" in evaluate.score(place, params, "town", recipe, 0, "cpu")
        assert [*read_json(place.evaluation("town", recipe, 0) / "index.json")["strips"][0]["panels"]] == panels
    report = compare_pair(place, params, "town")
    assert [video.name for video in (report / "videos").iterdir()] == ["adapted.mp4"]
    assert color_of(read_comparison(place, params, "town"))["control"] == GRAY
    assert caplog.text.count("mlflow is not installed") == 1


@pytest.mark.parametrize(("in_training", "said"), [(1, []), (0, ["Hardly found: boat (0.0%)."])])
def test_a_class_of_a_scene_that_is_not_held_out_is_not_called_missing(monkeypatch, in_training, said):
    held_out, target = SimpleNamespace(size=(8, 8), shows=0), SimpleNamespace(shows=in_training)
    monkeypatch.setattr(changes, "segment_places", lambda _, domain, *rest: np.full((1, 1, 8, 8), domain.shows))
    for name in ("varied_frames", "_most_different"):
        monkeypatch.setattr(changes, name, lambda *_: [])
    model = replace(cf.load_model("street-lite0"), classes=("water", "boat"))
    assert describe(changes.Changes.of([model], held_out, [], target=target).classes) == said
