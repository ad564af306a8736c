"""The experiments that come with crossfade are complete, valid and have the published numbers."""

import pytest
import torch

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import parse
from crossfade.data.label_space import load_label_space
from crossfade.data.transforms.photometric import NO_PHOTOMETRIC
from crossfade.evaluation.published import published_names, read_published
from crossfade.models.factory import build_video_network
from crossfade.pipeline.config.experiments import (
    active_experiment,
    check_replaceable,
    experiment_names,
    experiment_text,
    experiment_title,
)
from crossfade.pipeline.config.schema import Pair, Params, check_params

COMPLETE = {"synthia_cityscapes_resnet101": ("synthia", 1.0, 1.0), "viper_cityscapes_resnet101": ("viper", 0.1, 0.2)}


def experiment(name: str) -> Params:
    return check_params(experiment_text(name))


def first_pair(params: Params) -> Pair:
    return next(iter(params.pairs.values()))


@pytest.mark.parametrize("name", experiment_names())
def test_an_experiment_is_complete_and_valid(name):
    params = experiment(name)
    sections = [section for section in parse(experiment_text(name)) if section != "teachers"]
    assert [*sections, "extensions", "label_spaces", "teachers"] == list(Params.model_fields)
    pairs = params.pairs.values()
    assert name == "panel" or list(params.pairs) == [
        {"footage": "street_footage", "street_dinov2": "street"}.get(name, name)
    ]
    sides = {side for pair in pairs for side in pair.data_sets}
    assert set(params.data_sets) == sides == set(params.optical_flow)
    assert all(load_label_space(pair.label_space).classes for pair in pairs)
    assert f"# crossfade use {name}" in experiment_text(name).splitlines()[1]
    assert experiment_title(name)
    assert active_experiment(experiment_text(name)) == name


def test_published_results_belong_to_experiments():
    shown = {first_pair(experiment(name)).published for name in experiment_names()} - {None}
    assert shown == set(published_names())


@pytest.mark.parametrize("name", published_names())
def test_published_values_by_class_have_the_published_mean(name):
    published = read_published(name)
    assert published is not None
    pair = next(pair for pair in map(first_pair, map(experiment, experiment_names())) if pair.published == name)
    space = load_label_space(pair.label_space)
    for result in (result for result in published.results.values() if result.iou):
        assert set(published.classes) == set(space.classes) - set(space.unscored)
        assert sum(result.iou) / len(result.iou) == pytest.approx(result.miou, abs=0.07)


def test_an_unknown_name_is_an_error_with_the_nearest_one():
    with pytest.raises(UserError, match="did you mean 'vspw_dtern'"):
        experiment_text("vspw_dtren")
    text = experiment_text("cityscapes_etc").replace("published: cityscapes_etc", "published: cityscapes_ect")
    with pytest.raises(UserError, match="did you mean 'cityscapes_etc'"):
        check_params(text)


def test_only_an_edited_file_is_not_replaceable():
    text = experiment_text("street")
    check_replaceable(text, "footage")
    check_replaceable(text + "# a comment is no edit of a value\n", "footage")
    for edited in (text.replace("steps: 90", "steps: 91"), text + "extra: 1\n", "seeds: ["):
        with pytest.raises(UserError, match=r"has been edited .* 'footage': .*--force"):
            check_replaceable(edited, "footage")


@pytest.mark.parametrize("name", COMPLETE)
def test_the_adaptation_pairs_have_the_published_numbers(name):
    source, tps, stcl = COMPLETE[name]
    params = experiment(name)
    adapted = ["advent", "da_vsn", "pixmatch", "tps"]
    assert params.recipe_names == ["source_only", *adapted, "tps_deep", "oracle", "stcl"]
    assert (params.recipe("stcl").network, params.continued["stcl"].start) == ("resnet101_deep", "tps_deep")
    optimizer = params.training_of("stcl").optimizer
    assert optimizer == params.pretraining.training.optimizer
    assert (optimizer.horizon, optimizer.schedule, optimizer.head_schedule) == (250_000, "poly", "constant")
    assert optimizer.lr * optimizer.head_multiplier == pytest.approx(
        {"synthia": 2.5e-3, "viper": 1e-3}[source], rel=1e-4
    )
    assert params.pairs[name].source == source
    assert params.training_of("tps").steps == params.pretraining.training.steps == 40_000
    assert params.training_of("stcl").batch == 1
    assert params.recipes["tps"].method.target_weight == tps
    assert params.recipe("stcl").method.target_weight == stcl
    published = read_published(name)
    assert published is not None
    assert published.results["stcl"].miou == {"synthia": 61.5, "viper": 56.2}[source]
    assert set(published.results) >= {"source_only", *adapted, "stcl"}  # shown in the rows of these recipes
    for recipe in adapted:
        method = params.recipe(recipe).method
        assert method.class_balance == 0
        assert method.source_photometric == NO_PHOTOMETRIC
    assert params.training_of("da_vsn").optimizer == optimizer.model_copy(update={"clip_norm": 1.0})
    splats = params.recipe("da_vsn")
    assert splats.method.propagate == splats.temporal.arguments["propagate"] == "splat"
    classes = load_label_space(params.pairs[name].label_space).classes
    assert set(params.recipe("stcl").method.mixing.tail_classes) < set(classes)


