"""The stages `teach` and `label`, and the recipes that learn from their pseudo-labels."""

import shutil

import numpy as np
import pytest
import yaml
from helpers.quick_adaptation import write_video
from helpers.small_adaptation import TEACHER
from helpers.toy_towns import SELF_TRAINING, TOWNS

from crossfade.core.errors import DownloadError, UserError
from crossfade.core.files import read_json, write_json
from crossfade.media.thumbnails import thumbnail, to_text
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.teach import located_answers, teach
from crossfade.pipeline.train import adapt, train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import Answer, write_answers
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.teach import fitted_options
from crossfade.training.config import Runtime
from crossfade.training.tracking.provenance import read_run

pytestmark = pytest.mark.slow

CPU = Runtime(device="cpu")
TAUGHT = {"kind": "pseudo_labels", "name": "vit", "class_balance": 0.25}
STCL = {"name": "stcl", "teacher": TAUGHT, "batch_norm": {"batches": 1}}
RAW = TOWNS | {
    "teachers": {"vit": TEACHER | {"towns": 0, "frames": 2}},
    "recipes": {
        "clips": {"network": "small", "temporal": "fusion", "method": STCL},
        "frames": {"network": "small", "method": SELF_TRAINING | {"teacher": TAUGHT}},
    },
}


def params_with(**teacher):
    return check_params(yaml.safe_dump(RAW | {"teachers": {"vit": RAW["teachers"]["vit"] | teacher}}))


@pytest.fixture(scope="module")
def trained(tmp_path_factory):
    workspace = Workspace(tmp_path_factory.mktemp("project"))
    train_recipe(workspace, params_with(), "town", "clips", 0, CPU)
    return workspace


@pytest.fixture
def workspace(trained, tmp_path):
    return Workspace(shutil.copytree(trained.root, tmp_path / "project"))


def test_recipes_share_a_teacher_and_follow_its_changes(workspace):
    teacher, labels = workspace.teacher("town", "vit", 0), workspace.pseudo_labels("town", "vit", "small", 0)
    assert load_model(teacher).label_space == "camvid11"
    summary = read_json(labels / "labels.json")
    assert (summary["teacher"], summary["frames"]) == ("test_vit", 2)
    assert len(list(labels.glob("*.png"))) == 2 + summary["propagated"]
    written = (labels / "labels.json").stat().st_mtime_ns
    first = read_run(train_recipe(workspace, params_with(), "town", "frames", 0, CPU))["pretrained"]["teacher"]
    assert first == read_run(workspace.model("town", "clips", 0))["pretrained"]["teacher"]
    assert (labels / "labels.json").stat().st_mtime_ns == written
    again = train_recipe(workspace, params_with(frames=3, train_labels=1), "town", "frames", 0, CPU)
    assert read_run(again)["pretrained"]["teacher"] != first
    assert "with the labels of a few frames" in (teacher / "README.md").read_text()
    assert "whose teacher has read the labels of 1 frames" in (again / "README.md").read_text()


def answer_about(clip, manifest, **changes):
    picture = to_text(thumbnail(manifest.image(clip.frames[1].image)))
    return Answer(**{"video": "drive.mp4", "x": 0.5, "y": 0.5, "label": "sky", "picture": picture} | changes)


def test_answers_correct_the_teacher_that_was_fitted_without_them(workspace, monkeypatch):
    params, folder = params_with(answers="answers.json"), workspace.teacher("town", "vit", 0)
    target, before = indexed_pair(workspace, params, "town").target, load_model(folder).description["weights"]
    monkeypatch.delattr("crossfade.pipeline.teach.fit_teacher")
    for count in (1, 2, 0):
        answers = [answer_about(target.videos[0], target.manifest, y=k / 2) for k in range(count)]
        write_answers(workspace.root / "answers.json", answers)
        described = load_model(teach(workspace, params, "town", "vit", 0, CPU)).description
        assert f"{count} answer" in described["learned_from"]["sky"] if count else described["weights"] == before


def test_answers_that_cannot_be_used_are_explained_and_change_nothing(workspace, caplog):
    params, note = params_with(answers="answers.json"), workspace.teacher("town", "vit", 0) / "inputs.json"
    pair, written = indexed_pair(workspace, params, "town"), note.stat().st_mtime_ns
    scored = answer_about(pair.evaluation.videos[0], pair.target.manifest)
    write_answers(workspace.root / "answers.json", [scored, scored.model_copy(update={"label": "moon"})])
    teach(workspace, params, "town", "vit", 0, CPU)
    assert "1 because their frame is held out of training; 1 because there is no class 'moon'" in caplog.text
    assert note.stat().st_mtime_ns == written


