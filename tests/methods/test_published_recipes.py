"""Every recipe of every experiment trains, with all its options together, and with the same losses as before."""

import json

import pytest
import torch
from helpers.loss_curves import EXPERIMENTS, FILE, STREET, TOLERANCE, params_of, setting, train, trained_recipes
from helpers.toy_network import CLASSES, ToyFrame, toy_clip, toy_video

from crossfade.data.clip import ClipNeeds
from crossfade.data.transforms.photometric import CAFFE_MEAN_RGB, NO_PHOTOMETRIC, wrapped
from crossfade.methods import build_method
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

pytestmark = pytest.mark.medium

SUPERVISED = {"supervised", "supervised_aux"}
FUSED = {"source_fused", "target_fused", "self_training", "self_training_aux", "alignment_mmd"}
MIXED, WHOLE = {"mixed", "mixed_aux"}, {"target", "target_aux"}
QUADMIX = {
    f"{name}{head}" for name in ("source", "source_fused", "target_fused", "masked") for head in ("", "_aux")
} | {"feature_distance"}
TERMS = {
    "source_only": SUPERVISED,
    "oracle": SUPERVISED,
    "detail_source": SUPERVISED,
    "calibrated": SUPERVISED,
    "averaged": SUPERVISED,
    "self_training": MIXED,
    "second_round": MIXED,
    "online": MIXED,
    "too_fast": MIXED,
    "unfiltered": MIXED,
    "advent": {"source", "source_aux", "target", "target_aux"},
    "da_vsn": {"source", "source_aux", "intra_domain", "intra_domain_aux"}
    | {f"cross_domain_{what}_{head}" for what in ("time", "space") for head in ("main", "aux")},
    "pixmatch": {"source", "source_aux", "consistency", "consistency_aux"},
    "tps": {"source", "source_aux", "target", "target_aux"},
    "tps_deep": {"source", "source_aux", "target", "target_aux"},
    "stcl": {"source", "source_aux"} | FUSED,
    "dinov2_stcl": {"target_fused", "self_training", "self_training_aux"},  # the last step is one of T~
    "base_detail_stcl": {"target_fused", "self_training", "self_training_aux"},  # the last step is one of T~
    **dict.fromkeys(("quadmix", "quadmix_mit_b5"), QUADMIX),
    "source_only_mit_b5": SUPERVISED,
    "etc": {"source", "source_aux", "source_temporal"},
    "etc_distilled": {"source", "source_aux", "source_temporal"}
    | {f"source_{name}" for name in ("classes", "pair", "own", "sequence")},
    **dict.fromkeys(("teacher", "tmanet", "source_longer", "fusion"), SUPERVISED),
    **dict.fromkeys(("dtern", "dtern_b0", "dtern_b2", "dtern_b5"), SUPERVISED),
    "davss": {"semantic", "correction"},
    "key_frames": {"semantic", "correction", "light"},
}
PANEL = {  # as in the table of `street_field`, not as published
    "mic": {"source", "source_aux", "masked", "masked_aux", "feature_distance"} | MIXED,
    "quadmix": {name for name in QUADMIX if name.startswith(("source", "target"))},
    "stcl": {"source", "source_aux", "source_fused", "target_fused", "alignment_mmd"},
}
ALL = {"source", "source_aux", "source_fused", "target_fused", "self_training", "self_training_aux", "alignment_mmd"}
PARTS = {
    "source_only": SUPERVISED,
    "self_training": ALL - {"source_fused", "target_fused", "alignment_mmd"},
    "class_patches": ALL - {"alignment_mmd"},
    "long_tail": ALL - {"alignment_mmd"},
    "only_target_fused": ALL - {"source_fused"},
    "only_source_fused": ALL - {"target_fused"},
    "only_source_to_target": ALL - {"source_fused"},
}

REDUCED = {"self_training", "self_training_aux", "self_training_dice", "target_fused"}
ON_CAMVID = {
    "camvid_steps": dict.fromkeys(("steps_300", "steps_1200", "steps_4800"), REDUCED),
    "camvid_temporal": {"steady": TERMS["source_only"]},
    "camvid_stcl": {
        "no_mixing": {"source", "source_aux", "target", "target_aux", "target_dice"},
        "class_mix": {"source", "source_aux", "mixed", "mixed_aux", "mixed_dice"},
        **dict.fromkeys(("reduced_stcl", "without_alignment", "source_patches_only"), REDUCED),
        "etc": REDUCED | {"target_temporal"},
        "etc_strong": REDUCED | {"target_temporal"},
        "whole_stcl": REDUCED | {"source", "source_aux", "source_fused", "alignment_mmd"},
    },
}
"""The terms of the last step of the recipes that are compared on real video."""


