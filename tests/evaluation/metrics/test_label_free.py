"""Entropy and neighborhood density agree with SciPy, scikit-learn and the paper."""

import math

import numpy as np
import pytest
import torch
from scipy.stats import entropy
from sklearn.metrics.pairwise import cosine_similarity

from crossfade.evaluation.metrics.base import Sample
from crossfade.evaluation.metrics.label_free import LabelFreeScores, neighborhood_density


def scored(logits: torch.Tensor) -> LabelFreeScores:
    """The metric after these (B, K, h, w) logits, a frame at a time."""
    metric = LabelFreeScores([str(k) for k in range(logits.shape[1])])
    for frame in logits:
        metric.observe(Sample(logits.shape[1], frame[None].argmax(1), logits=frame[None]))
    return metric


def test_entropy_is_zero_for_certain_and_one_for_uniform_predictions():
    sure, unsure = torch.zeros(1, 5, 6, 7), torch.zeros(1, 5, 6, 7)
    sure[:, 2] = 50.0
    for logits, expected in ((sure, 0.0), (unsure, 1.0)):
        assert scored(logits).compute()["entropy"] == pytest.approx(expected, abs=1e-6)


def test_entropy_agrees_with_scipy_relative_to_its_maximum():
    p = np.random.default_rng(0).dirichlet(np.full(7, 0.3), (3, 8, 9)).astype(np.float32)
    found = scored(torch.from_numpy(p).permute(0, 3, 1, 2).log()).compute()["entropy"]
    assert found == pytest.approx(float((entropy(p, axis=-1) / math.log(7)).mean()), rel=1e-5)
    assert 0.2 < found < 0.8


def test_density_agrees_with_the_paper_s_equations():
    p = torch.randn(30, 4, generator=torch.Generator().manual_seed(0)).softmax(1)
    similar = cosine_similarity(p.numpy()) / 0.05
    np.fill_diagonal(similar, -np.inf)
    weights = np.exp(similar - similar.max(1, keepdims=True))
    weights /= weights.sum(1, keepdims=True)
    logs = np.log(np.where(weights > 0, weights, 1.0))
    assert neighborhood_density(p, 0.05) == pytest.approx(float(-(weights * logs).sum(1).mean()), rel=1e-4)


def test_dense_clusters_score_higher_than_scattered_samples():
    clusters = torch.eye(4).repeat(20, 1)
    generator = torch.Generator().manual_seed(0)
    scattered = torch.rand(80, 4, generator=generator) ** 4
    assert neighborhood_density(clusters, 0.05) > neighborhood_density(scattered, 0.05)
    same = torch.ones(80, 4) / 4
    assert neighborhood_density(same, 0.05) == pytest.approx(math.log(79), rel=1e-4)


def test_density_does_not_depend_on_the_stride_of_the_logits():
    generator = torch.Generator().manual_seed(0)
    coarse = 8 * torch.randn(2, 4, 6, 8, generator=generator)
    densities = []
    for factor in (1, 4, 8):
        logits = torch.nn.functional.interpolate(coarse, scale_factor=factor, mode="nearest")
        densities.append(scored(logits).compute()["neighborhood_density"])
    assert densities == pytest.approx([densities[-1]] * 3, rel=0.05)


def test_reset_forgets():
    metric = scored(torch.randn(3, 5, 24, 30, generator=torch.Generator().manual_seed(0)))
    assert metric.frames == 3
    metric.reset()
    assert all(math.isnan(value) for value in metric.compute().values())


def test_frames_without_logits_are_skipped():
    metric = LabelFreeScores(["a", "b"])
    metric.observe(Sample(2, torch.zeros(1, 2, 2, dtype=torch.int64)))
    assert metric.frames == 0
