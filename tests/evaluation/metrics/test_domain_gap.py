"""The proxy A-distance: its range, its error, groups, and classes of different frequency."""

import numpy as np
import pytest
from sklearn.svm import LinearSVC

from crossfade.evaluation.metrics.domain_gap import (
    CategoryFeatures,
    domain_gap,
    embed_in_plane,
    match_classes,
    proxy_a_distance,
)

pytestmark = pytest.mark.slow


def cloud(seed: int, count: int = 200, shift: float = 0.0, size: int = 6) -> np.ndarray:
    return (np.random.default_rng(seed).standard_normal((count, size)) + shift * np.eye(1, size)).astype(np.float32)


def test_distance_is_near_zero_for_equal_distributions_and_two_for_distant_ones():
    assert proxy_a_distance(cloud(0, 2000), cloud(1, 2000)) < 0.15
    assert proxy_a_distance(cloud(0), cloud(1, shift=30.0)) == 2.0
    between = [proxy_a_distance(cloud(0), cloud(1, shift=s)) for s in (0.5, 1.0, 2.0, 4.0)]
    assert between == sorted(between)


def test_error_is_that_of_the_best_linear_classifier():
    """Of two unit Gaussians at distance s no line has an error below Φ(−s/2); a linear SVM on new samples agrees."""
    distance = proxy_a_distance(cloud(0, 1000), cloud(1, 1000, shift=2.0))
    assert distance == pytest.approx(2 * (1 - 2 * 0.158655), abs=0.08)
    side = np.repeat([0, 1], 1000)
    svm = LinearSVC().fit(np.concatenate([cloud(0, 1000), cloud(1, 1000, shift=2.0)]), side)
    error = (svm.predict(np.concatenate([cloud(2, 1000), cloud(3, 1000, shift=2.0)])) != side).mean()
    assert distance == pytest.approx(2 * (1 - 2 * error), abs=0.08)


def test_domains_weigh_equally_and_the_result_is_deterministic():
    few = proxy_a_distance(cloud(0, 400), cloud(1, 40))
    assert few < 0.5  # predicting "source" for everything has an error of 1 in 11
    assert few == proxy_a_distance(cloud(0, 400), cloud(1, 40))


def test_groups_are_held_out_together():
    """Every video has its own mean, so a classifier that was trained on a video recognizes it."""
    places = np.random.default_rng(5).standard_normal((16, 60)) * 10
    videos = np.repeat(np.arange(8), 20)
    source, target = places[:8][videos] + cloud(0, 160, size=60), places[8:][videos] + cloud(1, 160, size=60)
    assert proxy_a_distance(source, target) == 2.0
    assert proxy_a_distance(source, target, videos, videos) < 1.0


@pytest.mark.parametrize("source, target, groups", [(9, 50, None), (50, 9, None), (50, 50, 1)])
def test_too_few_samples_or_groups_give_nan(source, target, groups):
    names = None if groups is None else np.zeros(50, np.int64)
    assert np.isnan(proxy_a_distance(cloud(0, source), cloud(1, target), names, names))


def test_different_numbers_of_features_are_rejected():
    with pytest.raises(ValueError, match="differ in their number of features"):
        proxy_a_distance(cloud(0), cloud(1, size=7))


def test_class_frequency_does_not_affect_the_gap():
    def side(seed: int, cars: int, roads: int) -> CategoryFeatures:
        vectors = np.concatenate([cloud(seed, cars, 20.0), cloud(seed + 1, roads, -20.0)])
        classes = np.repeat([3, 7], [cars, roads])
        return CategoryFeatures(vectors, classes, np.arange(len(classes)))

    many, few = side(0, 150, 50), side(2, 50, 150)
    assert proxy_a_distance(many.vectors, few.vectors) > 0.8
    assert domain_gap(many, few) < 0.4


def test_matched_classes_are_equally_frequent():
    source, target = np.array([0, 0, 0, 1, 2, 2, 5]), np.array([2, 0, 0, 2, 2, 7])
    a, b = match_classes(source, target)
    assert sorted(source[a]) == sorted(target[b]) == [0, 0, 2, 2]
    assert len(set(a)) == len(set(b)) == 4
    assert [len(part) for part in match_classes(np.array([1]), np.array([2]))] == [0, 0]


def test_plane_keeps_clusters_apart_and_is_deterministic():
    vectors = np.concatenate([cloud(0, 30), cloud(1, 30) + 5])
    seen = embed_in_plane(vectors)
    assert seen.shape == (60, 2)
    assert np.array_equal(seen, embed_in_plane(vectors))
    first, second = seen[:30], seen[30:]
    apart = np.linalg.norm(first.mean(0) - second.mean(0))
    assert apart > 2 * max(np.linalg.norm(part - part.mean(0), axis=1).mean() for part in (first, second))
