"""The vote in a project: what the stages `candidates` and `label` store, and what a change repeats."""

import runpy
import shutil
from pathlib import Path

import pytest
import yaml
from helpers.small_adaptation import TEACHER
from helpers.toy_towns import TOWNS

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json
from crossfade.media.images import read_image
from crossfade.models.checkpoint_io import load_model
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.compare import read_comparison
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.fit import method_and_domains
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import run_stage, stages_of
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.vote import CANDIDATES
from crossfade.training.config import Runtime
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

NAMES = "town", "dinov2", "fine", 0


def params(recipe=(), **teacher):
    network = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    training = {"steps": 2, "batch": 2, "crop": [32, 32], "optimizer": {"frozen_stride": 0}}
    method = {"name": "mean_teacher", "teacher": {"kind": "pseudo_labels", "name": "dinov2"}}
    pretraining = {"method": {"name": "supervised", "dice_weight": 0.5}, "training": training}
    sections = {
        "networks": {"fine": network | {"pretraining": pretraining}},
        "teachers": {"dinov2": TEACHER | {"towns": 0, "frames": 2} | teacher},
        "recipes": {"own": {"network": "fine", "method": method, "training": training | {"steps": 1}, **dict(recipe)}},
    }
    return check_params(yaml.safe_dump(TOWNS | sections))


def labeled(place, **teacher):
    """Run the stages up to `label`, and return the last word of each folder that they have written."""

    def written():
        notes = (file for name in ("inputs.json", "run.json") for file in place.artifacts.glob(f"pretrained/**/{name}"))
        return {(file.parent.name.split(".")[-1], file.stat().st_mtime_ns) for file in notes}

    before, given = written(), params(**teacher)
    for stage in stages_of(given, "own")[:-1]:
        run_stage(place, given, "town", stage, 0, Runtime(device="cpu", track=False))
    return {name for name, _ in written() - before}


def weights(place):
    vote = read_json(place.pseudo_labels(*NAMES) / "labels.json").get("vote", {})
    return {name: each["weight"] for name, each in vote.items()}


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    prepare_pair(place := Workspace(tmp_path_factory.mktemp("project")), params(), "town", 1)
    assert labeled(place) == {"fine", "teacher", "restyled", "predictions", "regions", "labels"}
    return place.root


@pytest.fixture
def place(made, tmp_path):
    return Workspace(shutil.copytree(made, tmp_path / "project"))


def test_a_candidates_student_is_kept_and_nothing_is_done_twice(place):
    models = place.candidates(*NAMES) / "restyled", place.pretrained("town", "fine", 0)
    assert len({module_hash(load_model(each).network) for each in models}) == 2
    assert labeled(place) == set()


def test_another_count_repeats_only_the_labels(place):
    assert labeled(place, vote={"time_decay": 0.5}) == {"labels"}


def test_a_students_training_is_what_the_settings_say_and_otherwise_the_pretraining(place):
    student = {"method": {"name": "mean_teacher", "recolor": 0.25}, "training": {"steps": 1}}
    assert "recolored" in labeled(place, vote={"candidates": ["recolored"], "students": {"recolored": student}})
    given = read_json(place.candidates(*NAMES) / "recolored/run.json")["parameters"]
    assert [given["method"][key] for key in ("name", "recolor", "dice_weight")] == ["mean_teacher", 0.25, 0.5]
    assert [given["training"][key] for key in ("steps", "crop", "seed_offset")] == [1, [32, 32], 1]
    with pytest.raises(UserError, match=r"teachers\.dinov2\.vote\.students\.restyled.*training.*step"):
        labeled(place, vote={"students": {"restyled": student | {"training": {"step": 1}}}})


