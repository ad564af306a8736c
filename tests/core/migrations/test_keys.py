"""Earlier names work as the present ones do, and one line says these."""

from argparse import ArgumentTypeError

import pytest
import yaml

from crossfade.core.errors import UserError
from crossfade.core.migrations.keys import (
    CONSTANTS,
    KEYS,
    OPTIONS,
    present_launch,
    present_options,
    present_params,
    present_words,
    warn_once,
)
from crossfade.methods import METHODS, method_config
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params


@pytest.fixture(autouse=True)
def _each_warning_again():
    warn_once.cache_clear()


def test_a_file_with_earlier_names_means_the_same_as_with_present_ones(caplog):
    present = yaml.safe_load(experiment_text("street"))
    earlier = yaml.safe_load(experiment_text("street"))
    earlier["motion"] = earlier.pop("optical_flow")
    earlier["adaptation"]["optimiser"] = earlier["adaptation"].pop("optimizer")
    assert check_params(yaml.safe_dump(earlier)) == check_params(yaml.safe_dump(present))
    (line,) = [record.getMessage() for record in caplog.records]
    assert line.startswith("params.yaml: ")
    assert "optimiser → optimizer, motion → optical_flow" in line


def test_names_that_the_user_has_chosen_stay():
    names = {"motion": {"method": {"name": "adabn"}}, "optimiser": {"method": {"name": "adabn"}}}
    assert present_params({"recipes": names}) == {"recipes": names}


def test_options_of_what_the_user_has_written_stay():
    content = {
        "data_sets": {"a": {"kind": "mine", "labelled": "still"}},
        "networks": {"b": {"kind": "mine", "motion": "own"}},
        "recipes": {"c": {"method": {"name": "mine", "colours": 3, "templates": "all", "target_classes": 5}}},
    }
    assert present_params(content) == content


def test_no_present_option_is_taken_for_an_earlier_one(caplog):
    for name, method in METHODS.items():
        options = {"name": name, **method.config_class().model_dump()}
        assert present_options(options) == options
    assert not caplog.records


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
def test_earlier_options_of_a_method_mean_the_present_ones(name, earlier, present, caplog):
    assert method_config({"name": name, **earlier}) == method_config({"name": name, **present})
    assert len(caplog.records) == 1
    assert caplog.records[0].getMessage().startswith(f"method {name}: these deprecated names still work")


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        (
            {"labels": {"labeller": "self", "labeler": "ema"}},
            "labels.labeller has been renamed to labeler, and both are given",
        ),
        ({"source_share": 0.1, "batch_norm": {}}, "source_share has moved into batch_norm, and both are given: remove"),
        ({"mixing": {"target_classes": 3}}, "mixing.target_classes is no longer an option, and is always 2: remove it"),
    ],
)
def test_what_cannot_be_followed_is_a_sentence(options, sentence):
    with pytest.raises(UserError, match=sentence.replace(".", r"\.")):
        present_options({"name": "stcl", **options})


def test_options_of_commands_have_their_present_names(caplog):
    words = ["drive.mp4", "--motion", "dis", "--optical_flow=dis", "--", "--motion"]
    assert present_words(words) == ["drive.mp4", "--optical-flow", "dis", "--optical-flow=dis", "--", "--motion"]
    assert "--motion → --optical-flow" in caplog.text
    with pytest.raises(UserError, match="--motion has been renamed to --optical-flow, and both are given"):
        present_words(["--motion", "dis", "--optical-flow", "none"])


def test_a_command_that_launched_stages_says_where_they_run():
    assert present_launch("srun --gpus={gpus} --cpus-per-task=8 --time=4:00:00") == "slurm:cpus-per-task=8,time=4:00:00"
    assert present_launch("srun -p gpu --gres=gpu:{gpus}") == "slurm:partition=gpu"
    assert present_launch("srun") == "slurm"
    for command in ("ssh node", "srun --exclusive", "srun -p", ""):
        with pytest.raises(ArgumentTypeError, match="is not a supported srun command: use --on slurm:partition=NAME"):
            present_launch(command)


def test_no_present_name_is_an_earlier_one():
    assert not KEYS.keys() & KEYS.values()
    assert not {option for option, _, _ in OPTIONS} & CONSTANTS.keys()
