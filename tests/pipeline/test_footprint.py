"""The bytes of a step on the meta device, against what torch's profiler sees a CPU allocate."""

from itertools import accumulate

import pytest
import torch
from helpers.toy_towns import NETWORK, TOWNS

from crossfade.data.clip import Clip
from crossfade.methods import METHODS, build_method
from crossfade.models.factory import build_video_network
from crossfade.pipeline import footprint
from crossfade.pipeline.config.schema import Network, Pair
from crossfade.training.config import TrainingConfig

pytestmark = pytest.mark.slow

SIZE = (256, 512)
PAIR = Pair(**TOWNS["pairs"]["town"] | {"size": SIZE})
TRAINING = TrainingConfig(steps=1, batch=2)
VIT = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "trained_blocks": 6}


@pytest.mark.parametrize(("network", "name"), [(NETWORK, "stcl"), (VIT, "supervised")])
def test_a_traced_step_is_most_of_a_real_one_and_never_more(network, name, caplog):
    model, config, classes = Network(**network).model, METHODS[name].config_class(), PAIR.space.classes
    if name == "stcl":
        config = type(config)(alignment={"spans": [1]})
    state = torch.get_rng_state()
    with caplog.at_level("INFO", footprint.__name__):
        traced = footprint.step_bytes(model, config, TRAINING, PAIR)
    assert not caplog.text
    assert torch.equal(state, torch.get_rng_state())
    clip = Clip(torch.rand(2, 1, 3, *SIZE), torch.randint(len(classes), (2, 1, *SIZE)), {}, ("a", "b"))
    built = build_video_network(model, len(classes))
    with torch.autograd.profiler.profile(profile_memory=True) as profile:
        build_method(config, built, classes).step(0, 1, clip, clip)
    changes = sorted((each.start_ns(), each.nbytes()) for each in profile.kineto_results.events())
    assert 0.6 < traced / max(accumulate(size for _, size in changes)) <= 1


def test_a_method_that_needs_real_values_is_counted_up_to_there(monkeypatch):
    arguments = Network(**NETWORK).model, METHODS["supervised"].config_class(), TRAINING, PAIR
    whole, step = footprint.step_bytes(*arguments), METHODS["supervised"].step
    monkeypatch.setattr(METHODS["supervised"], "step", lambda *given: step(*given).terms["supervised"].item())
    assert footprint.step_bytes(*arguments) == whole > 0


def test_no_encoder_is_downloaded_for_a_feature_distance(monkeypatch):
    monkeypatch.setattr(
        "crossfade.methods.components.self_training_method.FeatureDistance", lambda *_: pytest.fail("it is built")
    )
    config = METHODS["mic"].config_class(feature_distance={"to": "imagenet"})
    assert footprint.step_bytes(Network(**NETWORK).model, config, TRAINING, PAIR) > 0
