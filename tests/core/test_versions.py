"""Results change only together with their number, and are compared by what was set."""

import hashlib
import json

import pytest
from helpers.versioned_results import MEASURES, is_same, key_of, measure, stored

from crossfade.core import versions
from crossfade.pipeline.config.presets import read_presets, with_presets

PRESET_HASHES = {
    6: {
        "dinov2_tuned": "c47df68d",
        "dinov2_base_tuned": "ec99cb6e",
        "mobilenet": "a3850403",
        "dinov2": "d970cbc9",
        "dinov2_names": "5661ac9d",
        "dinov2_stcl": "00dd3e68",
        "dinov2_head": "ec10f187",
        "tuned_source": "e678ed31",
        "tuned_mean_teacher": "084ec82c",
        "base_mean_teacher": "fc8059fb",
        "dinov2_memory": "470722b6",
        "distilled": "489edc58",
    }
}
"""The hash of each resolved preset, for the present value of PRESETS. A new preset needs no new number."""


@pytest.mark.parametrize("name", MEASURES)
def test_a_result_changes_only_with_its_number(name):
    known = stored().get(key_of(name))
    assert known is not None, f"{name} in crossfade/core/versions.py was raised: type make golden, and commit the file"
    assert is_same(name, known, measure(name)), (
        f"results have changed, and {name} in crossfade/core/versions.py has not. If the change is intended, raise "
        "that number, so that what users have made is made again, and type make golden. Otherwise mend the change."
    )


def test_the_presets_change_only_with_their_number():
    resolved = with_presets({section: read_presets()[section] for section in ("networks", "teachers", "recipes")})
    found = {
        name: hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:8]
        for section in resolved.values()
        for name, values in section.items()
    }
    assert PRESET_HASHES.get(versions.PRESETS) == found, (
        "DVC does not see presets.yaml: if the change is intended, raise PRESETS in crossfade/core/versions.py, so "
        f"that what users have made is made again, and put that number into PRESET_HASHES with {found}"
    )
