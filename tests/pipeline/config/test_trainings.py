"""A network's learning rates and frozen parts are its own, whatever the other networks of a project need."""

import pytest
import yaml
from helpers.toy_towns import NETWORK, TOWNS

from crossfade.core.errors import UserError
from crossfade.core.migrations.params import upgraded_params
from crossfade.pipeline.config.schema import check_params

FOR_A_CNN = {"steps": 150, "batch": 4, "optimizer": {"lr": 6e-4, "head_multiplier": 4.0, "frozen_stride": 4}}
DINOV2, VIT = {"preset": "dinov2_tuned"}, "vit_small_patch14_dinov2"
STCL = {"network": "it", "method": {"name": "stcl"}}


def content(network, shared, **recipes):
    sections = {"networks": {"it": dict(network)}, "pretraining": {"training": shared}, "adaptation": shared}
    return TOWNS | sections | {"recipes": {"stcl": dict(STCL)} | recipes}


def checked(*given, **recipes):
    return check_params(yaml.safe_dump(content(*given, **recipes)))


@pytest.mark.parametrize("shared", [{}, FOR_A_CNN])
def test_any_method_trains_the_default_network_as_its_control_does(shared):
    params = checked(DINOV2, shared, control={"network": "it", "preset": "tuned_source", "training": {"steps": 240}})
    assert params.training_of("stcl") == params.training_of("control")
    assert params.training_of("stcl").optimizer.encoder_multiplier == 0.02


def test_each_place_overrides_the_one_before():
    own = {
        "pretraining": {"training": {"steps": 7, "batch": 3, "accumulate": 2}},
        "adaptation": {"batch": 5, "steps": 8},
    }
    params = checked(NETWORK | own, FOR_A_CNN, stcl=STCL | {"training": {"steps": 9}})
    training = params.training_of("stcl")
    assert (training.optimizer.lr, training.accumulate, training.batch, training.steps) == (6e-4, 2, 5, 9)


@pytest.mark.parametrize(
    ("network", "stride"),
    [
        (NETWORK, 4),
        ({"kind": "hrda", "inner": NETWORK}, 4),
        ({"kind": "frozen_vit"}, 0),
        ({"kind": "deeplab", "encoder": VIT}, 0),
        ({"kind": "hrda", "inner": {"kind": "deeplab", "encoder": VIT}}, 0),
    ],
)
def test_a_shared_section_freezes_only_networks_with_stages(network, stride):
    params = checked(network, FOR_A_CNN)
    for training in (params.pretraining_of("it")[1], params.training_of("stcl")):
        assert training.optimizer.frozen_stride == stride


@pytest.mark.parametrize(
    ("network", "optimizer", "rate"),
    [
        ({"kind": "detailed_vit", "trained_blocks": 12}, {}, 2e-5),
        ({"kind": "deeplab", "encoder": VIT}, {}, 2e-5),
        ({"kind": "segformer", "encoder_weights": "mit_b0.pth"}, {}, 6e-5),
        ({"kind": "segformer", "pretrained": False}, {}, 5e-4),  # it has nothing to forget
        ({"kind": "deeplab"}, {}, 5e-4),
        ({"kind": "deeplab", "encoder": VIT}, {"lr": 1e-4}, 1e-4),
        ({"kind": "deeplab", "encoder": VIT}, {"encoder_multiplier": 0.5}, 2.5e-4),
    ],
)
def test_a_pretrained_transformer_learns_slowly_unless_its_rate_is_stated(network, optimizer, rate):
    params = checked(network, {"optimizer": optimizer})
    for training in (params.pretraining_of("it")[1], params.training_of("stcl")):
        assert training.optimizer.lr * training.optimizer.encoder_multiplier == pytest.approx(rate)


def test_a_misspelled_key_is_reported_where_it_stands():
    with pytest.raises(UserError, match=r"networks\.it\.adaptation\.stps.*did you mean 'steps'"):
        checked(DINOV2 | {"adaptation": {"stps": 3}}, {})


@pytest.mark.parametrize("inner", [{}, {"kind": "deplab"}, {"kind": "deeplab", "channels": "many"}])
def test_a_mistake_in_a_wrapped_network_is_reported_where_it_stands(inner):
    with pytest.raises(UserError, match=r"networks\.it\.inner"):
        checked({"kind": "hrda", "inner": inner}, FOR_A_CNN)


def test_a_model_that_is_only_copied_keeps_its_record():
    params = checked({"kind": "deeplab", "encoder": VIT}, {"steps": 0})
    assert params.pretraining_of("it")[1] == params.pretraining.training


def test_an_update_keeps_the_training_of_a_recipe_that_the_user_has_added():
    shared = {"steps": 150, "optimizer": {"lr": 6e-4}}
    params = check_params(yaml.safe_dump(upgraded_params(content(DINOV2, shared), has_old_files=True)))
    assert params.training_of("stcl") == params.adaptation


def test_an_update_leaves_the_network_its_rates_if_no_recipe_would_change():
    old = content(DINOV2, FOR_A_CNN, stcl={"network": "it", "preset": "tuned_source"})
    assert upgraded_params(old, has_old_files=True)["networks"] == {"it": DINOV2}
