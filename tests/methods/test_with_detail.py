"""Training the network with a detail branch: in the trainer, and as the recipes of a stored project."""

import shutil
from dataclasses import replace

import numpy as np
import pytest
import torch
import yaml
from helpers.toy_frames import decoded
from helpers.toy_towns import TOWNS
from helpers.toy_video import CLASSES, video_on_disk

from crossfade.core.errors import UserError
from crossfade.core.migrations.params import PRESETS, upgraded_params
from crossfade.core.results import checksums
from crossfade.core.yaml_files import parse
from crossfade.data.clip import Clip
from crossfade.data.dataset import ClipDataset
from crossfade.data.transforms.zoomed_crop import Uncropped
from crossfade.methods import build_method, method_config
from crossfade.methods.components.mic_parts import RareClassConfig, rare_class_weights
from crossfade.methods.components.whole_frames import WholeFrames
from crossfade.models.checkpoint_io import load_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.precision import FastestProducts, Precision
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.label import label
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains, with_pseudo_labels
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

TINY = {"encoder": "test_vit", "pretrained": False, "channels": 16}
SHORT = {"steps": 2, "batch": 2, "crop": [32, 32]}
STORED = parse(PRESETS.read_text("utf-8"))["recipes"]
RECIPE = STORED["detail_stcl"]


def network(**options):
    torch.manual_seed(0)
    return build_video_network(VideoNetworkConfig(frame={"kind": "detailed_vit", **TINY, **options}), len(CLASSES))


def test_frames_keep_their_shape_and_are_never_smaller_than_the_crop(tmp_path):
    tall = video_on_disk(tmp_path, size=(96, 24)).at((64, 128))
    shapes = [
        tuple(ClipDataset(tall, labels=True, crop=crop)[0].labels.shape[-2:]) for crop in (None, (32, 32), (64, 64))
    ]
    assert shapes == [(64, 128), (192, 32), (384, 64)]


def test_a_crop_has_the_features_of_its_place_in_the_whole_frame(tmp_path, monkeypatch):
    monkeypatch.setattr(FrozenViT, "encode", lambda self, image: {16: torch.nn.functional.avg_pool2d(image, 16)})
    domain, sizes = video_on_disk(tmp_path), ((128, 192), (192, 128))
    frames = [decoded(ClipDataset(domain.at(size), labels=True)[3]) for size in sizes] * 4
    whole, batch = WholeFrames(network(shrink=2.0)), Clip(torch.zeros(8), None, {}, ("a", "b") * 4, uncropped=frames)
    given, labels, patches = whole.sample(Uncropped.of(frames, (64, 64)), whole.encoded(batch))
    assert (given[16] - torch.nn.functional.avg_pool2d(given[1], 32)).abs().max() < 0.03
    assert len(given[1].unique(dim=0)) > 1
    assert (given[1].argmax(1) == labels)[labels < 3].float().mean() > 0.95  # the classes are red, green and blue
    plain = (patches.labels == patches.labels[:, :1, :1]).flatten(1).all(1)
    assert torch.equal(patches.features[plain].argmax(1), patches.labels[plain, 0, 0])
    assert len(patches.features.unique(dim=0)) > given[16][0, 0].numel()  # from beyond the crop


def test_stcl_encodes_a_whole_frame_once_and_resumes_exactly(tmp_path, monkeypatch):
    domain, sizes, encode, hashes = video_on_disk(tmp_path, 2).at((64, 96)), [], FrozenViT.encode, []
    monkeypatch.setattr(FrozenViT, "encode", lambda *given: sizes.append(given[1].shape[-2:]) or encode(*given))
    trainer = Trainer(
        TrainingConfig(**RECIPE["training"] | SHORT | {"steps": 3}), Runtime(device="cpu", checkpoint_every=2)
    )
    for first in (0, 2):
        method = build_method(method_config(RECIPE["method"]), network(), CLASSES)
        domains = with_pseudo_labels(method, Domains(domain, domain, (9, 9, 1, 0)), replace(domain, taught=True), True)
        assert trainer.fit(method, domains, checkpoints=tmp_path / "checkpoints") == first
        hashes.append(module_hash(method.deployed()))
        max((tmp_path / "checkpoints").glob("*.ckpt")).unlink()
    assert hashes[0] == hashes[1] != module_hash(network())
    assert sizes.count((64, 96)) == 2 + 2  # each of two frames, in each training


