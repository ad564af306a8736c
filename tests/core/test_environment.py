"""Variables that switch something: a word other than on and off is refused, not taken for either."""

import pytest

from crossfade.core.environment import is_on
from crossfade.core.errors import UserError
from crossfade.training.tracking.mlflow import open_tracker


def test_on_off_and_unset(monkeypatch):
    for value in ("on", "off"):
        monkeypatch.setenv("CROSSFADE_DIAGNOSE", value)
        assert is_on("CROSSFADE_DIAGNOSE", default=True) == (value == "on")
    monkeypatch.delenv("CROSSFADE_DIAGNOSE")
    assert is_on("CROSSFADE_DIAGNOSE", default=True)
    assert not is_on("CROSSFADE_DIAGNOSE", default=False)


@pytest.mark.parametrize("value", ["false", "0", "OFF", ""])
def test_other_words_do_not_turn_tracking_on(monkeypatch, value):
    monkeypatch.setenv("CROSSFADE_TRACKING", value)
    with pytest.raises(UserError, match=f"CROSSFADE_TRACKING is '{value}': set it to on or off"):
        open_tracker("street", "stcl seed-0")
