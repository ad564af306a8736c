"""Samples of a sequence."""

import pytest

from crossfade.core.spacing import spread_irregularly


@pytest.mark.parametrize("loop", [2, 3, 5, 10, 12, 20])
@pytest.mark.parametrize("count", [300, 1000, 1200, 4000])
def test_an_irregular_sample_meets_every_turn_of_a_loop(loop, count):
    chosen = spread_irregularly(range(6000), count)
    assert len(chosen) == count
    assert chosen == sorted({*spread_irregularly(range(6000), count)})
    assert {k % loop for k in chosen} == {*range(loop)}


def test_few_items_are_all_kept():
    assert spread_irregularly("abc", 5) == [*"abc"]
    assert spread_irregularly("", 5) == spread_irregularly("abc", 0) == []
