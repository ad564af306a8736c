"""The pixel counts of pseudo-label filtering, as the object that release 0.1.0 returned."""

import math
from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Refinement:
    """Pixel counts before and after filtering pseudo-labels, over pixels with ground truth; `+` adds up batches.

    Attributes:
        pixels: pixels whose truth is known.
        labels: of these, the pixels that keep a label.
        before: pixels whose pseudo-label was correct before filtering.
        still: of these, the pixels that keep their correct label.
    """

    pixels: int = 0
    labels: int = 0
    before: int = 0
    still: int = 0

    def __add__(self, other: "Refinement") -> "Refinement":
        return Refinement(*(a + b for a, b in zip(vars(self).values(), vars(other).values(), strict=True)))

    @property
    def kept(self) -> float:
        """Fraction of the pixels that keep a label, in [0, 1]; nan without any pixel."""
        return _share(self.labels, self.pixels)

    @property
    def found(self) -> float:
        """Fraction of the correct pseudo-labels that survive filtering, in [0, 1]; nan if none was correct."""
        return _share(self.still, self.before)


def _share(part: int, whole: int) -> float:
    return part / whole if whole else math.nan


class CountsAndRefinement(dict[str, int], Refinement):
    """The result of `refinement`, usable both as a dict of counts and as the `Refinement` of release 0.1.0."""

    def __init__(self, counts: Mapping[str, int]) -> None:
        dict.__init__(self, counts)
        Refinement.__init__(self, self["known"], self["labeled"], self["true"], self["kept"])

    def __eq__(self, other: object) -> bool:
        return vars(self) == vars(other) if isinstance(other, Refinement) else dict(self) == other

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:  # type: ignore[override]
        return Refinement.__hash__(self)
