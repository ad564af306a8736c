"""Keys of earlier releases are translated to the present ones, by `crossfade update` and in stored models alone."""

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.migrations.keys import CONSTANTS, KEYS, OPTIONS, upgraded_description
from crossfade.core.migrations.params import upgraded_params
from crossfade.core.migrations.retired import RETIRED
from crossfade.core.versions import up_to_date
from crossfade.methods import METHODS, method_config
from crossfade.pipeline.config.experiments import experiment_names, experiment_text
from crossfade.pipeline.config.schema import check_params


def present_options(options):
    return upgraded_params({"recipes": {"a": {"method": options}}})["recipes"]["a"]["method"]


def test_a_file_with_earlier_names_is_refused_until_it_is_translated():
    present = yaml.safe_load(experiment_text("street"))
    earlier = yaml.safe_load(experiment_text("street"))
    earlier["motion"] = earlier.pop("optical_flow")
    earlier["adaptation"]["optimiser"] = earlier["adaptation"].pop("optimizer")
    with pytest.raises(UserError, match="has keys of an earlier release: run `crossfade update`"):
        check_params(yaml.safe_dump(earlier))
    assert upgraded_params(earlier) == present


@pytest.mark.parametrize("name", experiment_names())
def test_a_present_file_needs_no_translation(name):
    content = yaml.safe_load(experiment_text(name))
    assert upgraded_params(content) == content


def test_names_that_the_user_has_chosen_stay():
    names = {"motion": {"method": {"name": "adabn"}}, "optimiser": {"method": {"name": "adabn"}}}
    assert upgraded_params({"recipes": names}) == {"recipes": names}


def test_options_of_what_the_user_has_written_stay():
    content = {
        "data_sets": {"a": {"kind": "mine", "labelled": "still"}},
        "networks": {"b": {"kind": "mine", "motion": "own"}},
        "recipes": {"c": {"method": {"name": "mine", "colours": 3, "templates": "all", "target_classes": 5}}},
    }
    assert upgraded_params(content) == content


def test_no_present_option_is_taken_for_an_earlier_one():
    for name, method in METHODS.items():
        options = {"name": name, **method.config_class().model_dump()}
        assert present_options(options) == options


@pytest.mark.parametrize(
    ("name", "earlier", "present"),
    [
        ("adabn", {"source_share": 0.5}, {"batch_norm": {"statistics": "blend"}}),
        ("adabn", {"source_share": 0}, {"batch_norm": {"statistics": "target"}}),
        ("advent", {"target_statistics": False, "source_share": 0.3}, {"batch_norm": {"statistics": "moving"}}),
        ("self_training", {"student_statistics": "fixed"}, {"batch_norm": {"student": "fixed"}}),
        (
            "tps",
            {"teacher": {"decay": 0.9, "statistics": "fixed", "start_from_target_statistics": False}},
            {"teacher": {"decay": 0.9}, "batch_norm": {"statistics": "source"}},
        ),
        ("tps", {"labels": {"labeller": "self", "over_motion": "now"}}, {"labels": {"over_optical_flow": "now"}}),
        ("stcl", {"colour_transfer": "off", "colour_transfer_probability": 0.5}, {"color_transfer_probability": 0.0}),
        ("stcl", {"augment": "base", "strong_aug": "legacy_wrap"}, {"augment": "legacy_wrap"}),
        ("stcl", {"rare_classes": {"on": False}, "masked": {"weight": 0.0}}, {}),
        ("stcl", {"rare_classes": {"on": True, "temperature": 0.1}}, {"rare_classes": {"temperature": 0.1}}),
        ("stcl", {"mixing": {"target_classes": 2, "mix_motion": False}}, {"mixing": {"mix_optical_flow": False}}),
    ],
)
def test_earlier_options_of_a_method_mean_the_present_ones(name, earlier, present):
    assert method_config(present_options({"name": name, **earlier})) == method_config({"name": name, **present})


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        (
            {"labels": {"labeller": "self", "labeler": "ema"}},
            "labels.labeller has been renamed to labeler, and both are given",
        ),
        ({"source_share": 0.1, "batch_norm": {}}, "source_share has moved into .*batch_norm, and both are given"),
        ({"mixing": {"target_classes": 3}}, "mixing.target_classes is no longer an option, and is always 2: remove it"),
    ],
)
def test_what_cannot_be_followed_is_a_sentence(options, sentence):
    with pytest.raises(UserError, match=sentence):
        present_options({"name": "stcl", **options})


def test_a_retired_option_goes_from_its_kind_alone(monkeypatch):
    monkeypatch.setitem(RETIRED, "data_sets.<bdd>.speed", 1)
    sets = {"a": {"kind": "bdd", "speed": 1}, "b": {"kind": "footage", "speed": 1}}
    assert upgraded_params({"data_sets": sets})["data_sets"] == sets | {"a": {"kind": "bdd"}}
    with pytest.raises(UserError, match=r"data_sets\.a\.speed is no longer an option, and is always 1"):
        upgraded_params({"data_sets": {"a": {"kind": "bdd", "speed": 2}}})
    assert up_to_date({"section": sets["a"]}, {"section": {"kind": "bdd"}})
    assert not up_to_date({"section": sets["b"]}, {"section": {"kind": "footage"}})


def test_a_record_may_have_a_retired_option_in_its_place_and_with_its_value(monkeypatch):
    monkeypatch.setitem(RETIRED, "method.labels.speed", 1)
    assert up_to_date({"method": {"labels": {"speed": 1}}}, {"method": {"labels": {}}})
    assert not up_to_date({"method": {"labels": {"speed": 2}}}, {"method": {"labels": {}}})
    assert not up_to_date({"method": {"speed": 1}}, {"method": {}})


def test_a_stored_model_loses_its_retired_options(monkeypatch):
    monkeypatch.setitem(RETIRED, "networks.*.speed", ...)
    monkeypatch.setitem(RETIRED, "networks.*.temporal.depth", 2)
    stored = {"frame": {"kind": "deeplab", "speed": 3}, "temporal": {"kind": "fusion", "depth": 2}}
    assert upgraded_description({"model": stored})["model"] == {
        "frame": {"kind": "deeplab"},
        "temporal": {"kind": "fusion"},
    }


def test_no_present_name_is_an_earlier_one():
    assert not KEYS.keys() & KEYS.values()
    assert not {option for option, _, _ in OPTIONS} & CONSTANTS.keys()
