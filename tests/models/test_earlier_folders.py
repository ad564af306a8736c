"""Model folders of earlier versions load."""

import json

import pytest
import torch
from safetensors.torch import load_file, save_file

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256
from crossfade.data.label_space import load_label_space
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network

DAVSS = {"kind": "davss", "width": 0.1, "interval": 3}


def as_formerly(folder, argument):
    """Rewrite a model folder with the keys of the first version: colours, network, motion, temporal.motion.*."""
    description = read_json(folder / "model.json")
    del description["format"]
    description["colours"] = description.pop("colors")
    description["model"]["network"] = description["model"].pop("frame")
    if argument is not None:
        description["model"]["temporal"]["motion"] = description["model"]["temporal"].pop("optical_flow")
    weights = load_file(str(folder / "model.safetensors"))
    renamed = {key.replace("temporal.optical_flow.", "temporal.motion."): value for key, value in weights.items()}
    save_file(renamed, str(folder / "model.safetensors"))
    description["weights"]["sha256"] = sha256(folder / "model.safetensors")
    (folder / "model.json").write_text(json.dumps(description))
    return renamed


@pytest.mark.parametrize("argument", [None, "own", "clip"])
def test_a_folder_of_the_first_version_gives_the_same_network(tmp_path, argument):
    torch.manual_seed(0)
    temporal = DAVSS if argument is None else {**DAVSS, "optical_flow": argument}
    config = VideoNetworkConfig(frame={"kind": "fcn", "encoder": "resnet18", "pretrained": False}, temporal=temporal)
    network = build_video_network(config, 11).eval()
    save_model(tmp_path, network, config, load_label_space("camvid11"), (64, 96))
    former = as_formerly(tmp_path, argument)
    assert any(key.startswith("temporal.motion.") for key in former) == (argument != "clip")
    model = load_model(tmp_path)
    assert VideoNetworkConfig.model_validate(model.description["model"]).temporal.checked() == config.temporal.checked()
    assert model.colors.shape == (11, 3)
    expected = network.state_dict()
    assert expected.keys() == model.network.state_dict().keys()
    assert all(torch.equal(value, expected[key]) for key, value in model.network.state_dict().items())


def test_a_folder_of_a_later_version_is_refused(tmp_path):
    config = VideoNetworkConfig(frame={"kind": "deeplab", "pretrained": False})
    save_model(tmp_path, build_video_network(config, 11), config, load_label_space("camvid11"), (64, 96))
    description = read_json(tmp_path / "model.json")
    (tmp_path / "model.json").write_text(json.dumps({**description, "format": 99}))
    with pytest.raises(UserError, match=r"has format 99, .*update crossfade"):
        load_model(tmp_path)
