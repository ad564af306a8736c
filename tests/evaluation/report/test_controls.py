"""Gain and gap are taken within one network, over each recipe's control."""

import json
from unittest.mock import Mock

import pytest
from helpers.toy_report import metrics

from crossfade.core.errors import UserError
from crossfade.core.files import write_json
from crossfade.core.yaml_files import parse
from crossfade.evaluation.report import read_results
from crossfade.evaluation.report.markdown import markdown
from crossfade.evaluation.report.terminal import table_text
from crossfade.pipeline.compare import _record_gains, read_comparison
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.workspace import Workspace

MIOU = {"source_only": 0.4, "small": 0.5, "adapted": 0.9, "plain": 0.7, "longer": 0.75, "oracle": 0.8, "again": 0.85}


def experiment(**adapted):
    raw = parse(experiment_text("street"))
    raw["networks"]["large"] = raw["networks"]["lite0"]
    source, small, oracle = (raw["recipes"][name] for name in ("source_only", "self_training", "oracle"))
    large = {"network": "large"}
    raw["recipes"] = {"source_only": source, "small": small, "oracle": oracle}
    raw["recipes"] |= {"adapted": small | large | adapted, "plain": source | large, "longer": source | large}
    return json.dumps(raw | {"seeds": [0], "continued": {"again": small | large | {"start": "adapted"}}})


def compared(root, names_network=True, miou=MIOU, **adapted):
    (root / "params.yaml").write_text(experiment(**adapted))
    params = read_params(root / "params.yaml", ["pairs.street", "recipes", "continued", "seeds"])  # as the stage does
    for name, value in miou.items():
        network = {"network": params.recipe(name).network} if names_network else {}
        write_json(Workspace(root).metrics("street", name, 0), metrics(value) | network if value else {"left_out": "x"})
    return read_comparison(Workspace(root), params, "street")


def percent(comparison, number):
    return {r.name: round(100 * number(r).mean) for r in comparison.recipes if number(r).seeds}


@pytest.mark.parametrize("names_network", [True, False])
def test_gain_and_gap_stay_within_a_network(tmp_path, names_network):
    found = compared(tmp_path, names_network)
    assert percent(found, found.gain) == {"small": 10, "oracle": 40, "adapted": 20, "longer": 5, "again": 15}
    assert percent(found, found.gap_closed) == {"small": 25}
    for text in (" ".join(table_text(found).split()), markdown(found).replace("`", "")):
        assert "source_only for small, oracle; plain for adapted, longer, again." in text
        assert "8 labeled frames, and leaves out what their labels lack: Sign." in text


def test_a_named_control_holds_for_what_continues_the_recipe(tmp_path):
    found = compared(tmp_path, control="longer")
    assert percent(found, found.gain).items() >= {"adapted": 15, "again": 10}.items()


def test_no_other_network_stands_in_for_a_control(tmp_path):
    left_out = compared(tmp_path, miou=MIOU | {"plain": None})
    for found in (left_out, read_results("street", Workspace(tmp_path).pair_metrics("street"))):
        assert percent(found, found.gain) == {"small": 10, "oracle": 40}


@pytest.mark.parametrize("control", ["source_only", "adapted", "nothing"])
def test_a_control_is_another_recipe_of_the_network(control):
    with pytest.raises(UserError, match=r"recipes\.adapted\.control: name another recipe of the network 'large'"):
        check_params(experiment(control=control))


def test_a_control_is_no_part_of_what_identifies_a_training():
    named, plain = (check_params(text).recipes["adapted"] for text in (experiment(control="longer"), experiment()))
    assert named.model_dump(exclude_unset=True) == plain.model_dump(exclude_unset=True)


def test_mlflow_gets_the_same_numbers(tmp_path):
    comparison, tracker = compared(tmp_path), Mock()
    for recipe in comparison.recipes:
        _record_gains(tracker, comparison, recipe)
    tracker.metrics.assert_any_call({"gain/adapted": 0.2})
    tracker.metrics.assert_any_call({"gain/small": 0.1, "gap_closed/small": 0.25})
    tracker.tags.assert_any_call({"control/adapted": "plain"})


def test_a_script_may_remove_the_control_that_init_has_written(tmp_path):
    found = compared(tmp_path, control="control")
    assert "adapted" not in percent(found, found.gain)
