"""The simulated person and the tables of `benchmarks.ablations.review`."""

import numpy as np
import pytest
from helpers.toy_review import scene

from benchmarks.ablations import review
from benchmarks.ablations.model_pairs import Pair

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def pair():
    truth, *predictions = scene((0.2, 0.6, 0.1), classes=11)
    return Pair("toy", *predictions, truth, 11)


@pytest.mark.parametrize("person", [review.careless, review.misled])
def test_one_answer_in_ten_is_wrong(pair, person):
    points = np.indices(pair.truth.shape).reshape(3, 1, -1).T
    wrong = person(pair, points, np.random.default_rng(0)).ravel() != pair.truth.ravel()
    assert wrong.mean() == pytest.approx(0.1, abs=0.01)


def test_both_estimators_find_a_large_gain(pair, capsys):
    given = pair, [review.careless], 5, np.random.default_rng(0)
    found = {"stratified": review.stratified(*given), "plain": review.plain(*given)}
    review.print_rows("estimator", found)
    printed = capsys.readouterr().out
    assert printed.count("| 100 / 100 / 100 | 0 / 0 / 0 | 0 % |") == 2


def test_an_interval_that_misses_once_does_not_hold_always(capsys):
    gains, margins = np.full((4, 300), -7.0), np.ones((4, 300))
    gains[0, 250] = gains[1, 5] = -9.0  # no estimate is shown after six answers
    review.print_rows("true gain", review.by_gain([review.Paths(-7.0, gains, margins)]))
    assert "| 5 to 10 | 1 | 75 % | 75 % | 1.0 / 1.0 / 1.0 |" in capsys.readouterr().out