@pytest.fixture(scope="module")
def trained():
    """Trains with a setting, twice with the same result; experiments share what they have in common."""
    known = {}

    def result(*setting):
        if repr(setting) not in known:
            known[repr(setting)] = train(*setting)
            assert train(*setting) == known[repr(setting)]
        return known[repr(setting)]

    return result


CROPS = {"crops", "crops_aux", "crops_dice"}
OF_THE_DEFAULT = {
    "control": CROPS,
    "adapted": CROPS | {"whole_frames", "whole_frames_aux", "whole_frames_dice", "patches"},
}
"""The terms of the default recipe and of its control."""


@pytest.mark.parametrize("experiment", EXPERIMENTS)
def test_every_recipe_has_the_losses_that_it_had(experiment, trained):
    """The same bits on one machine, and nearly the same on any other; an intended change takes a raised `TRAINING`."""
    params, known = params_of(experiment), json.loads(FILE.read_text("utf-8"))[experiment]
    assert known.keys() == {*trained_recipes(params)}, "recipes have changed: type make golden"
    for recipe, expected in known.items():
        losses, terms = trained(*setting(params, recipe))
        assert losses == pytest.approx(expected, rel=TOLERANCE), recipe
        if experiment == "street_stcl_parts":
            assert terms == PARTS.get(recipe, ALL), recipe
        elif recipe in ON_CAMVID.get(experiment, ()):
            assert terms == ON_CAMVID[experiment][recipe], recipe
        elif recipe in OF_THE_DEFAULT:
            assert terms == OF_THE_DEFAULT[recipe], recipe
        elif experiment not in ("street_field", "street_dinov2") and known.keys() != STREET.keys():
            config = params.recipe(recipe).method
            beside = {"source", "source_aux"} if config.name == "self_training" and config.source_weight > 0 else set()
            expected_terms = (TERMS | (PANEL if experiment == "panel" else {}))[recipe]
            if config.name == "self_training" and config.classes == 0:
                expected_terms = WHOLE
            if getattr(setting(params, recipe)[1], "dice_weight", 0) > 0:
                beside |= {
                    {"self_training": "target_dice", "stcl": "self_training_dice"}.get(config.name, "supervised_dice")
                }
            assert terms == expected_terms | beside, recipe


def test_the_curve_named_detail_stcl_is_that_of_whole_frames(trained):
    curves, params = json.loads(FILE.read_text("utf-8")), params_of("street_dinov2")
    assert [experiment for experiment, known in curves.items() if "detail_stcl" in known] == ["street_dinov2"]
    assert trained(*setting(params, "detail_stcl"))[1] == {"target_fused", "whole_frames"}


def test_denominator_all_counts_ignored_pixels():
    losses = {}
    for denominator in ("valid", "all"):
        torch.manual_seed(0)
        network = VideoNetwork(ToyFrame(), NoMemory())
        plain = {"geometric": {"flip": 0, "scale": [1, 1]}, "class_balance": 0, "denominator": denominator}
        method = build_method("supervised", network, ("a", "b", "c", "d", "e"), **plain)
        assert method.source_needs is not None
        clip = toy_clip(method.source_needs, batch=2)
        assert clip.labels is not None
        clip.labels[0] = 255
        torch.manual_seed(1)
        losses[denominator] = method.step(0, 1, clip, None).terms
    share = float((clip.labels_now != 255).float().mean())
    for name, loss in losses["all"].items():
        torch.testing.assert_close(loss, losses["valid"][name] * share)
    assert 0.2 < share < 0.8


def test_legacy_wrap_changes_the_colors_of_wrapped_bytes():
    blurred = {"probability": 0.0, "grayscale": 0.0, "noise": 0.0, "blur": 1.0, "blur_sigma": [7.0, 7.0]}
    frames = toy_clip(ClipNeeds.of(1, labels=False)).frames
    mean = torch.tensor(CAFFE_MEAN_RGB).view(3, 1, 1)
    plain, fed = (
        255 * build_method("stcl", toy_video(), CLASSES, **(raw | {"augment": "legacy_wrap"})).strong(frames) - mean
        for raw in ({"mix_photometric": NO_PHOTOMETRIC.model_dump()}, {"mix_photometric": blurred})
    )
    torch.testing.assert_close(plain, wrapped(frames), atol=1e-4, rtol=0)
    assert fed.std() < plain.std() / 3