SUPERVISED = {  # network, frames before now, steps, clips a step, the encoder's rate
    "vspw_dtern": ("mit_b1_dtern", 9, 160_000, 8, 6e-5),
    "cityscapes_tmanet": ("resnet50_tmanet", 2, 80_000, 8, 0.01),
    "camvid_tmanet": ("resnet50_tmanet", 4, 80_000, 8, 0.01),
    "cityscapes_etc": ("resnet18_psp", 0, 74_000, 8, 0.01),
}


@pytest.mark.parametrize("name", SUPERVISED)
def test_the_supervised_settings_have_the_published_numbers(name):
    network, past, steps, batch, lr = SUPERVISED[name]
    params = experiment(name)
    training = params.pretraining.training
    assert (training.steps, training.batch, training.optimizer.lr) == (steps, batch, lr)
    assert params.pretraining.method.class_balance == 0
    assert params.pretraining.method.geometric.scale == (0.5, 2.0)
    with torch.device("meta"):
        built = build_video_network(params.networks[network].model.untrained(), 19)
    assert built.past == past
    assert network in {recipe.network for recipe in params.recipes.values()}


@pytest.mark.parametrize(("name", "epoch"), [("cityscapes_davss", 2975), ("camvid_davss", 468)])
def test_davss_trains_with_the_published_schedule(name, epoch):
    params = experiment(name)
    training, method = params.training_of("davss"), params.recipes["davss"].method
    assert training.batch * training.accumulate == 16
    begins = round((method.optical_flow_share + method.distortion_share) * training.steps)
    samples = epoch * 9  # key frames 2 to 10 frames back
    assert training.steps - begins == pytest.approx(100 * samples / 16, rel=0.01)
    assert method.distortion_share * training.steps == pytest.approx(100 * samples / 48, rel=0.01)
    assert training.optimizer.horizon == pytest.approx(begins + training.steps, abs=1)  # twice the middle


def test_the_long_street_experiments_differ_in_their_recipes_only():
    shipped, field = experiment("street"), experiment("street_field")
    for name, rows in (("street_field", 25), ("street_stcl_parts", 14)):
        params = experiment(name)
        assert (params.data_sets, params.optical_flow) == (field.data_sets, shipped.optical_flow)
        assert params.pairs[name] == field.pairs["street_field"]
        assert (params.networks["lite0"], params.pretraining) == (field.networks["lite0"], field.pretraining)
        assert params.adaptation == field.adaptation
        assert params.seeds == [0, 1, 2]
        assert len(params.recipe_names) == rows
        methods = [params.recipe(recipe).model_dump(exclude={"name"}) for recipe in params.recipe_names]
        assert all(one not in methods[k + 1 :] for k, one in enumerate(methods))
    assert set(shipped.recipes) <= set(field.recipes)
    looks = {name: n.arguments.get("inner", {"kind": n.kind, **n.arguments}) for name, n in field.networks.items()}
    assert looks["lite0"] == looks["lite0_dtern"] == looks["lite0_hrda"]  # several frames, or two resolutions
    assert looks["lite0_psp"] == looks["lite0_tmanet"]  # which reads the encoder's last stage alone, so at stride 8


@pytest.mark.parametrize("name", experiment_names())
def test_pseudo_labels_are_written_by_entries_of_teachers_alone(name):
    params = experiment(name)
    methods = [params.recipe(recipe).method for recipe in params.recipe_names]
    assert all(method.offline is None for method in methods)
    assert {method.other_teacher.name for method in methods if method.has_pseudo_labels} == set(params.teachers)
