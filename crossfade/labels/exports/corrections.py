"""Decides which region wins where masks overlap that a model has predicted and a person has corrected.

Labeling tools mark a whole mask as edited after any stroke, and do not record when it was made. Only the prediction
tells which pixels of such a mask the person has painted.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from crossfade.data.label_space import IGNORE
from crossfade.data.spelling import plain
from crossfade.labels.exports.shapes import Region, Size

MIN_KEPT_SHARE = 0.5
"""A mask of another class stems from a predicted one if their intersection over union is larger than this."""
MIN_PREDICTED_COVER = 0.9
"""Masks of unknown origin are taken for an edited prediction only if they cover this share of the picture."""

_PREDICTED, _PAINTED, _DRAWN = range(3)
"""The ranks of a pixel within a layer: left as predicted, added to a predicted mask, or part of a new region."""


@dataclass(frozen=True)
class Prediction:
    """The masks of one picture before anybody edited them, and the file that they are from."""

    size: Size | None
    regions: tuple[Region, ...] = field(repr=False)
    where: str


class Drawing(NamedTuple):
    """A label image, the number of its pixels that no rule could decide, and the prediction that was compared."""

    label: NDArray[np.uint8]
    undecided: int
    prediction: Prediction | None


def draw_corrected(
    regions: Sequence[Region], predictions: Sequence[Prediction], empty: NDArray[np.uint8], id_of: Callable[[str], int]
) -> Drawing:
    """Draw regions, from the bottom to the top, on a copy of the label image `empty`.

    Within a layer, a new region overrides what was added to a predicted mask, and that overrides the prediction.
    Pixels that may have been added to masks of two classes are ignored. `predictions` are those that may have been
    edited.
    """
    size = empty.shape[0], empty.shape[1]
    prediction, ancestors = _best_prediction(regions, predictions, size)
    edited = {*ancestors} if prediction else _possibly_edited(regions, size)
    label, undecided, best = empty.copy(), np.zeros(size, bool), np.full(size, -1, np.int32)
    layers = sorted({region.layer for region in regions})
    for k, region in enumerate(regions):
        mask, id_ = region.pixels(size), id_of(region.name)
        level = np.full(size, _PAINTED if k in edited else _PREDICTED if region.origin == "predicted" else _DRAWN)
        if k in ancestors:
            level[ancestors[k].pixels(size)] = _PREDICTED
        rank = 3 * layers.index(region.layer) + level
        undecided[mask & (rank > best)] = False
        undecided |= mask & (rank == best) & (level == _PAINTED) & (label != id_)
        wins = mask & (rank >= best)
        label[wins], best[wins] = id_, rank[wins]
    label[undecided] = IGNORE
    return Drawing(label, int(undecided.sum()), prediction)


def _best_prediction(
    regions: Sequence[Region], predictions: Sequence[Prediction], size: Size
) -> tuple[Prediction | None, dict[int, Region]]:
    """Choose the prediction that was edited, and return it with {position of a region: the mask that it stems from}.

    Another model may have predicted a picture of the same name, so the masks have to bear the choice out.
    """
    fitting = [prediction for prediction in predictions if prediction.size == size and prediction.regions]
    masks = {k: np.packbits(each.pixels(size)) for k, each in enumerate(regions) if fitting and each.origin != "drawn"}
    untouched = [k for k in masks if regions[k].origin == "predicted"]
    best: tuple[float, Prediction | None, dict[int, Region]] = MIN_KEPT_SHARE, None, {}
    for prediction in fitting if masks else ():
        shares, ancestors, kept = dict[int, float](), {}, 0.0
        for old in prediction.regions:
            bits = np.packbits(old.pixels(size))
            fits = {k: _count(bits & mask) / max(1, _count(bits | mask)) for k, mask in masks.items()}
            heirs = [k for k in masks if fits[k] > (0 if plain(regions[k].name) == plain(old.name) else MIN_KEPT_SHARE)]
            heir = max(heirs, key=lambda k: (plain(regions[k].name) == plain(old.name), fits[k]), default=None)
            if heir is not None and fits[heir] > shares.get(heir, 0):
                shares[heir], ancestors[heir] = fits[heir], old
                kept += _count(bits & masks[heir]) / (size[0] * size[1])
        score = kept + sum(share == 1 for share in shares.values())
        if score > best[0] and (not untouched or any(shares.get(k) == 1 for k in untouched)):
            best = score, prediction, ancestors
    return best[1:]


def _possibly_edited(regions: Sequence[Region], size: Size) -> set[int]:
    """Return the positions of the masks that may be edited predictions, if the prediction is not at hand."""
    edited = {k for k, region in enumerate(regions) if region.origin == "edited"}
    unknown = [k for k, region in enumerate(regions) if region.origin == "unknown"]
    if len(unknown) < 2 or len({plain(regions[k].name) for k in unknown}) < len(unknown):
        return edited
    # A prediction has one mask for each class, and these lie side by side and fill the picture.
    depth = np.zeros(size, np.uint8)
    for k in unknown:
        depth += regions[k].pixels(size)
    fills = (depth > 0).mean() >= MIN_PREDICTED_COVER
    return (
        edited | {*unknown} if fills and all((depth[regions[k].pixels(size)] == 1).any() for k in unknown) else edited
    )


def _count(bits: NDArray[np.uint8]) -> int:
    return int(np.bitwise_count(bits).sum())