@pytest.mark.parametrize("start_from", ["source_model", "best_student"])
def test_a_recipe_says_where_it_starts_and_its_pseudo_labels_carry_the_anchor(place, start_from):
    file, given = place.pseudo_labels(*NAMES) / "labels.json", params({"start_from": start_from})
    write_json(file, read_json(file) | {"best_student": "restyled", "teacher_share": 0.125})
    run = Run.adaptation(indexed_pair(place, given, "town"), given, "own", 0)
    student, source_model = place.candidates(*NAMES) / "restyled", place.pretrained("town", "fine", 0)
    start = student if start_from == "best_student" else source_model
    assert run.pretrained["weights"] == load_model(start).description["weights"]
    assert (run.method, run.facts()["parameters"]["recipe"]["method"]["anchor"]) == (given.recipes["own"].method, 0.125)
    method, _ = method_and_domains(run, Trainer(run.training, Runtime(device="cpu")))
    assert method.target_needs.labeled_share < 1  # so weak an anchor lets it label further frames


def test_another_teacher_trains_no_student(place):
    assert labeled(place, source_frames=2) == {"teacher", "predictions", "regions", "labels"}


def test_without_a_vote_the_teacher_labels_alone(place):
    assert labeled(place, vote=None) == {"predictions", "labels"}
    assert weights(place) == {}
    assert [file.name for file in place.candidates(*NAMES).rglob("*.*")] == ["inputs.json"]


def test_new_rules_of_the_vote_renew_the_labels_of_a_teacher_without_names(place, monkeypatch):
    monkeypatch.setattr("crossfade.pipeline.candidates.VOTING", 1000)
    assert labeled(place) == {"predictions", "regions", "labels"}


def test_damaged_probabilities_are_computed_again(place):
    min(place.candidates(*NAMES).rglob("*.zip")).write_bytes(b"PK")
    assert labeled(place) == {"predictions"}


def test_labels_need_the_stage_candidates(place):
    shutil.rmtree(place.candidates(*NAMES))
    with pytest.raises(UserError, match="run dvc repro candidates@town-dinov2-fine-0 first"):
        run_stage(place, params(), "town", ("label", "dinov2", "fine"), 0, Runtime(device="cpu", track=False))


def test_further_frames_do_not_grow_the_cache_of_the_students(place):
    before = {*place.predictions.glob("features/*")}
    assert "labels" in labeled(place, label_every=1)
    assert {*place.predictions.glob("features/*")} == before


def test_the_source_models_encoder_judges_the_regions_for_a_teacher_without_one(place, monkeypatch):
    monkeypatch.setattr("crossfade.pipeline.candidates.FoundationTeacher", type("Other", (), {}))
    shutil.rmtree(folder := place.candidates(*NAMES) / "regions")
    assert "regions" in labeled(place)
    assert read_json(folder / "disputes.json")["regions"]


def test_a_doubt_reaches_the_output_the_preview_and_the_comparison(place, monkeypatch, capsys):
    folder, heights = place.pseudo_labels(*NAMES), []
    shutil.rmtree(folder)
    for count in (0, 1):
        monkeypatch.setattr("crossfade.pipeline.label.open_doubts", lambda found, _, count=count: found.regions[:count])
        labeled(place)
        assert capsys.readouterr().out.count("are disputed") == count
        heights.append(len(read_image(folder, "teacher_preview.jpg")))
        run_stage(place, params(), "town", ("adapt", "own"), 0, Runtime(device="cpu", track=False))
        shutil.rmtree(folder)  # the later stages may run on another machine
        score(place, params(), "town", "own", 0)
        assert sum("are disputed" in note for note in read_comparison(place, params(), "town").notes) == count
        shutil.rmtree(place.model("town", "own", 0))
    assert heights[0] < heights[1]


def test_the_example_adds_a_candidate(place, monkeypatch):
    vote = {"candidates": ["multi_scale"]}
    with pytest.raises(UserError, match=r"teachers\.dinov2\.vote.*multi_scale"):
        params(vote=vote)
    monkeypatch.setitem(CANDIDATES, "multi_scale", None)  # so that it is removed after the test
    runpy.run_path(str(Path(__file__).parents[3] / "examples/new_candidate.py"))
    assert labeled(place, vote=vote) == {"predictions", "regions", "labels"}
    assert weights(place) == {"multi_scale": 1.0}
