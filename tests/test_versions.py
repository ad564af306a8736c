"""Results change only together with their number, and are compared by what was set."""

import hashlib
import json

import pytest
from helpers.versioned_results import MEASURES, is_same, key_of, measure, stored

from crossfade import versions
from crossfade.config.presets import read_presets, with_presets

PRESET_HASHES = {1: "bc1bc1b63fbee46f", 2: "dd74a537c87767eb"}
"""The hash of the resolved presets for each value that PRESETS has had."""


@pytest.mark.parametrize("name", MEASURES)
def test_a_result_changes_only_with_its_number(name):
    known = stored().get(key_of(name))
    assert known is not None, f"{name} in crossfade/versions.py was raised: type make golden, and commit the file"
    assert is_same(name, known, measure(name)), (
        f"results have changed, and {name} in crossfade/versions.py has not. If the change is intended, raise that "
        "number, so that what users have made is made again, and type make golden. Otherwise mend the change."
    )


def test_the_presets_change_only_with_their_number():
    resolved = with_presets({section: read_presets()[section] for section in ("teachers", "recipes")})
    digest = hashlib.sha256(json.dumps(resolved, sort_keys=True).encode()).hexdigest()[:16]
    assert PRESET_HASHES.get(versions.PRESETS) == digest, (
        "DVC does not see presets.yaml: if the change is intended, raise PRESETS in crossfade/versions.py, so that "
        f"what users have made is made again, and add that number to PRESET_HASHES with '{digest}'"
    )