def test_answers_find_held_out_frames_of_renamed_footage(tmp_path):
    frames = [np.roll(np.random.default_rng(0).integers(0, 256, (6, 8, 3), np.uint8), k, 1) for k in range(8)]
    write_video(tmp_path / "renamed", [np.kron(frame, np.ones((8, 8, 1), np.uint8)) for frame in frames])
    target = TOWNS["pairs"]["town"]["target"]
    raw = RAW | {
        "data_sets": TOWNS["data_sets"] | {target: {"kind": "footage"}},
        "optical_flow": TOWNS["optical_flow"] | {target: {"estimator": "dis"}},
        "teachers": {"vit": RAW["teachers"]["vit"] | {"answers": "answers.json"}},
    }
    workspace = Workspace(tmp_path)
    params = check_params(yaml.safe_dump(raw), {target: {"videos": str(tmp_path / "renamed")}})
    prepare_pair(workspace, params, "town", 1)
    pair = indexed_pair(workspace, params, "town")
    held_out = pair.evaluation.videos[0]
    seconds = held_out.frames[0].time
    by_path = Answer(video=str(tmp_path / "renamed"), seconds=seconds, x=0.5, y=0.5, label="sky")
    picture = to_text(thumbnail(pair.target.manifest.image(held_out.frames[0].image)))
    write_answers(
        tmp_path / "answers.json", [by_path, by_path.model_copy(update={"video": "/old", "picture": picture})]
    )
    places = [point.place for point in located_answers(pair, params, "vit").points.values()]
    assert [(clip.name, k) for clip, k in places] == [(held_out.name, 0)] * 2


def test_without_pseudo_labels_a_recipe_fails(workspace):
    shutil.rmtree(workspace.pseudo_labels("town", "vit", "small", 0))
    with pytest.raises(UserError, match="holds no pseudo-labels: run the stages `teach` and `label` first"):
        adapt(workspace, params_with(), "town", "frames", 0, CPU)


MODEL = {"kind": "model", "folder": "street-lite0", "frames": 2, "averaging": {"scales": [0.25]}}


def test_nothing_takes_the_place_of_a_teacher_that_cannot_be_downloaded(workspace, monkeypatch):
    def fit(*_):
        raise DownloadError("there is no network")

    monkeypatch.setattr(ModelTeacher, "fit", fit)
    params = check_params(yaml.safe_dump(RAW | {"teachers": {"vit": MODEL}}))
    with pytest.raises(DownloadError, match="there is no network"):
        teach(workspace, params, "town", "vit", 0, CPU)


def test_a_stored_teacher_loads_without_its_retired_options(tmp_path):
    options = {"kind": "foundation", "extra_source": "towns", "head": {"batch": 8, "lr": 0.001}}
    write_json(tmp_path / "teacher.json", {"options": options})
    assert fitted_options(tmp_path).head.batch == 8


def test_a_stored_folder_without_a_teacher_says_what_to_do(tmp_path):
    write_json(tmp_path / "teacher.json", {"options": None})
    with pytest.raises(UserError, match="none could be downloaded when it was written: delete it"):
        fitted_options(tmp_path)


def test_a_model_teaches_without_a_source(tmp_path):
    raw = RAW | {
        "pairs": {"town": TOWNS["pairs"]["town"] | {"source": "none"}},
        "networks": {"small": {"start": "street-lite0"}},
        "pretraining": TOWNS["pretraining"] | {"training": {"steps": 0}},
        "teachers": {"vit": MODEL},
    }
    workspace = Workspace(tmp_path)
    folder = train_recipe(workspace, check_params(yaml.safe_dump(raw)), "town", "frames", 0, CPU)
    assert read_json(workspace.pseudo_labels("town", "vit", "small", 0) / "labels.json")["teacher"] == "street-lite0"
    assert load_model(folder).description["weights"] != read_run(folder)["pretrained"]["weights"]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"teachers": {"vat": TEACHER}}, "did you mean 'vat'"),
        ({"teachers": {"vit": TEACHER | {"frame": 3}}}, "unknown key .*frame.*did you mean 'frames'"),
        ({"teachers": {"vit": TEACHER, "a b": TEACHER}}, "'a b' cannot be a name"),
    ],
)
def test_mistakes_in_teachers_are_said(change, message):
    with pytest.raises(UserError, match=message):
        check_params(yaml.safe_dump(RAW | change))
