"""Measure the domain gap as how well a linear classifier separates source features from target features.

The features are per-frame class means with balanced classes, so a domain that merely contains more cars has no gap. A
small gap does not imply accuracy: uninformative features are also indistinguishable.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from crossfade.core.spacing import evenly_spaced
from crossfade.evaluation.metrics.base import Number

Floats = NDArray[np.float32]
Integers = NDArray[np.int64]

FOLDS = 5
"""Number of cross-validation folds; fewer are used if a domain has fewer groups."""
MIN_FEATURE_VECTORS = 10
"""Minimum number of feature vectors per domain; with fewer, the gap is nan."""
GAP_NUMBERS = (
    Number("domain_gap_before", "domain_gap.before", "before", "", "min", ("gap",), marked=False, digits=2),
    Number("domain_gap_after", "domain_gap.after", "after", "", "min", ("gap",), marked=False, digits=2),
)
"""The columns for the domain gap of the source model (before) and of the adapted model (after)."""


@dataclass(frozen=True)
class CategoryFeatures:
    """The per-frame class mean features of one domain.

    Attributes:
        vectors: (N, D) float32, the mean feature of one class in one frame.
        classes: (N,) int64, class of each vector.
        groups: (N,) int64, the id of its video, or of its segment if there are few videos. Vectors of one group are
            correlated, so a group is never split between training and test folds.
    """

    vectors: Floats
    classes: Integers
    groups: Integers


def domain_gap(source: CategoryFeatures, target: CategoryFeatures) -> float:
    """Return the proxy A-distance between two domains' class features, after balancing the classes."""
    a, b = match_classes(source.classes, target.classes)
    return proxy_a_distance(source.vectors[a], target.vectors[b], source.groups[a], target.groups[b])


def proxy_a_distance(
    source: Floats, target: Floats, source_groups: Integers | None = None, target_groups: Integers | None = None
) -> float:
    """Compute the proxy A-distance (Ben-David et al., NIPS 2006): d = max(0, 2 (1 − 2ε)).

    ε is the error of a linear classifier (logistic regression on standardized features) that separates source from
    target, on samples of groups that it was not trained on, with both domains weighted equally. Deterministic.

    Args:
        source: (N, D).
        target: (M, D).
        source_groups: (N,): samples of one group are held out together; None: each sample is a group.
        target_groups: (M,), likewise.

    Returns:
        In [0, 2]: 0 = the domains cannot be separated, 2 = they always can; nan with fewer than
        `MIN_FEATURE_VECTORS` samples or fewer than two groups of a domain.
    """
    if source.shape[1:] != target.shape[1:]:
        raise ValueError(f"source {source.shape} and target {target.shape} differ in their number of features")
    from sklearn.linear_model import LogisticRegression
    from sklearn.metrics import balanced_accuracy_score
    from sklearn.model_selection import StratifiedGroupKFold, cross_val_predict
    from sklearn.pipeline import make_pipeline
    from sklearn.preprocessing import StandardScaler

    first = np.arange(len(source)) if source_groups is None else source_groups
    second = np.arange(len(target)) if target_groups is None else target_groups
    parts = min(FOLDS, len(np.unique(first)), len(np.unique(second)))
    if min(len(source), len(target)) < MIN_FEATURE_VECTORS or parts < 2:
        return float("nan")
    side = np.repeat([0, 1], [len(source), len(target)])
    groups = np.unique(np.stack([side, np.concatenate([first, second])], 1), axis=0, return_inverse=True)[1].ravel()
    classifier = make_pipeline(StandardScaler(), LogisticRegression(class_weight="balanced", max_iter=2000))
    split = StratifiedGroupKFold(parts, shuffle=True, random_state=0)
    values = np.concatenate([source, target]).astype(np.float64)
    predicted = cross_val_predict(classifier, values, side, groups=groups, cv=split)
    error = 1 - balanced_accuracy_score(side, predicted)
    return max(0.0, float(2 * (1 - 2 * error)))


def match_classes(source: Integers, target: Integers) -> tuple[Integers, Integers]:
    """Subsample two domains so that each class has the same number of vectors in both.

    Returns:
        The (P,) indices into each domain, evenly spaced within each class; empty if the domains share no class.
    """
    left, right = [np.zeros(0, np.int64)], [np.zeros(0, np.int64)]
    for k in np.intersect1d(source, target):
        a, b = np.flatnonzero(source == k), np.flatnonzero(target == k)
        count = min(len(a), len(b))
        left.append(a[evenly_spaced(len(a), count)])
        right.append(b[evenly_spaced(len(b), count)])
    return np.concatenate(left), np.concatenate(right)


def embed_in_plane(vectors: Floats) -> Floats:
    """Embed vectors (N, D) in two dimensions with t-SNE (van der Maaten & Hinton, JMLR 2008).

    Distances between clusters mean little. Initialized with the principal components, so it is deterministic. N is at
    least 3, D at least 2.
    """
    from sklearn.manifold import TSNE
    from sklearn.preprocessing import StandardScaler

    scaled = StandardScaler().fit_transform(vectors.astype(np.float64))
    perplexity = min(30.0, (len(vectors) - 1) / 3)
    placed = TSNE(2, perplexity=perplexity, init="pca", max_iter=500, random_state=0).fit_transform(scaled)
    return np.asarray(placed, np.float32)
