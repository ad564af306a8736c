"""A head on a frozen transformer learns from cached features: by itself, and as a recipe of a project."""

from dataclasses import replace
from unittest.mock import Mock

import pytest
import torch
import yaml
from helpers.toy_network import toy_video
from helpers.toy_towns import TOWNS
from helpers.toy_video import CLASSES, scene, video_on_disk

from crossfade.core.errors import DownloadError, UserError
from crossfade.data.dataset import ClipDataset
from crossfade.methods import build_method
from crossfade.models.checkpoint_io import load_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import encoder_weights
from crossfade.models.frame.base import upsample
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

NETWORK = {"kind": "frozen_vit", "encoder": "test_vit", "pretrained": False}
TEACHER = {"kind": "pseudo_labels", "name": "any"}


@pytest.mark.parametrize("teacher", [None, TEACHER])
def test_each_frame_is_encoded_once_and_only_the_head_learns(tmp_path, monkeypatch, teacher):
    domain, calls, encode = video_on_disk(tmp_path).at((128, 192)), [], FrozenViT.encode
    monkeypatch.setattr(FrozenViT, "encode", lambda *given: calls.append(1) or encode(*given))
    network = build_video_network(VideoNetworkConfig(frame=NETWORK), len(CLASSES))
    before = module_hash(network.frame.encoder)
    method = build_method("frozen_head", network, CLASSES, teacher=teacher, steps=30, source_weight=0.0)
    config = TrainingConfig(steps=0, batch=3, optimizer={"frozen_stride": 4})
    Trainer(config, Runtime(device="cpu")).fit(method, Domains(domain, replace(domain, taught=True)))
    assert (len(calls), module_hash(network.frame.encoder), method.kept_step(0)) == (8, before, 30)
    predicted = upsample(network.frame(ClipDataset(domain)[7].now).logits, (32, 48))[0].argmax(0)
    assert (predicted == torch.from_numpy(scene(7))).float().mean() > 0.9


def test_its_losses_reach_the_tracker(tmp_path):
    domain, tracker = video_on_disk(tmp_path).at((128, 192)), Mock()
    method = build_method("frozen_head", build_video_network(VideoNetworkConfig(frame=NETWORK), 4), CLASSES, steps=30)
    Trainer(TrainingConfig(steps=0), Runtime(device="cpu"), tracker).fit(method, Domains(domain, domain))
    curve = {call.args[1]: call.args[0]["loss/total"] for call in tracker.metrics.call_args_list}
    assert [*curve] == [10, 20, 30]
    assert curve[30] < curve[10]


def test_another_network_is_refused():
    with pytest.raises(UserError, match="trains networks of the kind frozen_vit"):
        build_method("frozen_head", toy_video("none"), [*CLASSES, "fifth"])


def experiment(network, **continued):
    teacher = {"preset": "dinov2_names", "names": None, "regions": None, "towns": 0, "size": [48, 64], "frames": 2}
    teacher |= {"encoder": "test_vit", "pretrained": False, "head": {"source_steps": 2, "target_steps": 1, "batch": 16}}
    recipe = {"preset": "dinov2_head", "network": "frozen", "method": {"steps": 3}}
    sections = {"networks": {"frozen": network}, "teachers": {"dinov2": teacher}, "recipes": {"dinov2_head": recipe}}
    return yaml.safe_dump(TOWNS | sections | {"continued": continued})


def test_a_project_pretrains_and_adapts_the_head(tmp_path, capsys):
    (tmp_path / "params.yaml").write_text(experiment(NETWORK | {"pretraining": {"name": "frozen_head", "steps": 2}}))
    workspace, params = Workspace(tmp_path), read_params(tmp_path / "params.yaml")
    adapted = load_model(train_recipe(workspace, params, "town", "dinov2_head", 0, Runtime(device="cpu")))
    pretrained = load_model(workspace.pretrained("town", "frozen", 0))
    assert (pretrained.checkpoint["which"], adapted.checkpoint["which"], adapted.steady) == ("step 2", "step 3", True)
    assert module_hash(pretrained.network) != module_hash(adapted.network)
    assert "learned from" in capsys.readouterr().out


@pytest.mark.parametrize("is_video", [True, False])
def test_a_project_adds_a_memory_to_the_head_unless_it_has_photos(tmp_path, monkeypatch, is_video):
    monkeypatch.setattr("crossfade.inference.motion._edge_error", lambda *_: 0.0 if is_video else 0.7)
    memory = {"preset": "dinov2_memory", "start": "dinov2_head", "network": "frozen"}
    (tmp_path / "params.yaml").write_text(experiment(NETWORK, fast=memory | {"method": {"steps": 2, "clips": 2}}))
    workspace, params = Workspace(tmp_path), read_params(tmp_path / "params.yaml")
    folder = train_recipe(workspace, params, "town", "fast", 0, Runtime(device="cpu"))
    said = score(workspace, params, "town", "fast", 0)
    assert ("mIoU" if is_video else "photos") in said
    if is_video:
        head, model = load_model(workspace.model("town", "dinov2_head", 0)), load_model(folder)
        assert model.network.memory is not None
        assert module_hash(model.network.frame) == module_hash(head.network.frame)
        assert check_params(experiment({"start": str(folder)})).networks["frozen"].temporal.kind == "none"


def test_without_a_connection_the_training_is_an_error(tmp_path, monkeypatch):
    def offline(*_, **__):
        raise DownloadError("there is no connection")

    monkeypatch.setattr(encoder_weights, "_download_weights", offline)
    network = {"kind": "frozen_vit", "pretraining": {"name": "frozen_head"}}
    (tmp_path / "params.yaml").write_text(experiment(network))
    workspace, params = Workspace(tmp_path), read_params(tmp_path / "params.yaml")
    with pytest.raises(DownloadError, match="there is no connection"):
        train_recipe(workspace, params, "town", "dinov2_head", 0, Runtime(device="cpu"))


def test_only_a_frozen_transformer_is_pretrained_on_cached_features():
    with pytest.raises(UserError, match=r"networks\.frozen\.pretraining is for the kind frozen_vit"):
        check_params(experiment({"kind": "deeplab", "pretraining": {"name": "frozen_head"}}))
