"""Classes that a mirror would exchange are never flipped."""

import json
import re

import pytest

from crossfade.data.flips import sided_classes, without_flips
from crossfade.methods import METHODS


def test_sides_are_found_however_a_name_is_written():
    sided = ["left line", "RightArm", "hand_r", "L-eye", "wheel_FL", "lefthand", "linke Hand", "左手", "lane2left"]
    assert sided_classes([*sided, "bright spot", "cleft", "leftovers", "upright piano", "pole", "link"]) == sided


@pytest.mark.parametrize("name", ["supervised", "stcl", "tps", "mic", "quadmix", "self_training"])
def test_no_option_of_a_method_flips_any_more_and_the_others_stay(name):
    config = METHODS[name].config_class()
    before, after = (json.dumps(each.model_dump(mode="json")) for each in (config, without_flips(config)))
    switched = re.sub(r'("(?:flip|mirror)"): 0\.\d+', r"\1: 0.0", before).replace('"flip": true', '"flip": false')
    assert after == switched != before
