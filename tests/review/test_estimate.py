"""The estimate of the gain, against the true gain in synthetic scenes."""

import numpy as np
import pytest
import torch
from helpers.toy_review import scene

from crossfade.data.clip import IGNORE
from crossfade.data.confusion import ConfusionMatrix
from crossfade.review import strata as strata_module
from crossfade.review.estimate import MIN_ANSWERS, GainEstimator
from crossfade.review.strata import Strata


def miou(labels, truth):
    matrix = ConfusionMatrix(4)
    matrix.update(torch.from_numpy(labels), torch.from_numpy(truth))
    return 100 * matrix.miou()


def simulate(truth, model, baseline, teacher=None, trials=40, count=100, mistakes=0.1):
    """The estimates (trials, count) and margins of a person who gets some answers wrong."""
    rng, strata = np.random.default_rng(1), Strata.of(model, baseline, teacher, 4)
    estimator = GainEstimator(strata)
    plan = estimator.plan(count)
    points = tuple(np.moveaxis(np.stack([strata.draw(plan, rng) for _ in range(trials)]), -1, 0))
    assert (model[points] != baseline[points]).all()
    wrong = (truth[points] + rng.integers(1, 4, (trials, count))) % 4
    return estimator.follow(plan, np.where(rng.random(wrong.shape) < mistakes, wrong, truth[points]))


@pytest.mark.parametrize("errors", [(0.25, 0.5), (0.5, 0.25), (0.4, 0.4)])
def test_the_interval_narrows_and_holds_the_true_gain_at_all_times(errors):
    truth, model, baseline = scene(errors)
    gains, margins = simulate(truth, model, baseline)
    true = miou(model, truth) - miou(baseline, truth)
    assert (np.diff(margins.mean(0)[MIN_ANSWERS - 1 :: 40]) < 0).all()
    assert (abs(gains - true) <= margins)[:, MIN_ANSWERS - 1 :].all(1).mean() >= 0.9
    assert errors[0] == errors[1] or (gains[:, -1] * true > 0).all()


@pytest.mark.parametrize("mistakes", [0.0, 0.1])
def test_a_large_gain_is_not_understated_and_lies_in_the_interval(mistakes):
    truth, model, baseline = scene((0.05, 0.8))
    gains, margins = simulate(truth, model, baseline, count=300, mistakes=mistakes)
    true = miou(model, truth) - miou(baseline, truth)
    assert true > 30
    assert gains[:, MIN_ANSWERS - 1].mean() == pytest.approx(true, rel=0.2)
    assert (abs(gains - true) <= margins)[:, MIN_ANSWERS - 1 :].all(1).mean() >= 0.9


def test_answers_overrule_a_teacher_that_shares_the_mistakes_of_the_worse_model():
    truth, model, baseline = scene((0.6, 0.25))
    gains, _ = simulate(truth, model, baseline, teacher=model)
    assert (gains[:, -1] < 0).all()


def test_a_good_teacher_narrows_the_interval():
    truth, model, baseline, teacher = scene((0.3, 0.5, 0.1))
    helped, alone = (simulate(truth, model, baseline, each)[1][:, 39].mean() for each in (teacher, None))
    assert helped < alone


def test_answers_without_a_class_favor_neither_model():
    _, model, baseline = scene((0.4, 0.4))
    estimator = GainEstimator(Strata.of(model, baseline, None, 4))
    gains, margins = estimator.follow(estimator.plan(40), np.full(40, IGNORE))
    assert abs(gains[-1]) < margins[-1] / 2


def test_equal_models_leave_nothing_to_ask():
    _, model = scene((0.4,))
    assert len(GainEstimator(Strata.of(model, model, None, 4)).plan(10)) == 0


def test_drawn_points_lie_in_their_strata_when_only_a_grid_is_counted(monkeypatch):
    monkeypatch.setattr(strata_module, "MAX_PIXELS", 1200)
    monkeypatch.setattr(strata_module, "MAX_STRATA", 20)
    _, model, baseline, teacher = scene((0.4, 0.4, 0.2))
    strata = Strata.of(model, baseline, teacher, 4)
    assert (strata.step, len(strata.labels)) == (3, 20)
    for k, point in enumerate(map(tuple, strata.draw(np.arange(20), np.random.default_rng(0)))):
        assert strata.at(*point) == k
        assert [model[point], baseline[point], teacher[point]] == strata.labels[k].tolist()
