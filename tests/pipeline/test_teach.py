"""The stages `teach` and `label`, and the recipes that learn from their pseudo-labels."""

import shutil
from pathlib import Path

import pytest
import yaml
from helpers.small_adaptation import TEACHER
from helpers.toy_towns import SELF_TRAINING, TOWNS

from crossfade.core.errors import DownloadError, UserError
from crossfade.core.files import read_json
from crossfade.media.thumbnails import thumbnail, to_text
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.offline import runnable_recipe
from crossfade.pipeline.teach import teach
from crossfade.pipeline.train import adapt, train_recipe
from crossfade.pipeline.workspace import LEFT_OUT, STAND_IN, Workspace
from crossfade.teachers.answers.file import Answer, write_answers
from crossfade.teachers.config import OfflineConfig
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.teach import fitted_version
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


def test_the_stage_teach_learns_from_a_file_of_answers_and_follows_its_changes(workspace):
    params, folder = params_with(answers="answers.json"), workspace.teacher("town", "vit", 0)
    target = indexed_pair(workspace, params, "town").target
    picture = to_text(thumbnail(target.manifest.image(target.videos[0].frames[1].image)))
    for count in (1, 2):
        answers = [Answer(video="drive.mp4", x=0.5, y=k / 2, label="sky", picture=picture) for k in range(count)]
        write_answers(workspace.root / "answers.json", answers)
        teach(workspace, params, "town", "vit", 0, CPU)
        assert f"{count} answer" in load_model(folder).description["learned_from"]["sky"]


def test_without_pseudo_labels_a_recipe_fails_unless_the_graph_is_that_of_an_earlier_release(workspace):
    shutil.rmtree(workspace.pseudo_labels("town", "vit", "small", 0))
    shutil.copy(Path(__file__).parents[2] / "dvc.yaml", workspace.root)
    with pytest.raises(UserError, match="holds no pseudo-labels: run the stages `teach` and `label` first"):
        adapt(workspace, params_with(), "town", "frames", 0, CPU)
    (workspace.root / "dvc.yaml").write_text("stages: {}")
    assert (
        "crossfade update" in read_json(adapt(workspace, params_with(), "town", "frames", 0, CPU) / LEFT_OUT)["reason"]
    )


MODEL = {"kind": "model", "folder": "street-lite0", "frames": 2, "averaging": {"scales": [0.25]}}


def test_a_model_labels_inside_the_training_if_the_graph_is_that_of_an_earlier_release(workspace, caplog):
    (workspace.root / "dvc.yaml").write_text("stages: {}")
    (workspace.root / "params.yaml").write_text(yaml.safe_dump(RAW | {"teachers": {"vit": MODEL}}))
    declared = read_params(workspace.root / "params.yaml", ["pairs.town", "networks", "adaptation", "recipes.frames"])
    teacher = read_run(adapt(workspace, declared, "town", "frames", 0, CPU))["parameters"]["recipe"]["method"][
        "teacher"
    ]
    assert (teacher["folder"], teacher["offline"]["frames"]) == ("street-lite0", 2)
    assert "crossfade update" in caplog.text


@pytest.mark.parametrize(
    ("experiment", "offline"),
    [
        ("footage", {"scales": [1.0], "edges": 5, "surfaces_only": True, "frames": 45, "class_balance": 0.25}),
        ("footage_source_free", {"scales": [1.25], "edges": 5, "surfaces_only": True, "frames": 45}),
        ("panel", {"scales": [2.5], "frames": 24}),
    ],
)
def test_with_such_a_graph_experiments_have_their_released_settings(experiment, offline, tmp_path):
    (tmp_path / "dvc.yaml").write_text("stages: {}")
    params = check_params(experiment_text(experiment))
    recipe = runnable_recipe(tmp_path, params, "second_round", next(iter(params.pairs.values())).size)
    assert recipe.method.offline == OfflineConfig(
        **{"flip": False, "start_weight": 0.25, "class_balance": 0.5} | offline
    )


@pytest.mark.parametrize(("missing", "fitted"), [(1, "street-dinov2"), (2, "none")])
def test_a_smaller_model_takes_the_place_of_one_that_cannot_be_downloaded(missing, fitted, workspace, monkeypatch):
    def fit(config, *_):
        if config.folder in ("street-dinov2-base", "street-dinov2")[:missing]:
            raise DownloadError("there is no network")

    monkeypatch.setattr(ModelTeacher, "fit", fit)
    teacher = {"kind": "model", "folder": "street-dinov2-base", "optional": True}
    params = check_params(yaml.safe_dump(RAW | {"teachers": {"vit": teacher}}))
    assert fitted_version(teach(workspace, params, "town", "vit", 0, CPU)) == fitted
    assert (workspace.teacher("town", "vit", 0) / STAND_IN).is_file()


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