def test_features_of_an_encoder_that_learns_are_not_cached():
    with pytest.raises(UserError, match="without trained_blocks"):
        build_method(method_config(RECIPE["method"]), network(trained_blocks=1), CLASSES)


@pytest.mark.skipif(not Precision.fastest(torch.device("cpu")).int8, reason="this CPU has no int8")
def test_frozen_layers_compute_in_int8_and_those_after_them_learn():
    frame, image = network(trained_blocks=1).frame, torch.rand(1, 3, 32, 32)
    exact = frame.encode(image)[16]
    with FastestProducts(frame):
        rounded = frame.encode(image)[16]
    rounded.square().mean().backward()
    assert 0 < (rounded - exact).abs().mean() < 0.05 * exact.abs().mean()
    assert frame.coarse.encoder.blocks[-1].attn.qkv.weight.grad.any()


def experiment(network, recipe, **more):
    teacher = {"preset": "dinov2_names", "names": None, "regions": None, "towns": 0, "size": [48, 64], "frames": 2}
    teacher |= {"encoder": "test_vit", "pretrained": False, "head": {"source_steps": 2, "target_steps": 1, "batch": 16}}
    memory = {"preset": "dinov2_memory", "start": "own", "network": "fine", "method": {"steps": 2}}
    sections = {
        "networks": {"fine": {"preset": network, **TINY, "shrink": 1.5, "pretraining": {"training": SHORT}} | more},
        "teachers": {"dinov2": teacher},
        "recipes": {"own": {"network": "fine", "training": SHORT, **recipe}},
        "continued": {} if "temporal" in recipe else {"fast": memory},
    }
    return yaml.safe_dump(upgraded_params(TOWNS | sections))


@pytest.mark.parametrize(
    ("text", "last"),
    [
        (experiment("dinov2_detail", {"preset": "detail_stcl"}), "fast"),
        (
            experiment("dinov2_base_detail", {"preset": "base_detail_stcl", "temporal": "fusion"}, trained_blocks=1),
            "own",
        ),
        (experiment("dinov2_detail", {"preset": "detail_source"}), "own"),
    ],
    ids=["with a memory", "as on a GPU", "the control"],
)
def test_a_project_pretrains_and_adapts_it(tmp_path, monkeypatch, text, last):
    monkeypatch.setattr("crossfade.inference.motion._edge_error", lambda *_: 0.0)
    (tmp_path / "params.yaml").write_text(text)
    workspace, params = Workspace(tmp_path), read_params(tmp_path / "params.yaml")
    model = load_model(train_recipe(workspace, params, "town", last, 0, Runtime(device="cpu")))
    pretrained = load_model(workspace.pretrained("town", "fine", 0))
    assert pretrained.checkpoint["which"] == "step 2"
    assert module_hash(pretrained.network.frame.detail) != module_hash(model.network.frame.detail)
    assert (model.network.memory is not None) == (last == "fast")
    assert "mIoU" in score(workspace, params, "town", last, 0)


def test_the_stage_label_needs_only_the_parameters_that_it_declares(tmp_path):
    (file := tmp_path / "params.yaml").write_text(experiment("dinov2_detail", {"preset": "detail_stcl"}))
    workspace, runtime = Workspace(tmp_path), Runtime(device="cpu")
    train_recipe(workspace, read_params(file), "town", "own", 0, runtime)
    first = checksums(folder := workspace.pseudo_labels("town", "dinov2", "fine", 0))
    shutil.rmtree(folder)
    label(workspace, read_params(file, only=["pairs.town", "teachers.dinov2"]), "town", "dinov2", "fine", 0, runtime)
    assert checksums(folder) == first


def test_a_mistake_in_a_networks_own_pretraining_is_located():
    with pytest.raises(UserError, match=r"networks\.fine\.pretraining\.training.*step"):
        check_params(experiment("dinov2_detail", {"preset": "detail_stcl"}, pretraining={"training": {"step": 2}}))


@pytest.mark.parametrize("recipe", ["detail_source", "detail_stcl"])
@pytest.mark.parametrize("pixels", [0, 300])
def test_frames_without_an_object_or_with_a_small_one_have_a_fair_chance(recipe, pixels):
    objects, area = np.array([5000] * 60 + [pixels] * 140), 480 * 640
    config = RareClassConfig(**STORED[recipe]["method"]["rare_classes"])
    weights = rare_class_weights(np.stack([area - objects, objects], 1), area, config)
    assert (weights[60:].sum(), weights.sum()) == pytest.approx((0.35, 1.0), abs=0.001)
