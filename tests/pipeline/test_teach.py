"""The stages `teach` and `label`, and the recipes that learn from their pseudo-labels."""

import shutil
from pathlib import Path

import pytest
import yaml
from helpers.small_adaptation import TEACHER
from helpers.toy_towns import SELF_TRAINING, TOWNS

from crossfade.config.schema import check_params
from crossfade.errors import UserError
from crossfade.io.files import read_json
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.train import adapt, train_recipe
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.tracking.provenance import read_run
from crossfade.training.config import Runtime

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


def test_without_pseudo_labels_a_recipe_fails_unless_the_graph_is_that_of_an_earlier_release(workspace):
    shutil.rmtree(workspace.pseudo_labels("town", "vit", "small", 0))
    shutil.copy(Path(__file__).parents[2] / "dvc.yaml", workspace.root)
    with pytest.raises(UserError, match="holds no pseudo-labels: run the stages `teach` and `label` first"):
        adapt(workspace, params_with(), "town", "frames", 0, CPU)
    (workspace.root / "dvc.yaml").write_text("stages: {}")
    assert (
        "crossfade update" in read_json(adapt(workspace, params_with(), "town", "frames", 0, CPU) / LEFT_OUT)["reason"]
    )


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
