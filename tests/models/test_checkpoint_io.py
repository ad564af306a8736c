"""A model is rebuilt from its folder alone, and refused with a sentence where it does not fit."""

import json

import pytest
import torch

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.data.label_space import load_label_space
from crossfade.models.checkpoint_io import halve_model, is_whole, load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig

PARAMETERS = VideoNetworkConfig(
    frame=FrameModelConfig(kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=16, skip_channels=8),
    temporal="fusion",
)


@pytest.fixture
def saved(tmp_path):
    torch.manual_seed(0)
    network = build_video_network(PARAMETERS, 11).eval()
    save_model(tmp_path / "model", network, PARAMETERS, load_label_space("camvid11"), (64, 96), rule="last")
    return tmp_path / "model", network


def test_round_trip(saved):
    folder, network = saved
    model = load_model(folder, load_label_space("camvid11"))
    image = torch.rand(1, 2, 3, 64, 96)
    with torch.no_grad():
        assert torch.equal(model.network.unroll(image, {}).logits, network.unroll(image, {}).logits)
    assert model.size == (64, 96)
    assert model.classes[0] == "sky"
    assert model.description["rule"] == "last"


def test_other_label_space(saved):
    with pytest.raises(UserError, match=r"camvid11.*not 'cityscapes19'"):
        load_model(saved[0], load_label_space("cityscapes19"))


def test_a_tensor_that_is_too_large_for_float16_is_not_halved(saved, tmp_path):
    model = load_model(saved[0])
    torch.nn.init.constant_(next(model.network.parameters()), 1e5)
    save_model(tmp_path / "large", model.network, model.config, load_label_space("camvid11"), model.size)
    halve_model(tmp_path / "large", tmp_path / "half")
    assert (next(load_model(tmp_path / "half").network.parameters()) == 1e5).all()


def test_damaged_weights(saved):
    weights = saved[0] / "model.safetensors"
    assert is_whole(saved[0])
    weights.write_bytes(weights.read_bytes()[:-100])
    assert not is_whole(saved[0])
    with pytest.raises(UserError, match="damaged"):
        load_model(saved[0])
    with pytest.raises(UserError, match="damaged"):
        halve_model(saved[0], saved[0].with_name("half"))


@pytest.mark.parametrize("value", [float("nan"), float("inf")])
def test_weights_that_are_not_finite_are_neither_written_nor_loaded(saved, tmp_path, value, monkeypatch):
    folder, network = saved
    torch.nn.init.constant_(next(network.parameters()), value)
    sentence = r"because 1 of \d+ tensors .* are not finite \(the first: frame\."
    with pytest.raises(UserError, match=f"new is not written, {sentence}"):
        save_model(tmp_path / "new", network, PARAMETERS, load_label_space("camvid11"), (64, 96))
    assert not (tmp_path / "new").exists()
    with monkeypatch.context() as patch:
        patch.setattr("crossfade.models.checkpoint_io.check_finite", lambda *_: None)  # as older versions wrote them
        save_model(folder, network, PARAMETERS, load_label_space("camvid11"), (64, 96))
    with pytest.raises(UserError, match=f"model.safetensors is not used, {sentence}"):
        load_model(folder)


def test_weights_of_another_network(saved):
    description = saved[0] / "model.json"
    raw = read_json(description)
    raw["model"]["frame"]["channels"] = 24
    description.write_text(json.dumps(raw))
    with pytest.raises(UserError, match="do not match the network"):
        load_model(saved[0])


@pytest.mark.parametrize(
    ("entry", "value", "words"),
    [
        ("size", ["64", "many"], "size.1"),
        ("size", 64, "size"),
        ("classes", {"sky": 0}, "classes"),
        ("classes", ["sky"], "there are 1 classes and 11 colors"),
        ("colors", [[1, 2, 300]] * 11, "colors.0.2"),
        ("weights", "model.safetensors", "weights"),
        ("model", [], "model"),
        ("model", {"frame": "deeplab"}, "model.frame"),
        ("checkpoint", "last", "checkpoint"),
        ("format", "two", "format"),
    ],
)
def test_a_description_that_was_edited_is_refused(saved, entry, value, words):
    description = saved[0] / "model.json"
    description.write_text(json.dumps(read_json(description) | {entry: value}))
    with pytest.raises(UserError, match=rf"model\.json: .*{words}"):
        load_model(saved[0])


def test_unreadable_description_is_refused(saved):
    description = saved[0] / "model.json"
    whole = read_json(description)
    description.write_text(json.dumps({k: v for k, v in whole.items() if k != "colors"}))
    with pytest.raises(UserError, match="has no entry 'colors'"):
        load_model(saved[0])
    whole["model"]["tempo"] = 1
    description.write_text(json.dumps(whole))
    with pytest.raises(UserError, match=r"model\.tempo'; .* another version"):
        load_model(saved[0])


def test_not_a_model(tmp_path):
    with pytest.raises(UserError, match="is not a model"):
        load_model(tmp_path)
