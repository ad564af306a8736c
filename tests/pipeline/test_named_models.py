"""Names of models: those trained in a project, and the tiny one."""

import pytest
import torch
import yaml
from helpers.library_models import save_library_model
from helpers.toy_towns import TOWNS

from crossfade.core.errors import UserError
from crossfade.data.label_space import load_label_space
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.third_party import load_own_model, trained_own_model
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.named_models import load_named_model, model_folder, named_models
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow


@pytest.fixture
def workspace(tmp_path):
    """A project with one trained model."""
    workspace = Workspace(tmp_path)
    config = VideoNetworkConfig(
        frame={
            "kind": "deeplab",
            "encoder": "test_efficientnet",
            "pretrained": False,
            "channels": 8,
            "skip_channels": 4,
        }
    )
    network, space = build_video_network(config, 11), load_label_space("camvid11")
    save_model(workspace.model("street", "stcl", 0), network, config, space, (64, 96))
    return workspace


def test_trained_models_are_found_by_name_and_by_folder(workspace):
    assert list(named_models(workspace)) == [
        "street/stcl/seed-0",
        "street-dinov2",
        "street-dinov2-base",
        "street-lite0",
        "tiny-random",
    ]
    folder = workspace.model("street", "stcl", 0)
    assert model_folder("street/stcl/seed-0", workspace) == folder
    assert load_named_model("street/stcl/seed-0", workspace).size == (64, 96)
    assert load_named_model(folder).size == (64, 96)


def test_the_tiny_model_is_the_same_every_time_and_leaves_the_generator_alone():
    import torch

    torch.manual_seed(5)
    expected = torch.rand(1)
    torch.manual_seed(5)
    first, second = load_named_model("tiny-random").network, load_named_model("tiny-random").network
    assert torch.equal(torch.rand(1), expected)
    other = second.state_dict()
    assert all(torch.equal(value, other[key]) for key, value in first.state_dict().items())


def test_a_model_for_other_classes_says_how_they_are_converted(workspace):
    with pytest.raises(UserError, match="as `start` of a network in"):
        load_model(workspace.model("street", "stcl", 0), load_label_space("cityscapes19"))


def test_a_folder_that_is_no_model_does_not_hide_one_that_comes_with_crossfade(workspace, monkeypatch):
    monkeypatch.chdir(workspace.root)
    (workspace.root / "street-lite0").mkdir()
    assert load_named_model("street-lite0", workspace).label_space == "cityscapes19"


def test_unknown_names_are_explained(workspace, tmp_path):
    with pytest.raises(UserError, match="did you mean 'tiny-random'"):
        load_named_model("tiny-randm", workspace)
    with pytest.raises(UserError, match="did you mean 'street/stcl/seed-0'"):
        load_named_model("street/stlc/seed-0", workspace)
    with pytest.raises(UserError, match="is not a model folder"):
        load_named_model(tmp_path, workspace)
    with pytest.raises(UserError, match=r"no model has been trained in .*: change to a project that has run"):
        load_named_model("street/stcl/seed-0", Workspace(tmp_path / "elsewhere"))


def test_a_network_starts_from_a_model_of_another_library(tmp_path, monkeypatch):
    """Named by its folder in params.yaml; its classes are converted by their names."""
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    classes = [name.title() for name in reversed(load_label_space("camvid11").classes)]
    folder = save_library_model(tmp_path / "mine", "segformer", classes)
    recipe = {"network": "mine", "method": {"name": "supervised"}, "training": {"steps": 0}}
    params = TOWNS | {"networks": {"mine": {"start": "mine"}}, "recipes": {"source_only": recipe}}
    place = Workspace(tmp_path)
    checked = check_params(yaml.safe_dump(params), root=tmp_path)
    trained = load_model(train_recipe(place, checked, "town", "source_only", 0, Runtime(device="cpu")))
    start = load_own_model(str(folder))
    back = trained_own_model(start, trained.network).network.state_dict()
    assert trained.label_space == "camvid11"
    assert any(not torch.equal(value, back[name]) for name, value in start.network.state_dict().items())
    assert model_folder(folder, place) == next(place.artifacts.glob("own/*"))  # written once
