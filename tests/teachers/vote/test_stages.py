"""The vote in a project: what the stages `candidates` and `label` store, and what a change repeats."""

import runpy
import shutil
from pathlib import Path

import pytest
import yaml
from helpers.small_adaptation import TEACHER
from helpers.toy_towns import TOWNS

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.media.images import read_image
from crossfade.models.checkpoint_io import load_model
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.compare import read_comparison
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import run_stage, stages_of
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.vote import CANDIDATES
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

NAMES = "town", "dinov2", "fine", 0


def params(**teacher):
    network = {"preset": "dinov2_detail", "encoder": "test_vit", "pretrained": False, "channels": 16}
    sections = {
        "networks": {"fine": network | {"pretraining": {"training": {"steps": 2, "crop": [32, 32]}}}},
        "teachers": {"dinov2": TEACHER | {"towns": 0, "frames": 2} | teacher},
        "recipes": {"own": {"network": "fine", "preset": "detail_stcl", "training": {"steps": 1, "crop": [32, 32]}}},
    }
    return check_params(yaml.safe_dump(TOWNS | sections))


def labeled(place, **teacher):
    """Run the stages up to `label`, and return the last word of each folder that they have written."""

    def written():
        notes = (file for name in ("inputs.json", "run.json") for file in place.artifacts.glob(f"pretrained/**/{name}"))
        return {(file.parent.name.split(".")[-1], file.stat().st_mtime_ns) for file in notes}

    before, given = written(), params(**teacher)
    for stage in stages_of(place, given, "own")[:-1]:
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
    assert labeled(place, vote={"sharpness": 0.0}) == {"labels"}
    assert weights(place) == dict.fromkeys(["teacher", "refined_teacher", "source_model", "restyled"], 0.25)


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


def test_a_graph_without_the_stage_gets_the_same_labels_and_no_files_that_it_does_not_declare(place):
    shutil.rmtree(folder := place.candidates(*NAMES))
    (place.root / "dvc.yaml").write_text("stages: {teach: {cmd: python -m stages.teach}}")
    assert labeled(place) == set()
    assert not folder.exists()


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
