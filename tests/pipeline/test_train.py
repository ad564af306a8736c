"""What stands between params.yaml and a training: optical flow that is asked for, models that were left out."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from helpers.toy_video import video_on_disk

from crossfade.core.errors import UserError
from crossfade.methods import build_method
from crossfade.methods.base import ClipNeeds
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.starting_weights import network_with_weights
from crossfade.pipeline import train
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.train import adapt
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.training.config import Runtime
from crossfade.training.domains import dataset_for

pytestmark = pytest.mark.slow

PARAMS = Path(__file__).resolve().parents[2] / "crossfade/pipeline/config/experiments/street.yaml"
WIDE = ClipNeeds((-2, -1, 0), ((1, 0), (2, 1), (2, 0)))


def test_optical_flow_over_a_missing_span_is_refused(tmp_path):
    domain = video_on_disk(tmp_path)
    assert len(dataset_for(domain, ClipNeeds.of(2, labels=False))) == 6
    with pytest.raises(UserError, match=r"'toy' to the frame 2 before it.* add 2 to optical_flow\.toy\.spans"):
        dataset_for(domain, WIDE)
    with pytest.raises(UserError, match="to the frame 2 after it"):
        dataset_for(domain, ClipNeeds((-2, 0), ((0, 1),)))


def test_a_side_without_any_optical_flow_is_stood_in_for(tmp_path):
    clip = dataset_for(video_on_disk(tmp_path, optical_flow=False), WIDE)[3]
    assert not any(optical_flow.valid.any() for optical_flow in clip.optical_flow.values())


def test_a_side_without_optical_flow_is_refused_where_it_is_learned_from(tmp_path):
    domain = video_on_disk(tmp_path, optical_flow=False)
    network = build_video_network(VideoNetworkConfig(frame=FRAME, temporal=DAVSS), 4)
    method = build_method("davss", network, ("a", "b", "c", "d"))
    with pytest.raises(UserError, match="needs optical flow from each frame of 'toy' to the frame 1 before it"):
        dataset_for(domain, method.target_needs)


FRAME = FrameModelConfig(kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=8, skip_channels=4)
DAVSS = {"kind": "davss", "interval": 10, "width": 0.1}


def started(before, now):
    """The temporal modules of a model and of a recipe that starts from it, and the recipe's schedule."""
    torch.manual_seed(0)
    known = VideoNetworkConfig(frame=FRAME, temporal=before)
    model = build_video_network(known, 3)
    described = VideoNetworkConfig.model_validate_json(json.dumps(known.model_dump()))  # as in model.json
    start = SimpleNamespace(network=model, config=described, classes=("a", "b", "c"))
    network = network_with_weights(VideoNetworkConfig(frame=FRAME, temporal=now), start)
    for name, value in model.frame.state_dict().items():
        assert torch.equal(network.frame.state_dict()[name], value)
    weights = model.temporal.state_dict()
    mine = network.temporal.state_dict()
    return mine.keys() == weights.keys() and all(torch.equal(mine[key], weights[key]) for key in mine), network


def test_a_recipe_that_changes_the_schedule_keeps_the_temporal_module_it_starts_from():
    for schedule in ({}, {"interval": 5}, {"threshold": 0.2}, {"reach": 1, "interval": 3}):
        same, network = started(DAVSS, DAVSS | schedule)
        assert same
        assert schedule.items() <= vars(network.temporal.schedule).items()
    assert started(DAVSS, {"kind": "davss", "width": 0.1, "optical_flow": "own"})[0]  # defaults may be said or not
    dtern = {"kind": "dtern", "exemplars": 3, "channels": 4, "kernels": [3], "offsets": [-3, -1]}
    same, network = started(dtern, dtern | {"offsets": [-1], "heads": [2, 4]})
    assert same
    assert network.offsets == (-1,)


def test_another_temporal_module_of_the_same_kind_is_no_start():
    with pytest.raises(UserError, match=r"'davss' with width: 0\.1, and params\.yaml now has 0\.2: set the former"):
        started(DAVSS, DAVSS | {"width": 0.2})
    with pytest.raises(UserError, match=r"temporal module 'none', and params\.yaml now has 'tmanet'"):
        started("none", {"kind": "tmanet", "key_channels": 4, "value_channels": 4})
    assert not started("fusion", DAVSS)[0]


@pytest.mark.parametrize("main", [True, False])
def test_what_starts_from_a_left_out_model_is_left_out_by_one_process(tmp_path, monkeypatch, main):
    place, params = Workspace(tmp_path), read_params(PARAMS)
    pair = SimpleNamespace(workspace=place, name="street", config=params.pairs["street"])
    monkeypatch.setattr(train, "indexed_pair", lambda *_: pair)
    monkeypatch.setattr(train, "make_accelerator", lambda _: SimpleNamespace(is_main_process=main))
    origin = place.pretrained("street", params.recipes["stcl"].network, 0)
    origin.mkdir(parents=True)
    (origin / LEFT_OUT).write_text(json.dumps({"reason": "there is nothing"}))
    folder = adapt(place, params, "street", "stcl", 0, Runtime())
    assert folder == place.model("street", "stcl", 0)
    assert folder.exists() == main
