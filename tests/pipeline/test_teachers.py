"""Recipes whose teacher is another recipe, a model folder, or a folder of label images."""

import numpy as np
import pytest
import yaml
from helpers.toy_towns import SELF_TRAINING, TOWNS

from crossfade.core.errors import DownloadError, UserError
from crossfade.core.files import write_png
from crossfade.data.dataset import ClipDataset
from crossfade.methods.self_training import SelfTraining
from crossfade.models.checkpoint_io import load_model, read_description
from crossfade.models.shipped import model_path
from crossfade.pipeline import teachers
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.teachers import load_teacher
from crossfade.pipeline.train import stages_of, train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime
from crossfade.training.tracking.provenance import read_run

pytestmark = pytest.mark.slow

OFFLINE = {"offline": {"scales": [1.0], "start_weight": 0.5, "class_balance": 0.5}}
ETC = {"name": "etc", "batch_norm": {"batches": 1}, "distillation": {"teacher": "recipe", "classes": 1.0}}
PARAMS = TOWNS | {
    "recipes": {
        "adapted": {"network": "large", "method": SELF_TRAINING},
        "by_model": {
            "network": "small",
            "method": SELF_TRAINING | {"teacher": {"kind": "model", "folder": "street-lite0"}},
        },
        "offline": {
            "network": "small",
            "method": SELF_TRAINING | {"teacher": {"kind": "model", "folder": "street-lite0", **OFFLINE}},
        },
        "by_labels": {"network": "small", "method": SELF_TRAINING | {"teacher": {"kind": "labels", "folder": "mine"}}},
    },
    "continued": {
        "student": {"start": "adapted", "network": "small", "method": SELF_TRAINING | {"teacher": "recipe"}},
        "distilled": {"start": "adapted", "network": "small", "method": ETC},
        "in_place": {"start": "adapted", "network": TOWNS["networks"]["small"], "method": ETC},
    },
}


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    workspace, params = Workspace(tmp_path_factory.mktemp("project")), check_params(yaml.safe_dump(PARAMS))
    prepare_pair(workspace, params, "town")
    return workspace, params


def weights(folder) -> str:
    return read_description(folder)["weights"]["sha256"]


@pytest.mark.parametrize("recipe", ["student", "distilled"])
def test_a_small_network_learns_from_the_model_of_another_recipe(project, recipe, monkeypatch):
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    workspace, params = project
    folder = train_recipe(workspace, params, "town", recipe, 0, Runtime(device="cpu"))
    run = read_run(folder)
    assert run["pretrained"]["teacher"] == weights(workspace.model("town", "adapted", 0))
    assert run["pretrained"]["weights"]["sha256"] == weights(workspace.pretrained("town", "small", 0))
    assert load_model(folder).network.frame.embedding_channels == 8


def test_a_model_with_other_classes_teaches(project, monkeypatch):
    """The 19 classes of the model that comes with crossfade, for eleven."""
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    workspace, params = project
    pair = DomainPair.open(workspace, "town", params)
    assert (
        load_teacher(
            pair, params.recipe("by_model").method.other_teacher, model_path("street-lite0")
        ).network.frame.num_classes
        == 11
    )
    train_recipe(workspace, params, "town", "by_model", 0, Runtime(device="cpu"))


def test_a_network_that_is_stated_in_place_learns_without_a_pretraining(project):
    workspace, params = project
    assert stages_of(params, "in_place") == [("pretrain", "large"), ("adapt", "adapted"), ("adapt", "in_place")]
    runtime = Runtime(device="cpu", track=False)
    folder = train_recipe(workspace, params, "town", "in_place", 0, runtime)
    assert read_run(folder)["pretrained"] == {"teacher": weights(workspace.model("town", "adapted", 0))}
    assert load_model(folder).network.frame.embedding_channels == 8
    assert Run.adaptation(DomainPair.open(workspace, "town", params), params, "in_place", 0).is_done()


def test_a_teacher_that_cannot_be_downloaded_is_an_error(project, monkeypatch):
    def load(_):
        raise DownloadError("its weights cannot be downloaded: connect it once")

    monkeypatch.setattr(teachers, "load_model", load)
    with pytest.raises(DownloadError, match="connect it once"):
        train_recipe(*project, "town", "offline", 0, Runtime(device="cpu", track=False))


def test_the_labels_of_another_model_are_counted(project, monkeypatch):
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    workspace, params = project
    weighed = []
    monkeypatch.setattr(SelfTraining, "set_label_pixels", lambda _, pixels: weighed.append(pixels))
    train_recipe(workspace, params, "town", "offline", 1, Runtime(device="cpu"))
    clips = ClipDataset(DomainPair.open(workspace, "town", params).target)
    assert [sum(pixels) for pixels in weighed] == [len(clips) * 32 * 64]


def test_label_images_of_another_model_teach(project, monkeypatch):
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    workspace, params = project
    pair = DomainPair.open(workspace, "town", params)
    source = params.recipe("by_labels").method.other_teacher
    mine = workspace.root / "mine"
    with pytest.raises(UserError, match="there is no folder"):
        load_teacher(pair, source, None)
    write_png(mine / "nothing.png", np.zeros((48, 64), np.uint8))
    with pytest.raises(UserError, match=r"no PNG in .* has the name of a frame of 'camera', such as \w+\.png"):
        load_teacher(pair, source, None)
    frames = [frame.image for video in pair.target.videos for frame in video.frames]
    assert frames[1] == "train/0000.zip!rgb/0001.png"
    write_png(mine / "0001.png", np.zeros((48, 64), np.uint8))
    with pytest.raises(UserError, match=r"0001\.png has the name of several frames of 'camera'"):
        load_teacher(pair, source, None)
    (mine / "0001.png").unlink()
    write_png(mine / "0000/rgb/0001.png", np.full((48, 64), 3, np.uint8))
    write_png(mine / "0001/rgb/0002.png", np.full((24, 32), 4, np.uint8))  # of another size than the frame
    write_png(mine / "0001/rgb/0001.png", np.full((64, 48), 4, np.uint8))
    with pytest.raises(UserError, match=r"0001\.png has another aspect ratio than its frame"):
        load_teacher(pair, source, None)
    (mine / "0001/rgb/0001.png").unlink()
    clips = ClipDataset(load_teacher(pair, source, None).target, labels=True)
    assert [clips[k].names[0] for k in range(len(clips))] == ["train/0000/1", "train/0001/2"]
    assert [clips[k].labels.unique().tolist() for k in range(len(clips))] == [[3], [4]]
    folder = train_recipe(workspace, params, "town", "by_labels", 0, Runtime(device="cpu"))
    before = read_run(folder)["pretrained"]["teacher"]
    write_png(mine / "0001/rgb/0002.png", np.full((48, 64), 5, np.uint8))
    assert load_teacher(pair, source, None).sha256 != before


def test_a_recipe_that_is_taught_by_another_comes_after_it():
    recipes = PARAMS["recipes"] | {"student": {"network": "small", "method": SELF_TRAINING | {"teacher": "recipe"}}}
    with pytest.raises(UserError, match=r"recipes\.student\.method: .* move this recipe to `continued`"):
        check_params(yaml.safe_dump(PARAMS | {"recipes": recipes, "continued": {}}))
