"""The dry run finds what would stop a training, and nothing in what is shipped."""

from functools import cache

import pytest
import yaml

from crossfade.methods.components.ema_teacher import frozen_copy
from crossfade.models.factory import build_video_network
from crossfade.pipeline.config.experiments import experiment_names, experiment_text
from crossfade.pipeline.config.schema import Params, check_params
from crossfade.pipeline.dry_run import dry_run

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True, scope="module")
def _built_once():
    """Recipes share their networks and teachers, which have no weights that could change."""
    known = {}

    def shared(model, classes):
        key = model.model_dump_json(), classes
        if key not in known:
            known[key] = build_video_network(model, classes)
        return known[key]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("crossfade.pipeline.dry_run.build_video_network", shared)
        patch.setattr("crossfade.methods.components.ema_teacher.frozen_copy", cache(frozen_copy))
        yield


@pytest.mark.parametrize("name", experiment_names())
def test_every_experiment_can_be_built(name):
    params = check_params(experiment_text(name))
    assert list(dry_run(params, next(iter(params.pairs)), {})) == []


def changed(**recipes) -> Params:
    raw = yaml.safe_load(experiment_text("street"))
    raw["recipes"] = {"plain": {"network": "lite0", "method": {"name": "adabn"}}} | recipes
    raw["networks"]["typo"] = {"kind": "deeplab", "encoder": "resnet5O", "pretrained": False}
    raw.pop("continued", None)
    return check_params(yaml.safe_dump(raw))


def test_an_encoder_that_does_not_exist_is_reported_once():
    on_it = {name: {"network": "typo", "method": {"name": "adabn"}} for name in ("one", "two")}
    (line,) = dry_run(changed(**on_it), "street", {})
    assert line.startswith("networks.typo: unknown encoder 'resnet5O'; did you mean resnet5")


def test_a_method_that_its_network_or_classes_do_not_suit_is_reported_with_the_recipe():
    feature_distance = {"things": ["elephant"]}
    bad = {"network": "lite0", "method": {"name": "mic", "feature_distance": feature_distance}}
    message, line = dry_run(changed(bad=bad), "street", {})
    assert message.startswith("networks.typo")
    assert line.startswith("recipes.bad.method: ")
    assert "elephant" in line
