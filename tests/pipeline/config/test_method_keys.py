"""Keys of `stcl` and `supervised` in the entries of the default recipe."""

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import parse
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.schema import check_params


def edited(**changes):
    return check_params(yaml.safe_dump(merged(parse(experiment_text("street_dinov2")), changes)))


@pytest.mark.parametrize(
    ("recipe", "keys", "method"),
    [
        ("detail_stcl", {"method": {"dice_weight": 0.5}}, "mean_teacher"),
        ("detail_stcl", {"method": {"alignment": {"kind": "mmd", "spans": [1]}}}, "stcl"),
        ("detail_stcl", {"temporal": "fusion"}, "stcl"),
        ("detail_source", {"method": {"aux_weight": 0.1}}, "supervised"),
    ],
)
def test_a_recipe_gets_the_method_that_has_its_keys(recipe, keys, method):
    assert edited(recipes={recipe: keys}).recipe(recipe).method.name == method


def test_so_does_the_pretraining_with_a_warning(caplog):
    params = edited(networks={"dinov2_small": {"pretraining": {"method": {"aux_weight": 0.1}}}})
    assert params.pretraining_of("dinov2_small")[0].aux_weight == 0.1
    assert "so it trains with supervised" in caplog.text


def test_a_typo_stays_an_error():
    with pytest.raises(UserError, match="recollor"):
        edited(recipes={"detail_stcl": {"method": {"recollor": 0.1}}})
