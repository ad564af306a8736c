"""Label the target before the teacher's final head exists: the source and the names vote in regions."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, final

import numpy as np
import torch
from torch import Tensor

from crossfade.core.spacing import spread_irregularly
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.rest import rest_class
from crossfade.models.frame.base import best_classes, upsample
from crossfade.teachers.names.findings import (
    CLEAR_LEAD,
    changed_by_names_note,
    largest_things,
    nameless_note,
)
from crossfade.teachers.names.reading import NameReader
from crossfade.teachers.names.weighing import Check, NameWeights
from crossfade.teachers.overview import changed_classes
from crossfade.teachers.regions.catalog import Catalog
from crossfade.teachers.regions.clutter import false_alarms, labeled_objects, similarity, without_clutter
from crossfade.teachers.regions.outlines import Outlines

MIN_TESTED, TESTED_FRACTION = 6, 0.25
"""Names and regions are tested on this fraction of the labeled frames, and on at least so many."""
UNCLAIMED_AREA = 0.9
"""A region is unclaimed if so much of it has gone to the background."""


class Labeled(NamedTuple):
    """The name of a labeled domain in messages, the domain, and the frames of it that are read."""

    name: str
    domain: Domain
    places: Sequence[Place]

    @property
    def tested(self) -> list[Place]:
        """The frames on which names and regions are tested."""
        return spread_irregularly(self.places, max(MIN_TESTED, int(TESTED_FRACTION * len(self.places))))


@dataclass(frozen=True)
class FirstLabels:
    """What the final head learns from.

    Attributes:
        probabilities: (N, K, 2h, 2w) for N frames of h by w patches.
        notes: sentences for the user.
        unclaimed: a picture of the largest things that no class has claimed, if there are any.
    """

    probabilities: Tensor
    weights: NameWeights
    notes: Sequence[str]
    unclaimed: np.ndarray | None


@final
class Voting:
    """The regions of some frames of the target, and what the names say about them."""

    def __init__(self, target: Domain, places: Sequence[Place], outlines: Outlines, reader: NameReader | None) -> None:
        self._target = target
        self._places = places
        self._outlines = outlines
        self._reader = reader
        self._background = rest_class(target.label_space.classes)
        self._catalog = Catalog(outlines, target, places)
        self._scores = torch.zeros(0)

    def labels(self, learned: Tensor, labeled: Sequence[Labeled], taught: Tensor, named: Tensor) -> FirstLabels:
        """Combine the names with the probabilities (N, K, 2h, 2w) of a first head, which are 0 if there is none.

        `taught` and `named` are those of `NameWeights.of`.
        """
        # Names choose between labeled classes, so a single one can only defend its class against being clutter.
        classes = [k for k in range(len(named)) if named[k] and k != self._background]
        is_idle = len(classes) < 2 and bool(taught[named].all())
        reader = None if is_idle else self._reader
        names = torch.zeros_like(learned) if reader is None else self._read_names(reader, learned)
        checks: list[Check] = []
        notes: list[str] = []
        if learned.any():
            learned = self._redrawn(learned)
            if reader is not None:
                checks = [*(_check(reader, each) for each in labeled[:1]), Check.of(names, best_classes(learned))]
        elif reader is not None and self._background is None:
            notes += nameless_note(reader, self._scores)
        has_unclaimed = self._background is not None or bool(notes)
        weights = NameWeights.of(checks, taught, named & (not is_idle), self._background, self._outlines.rules)
        combined = torch.stack([weights.combine(*frame) for frame in zip(learned, names, strict=True)])
        if checks and (changed := self._changed(learned, combined)):
            notes.append(changed_by_names_note(changed, bool((weights.counts & taught).any())))
        result = self._without_clutter(combined, names, labeled, taught)
        if is_idle and self._reader is not None and result is not combined:
            result = self._without_clutter(combined, self._read_names(self._reader, learned), labeled, taught)
        if changed := self._changed(combined, result):
            notes.append(f"What resembles neither the source nor a name becomes background. That shrinks {changed}.")
        return FirstLabels(result, weights, notes, self._unclaimed(result) if has_unclaimed else None)

    def _read_names(self, reader: NameReader, like: Tensor) -> Tensor:
        """Return the names' probabilities in the shape of others (N, K, H, W); this is half of a teacher's time."""
        self._scores = reader.in_target(self._target, self._places, self._catalog)
        return self._redrawn(upsample(reader.probabilities(self._scores), (like.shape[2], like.shape[3])))

    def _changed(self, before: Tensor, after: Tensor) -> str:
        return changed_classes(best_classes(before), best_classes(after), self._target.label_space.classes)

    def _redrawn(self, probabilities: Tensor) -> Tensor:
        frames = zip(probabilities, self._places, strict=True)
        return torch.stack([self._outlines.redraw(each, self._target, place) for each, place in frames])

    def _without_clutter(
        self, probabilities: Tensor, names: Tensor, labeled: Sequence[Labeled], taught: Tensor
    ) -> Tensor:
        """Clear the labeled classes that have outlines of clutter, if a background can take it."""
        outlines = self._outlines
        classes = [k for k in range(len(taught)) if taught[k] and k != self._background and k not in outlines.parts]
        if self._background is None or outlines.finder is None or not labeled or not classes:
            return probabilities
        found = [labeled_objects(outlines.network, each.domain, each.places) for each in labeled]
        objects = [torch.cat(each) for each in zip(*found, strict=True)]
        alike = [
            similarity(objects, self._catalog.patches.of(place), outlines.regions(self._target, place))
            for place in self._places
        ]
        expected = false_alarms(objects, outlines, labeled[-1].domain, labeled[-1].tested, classes)
        return without_clutter(
            probabilities, torch.stack(alike), names, self._background, classes, outlines.rules, expected
        )

    def _unclaimed(self, probabilities: Tensor) -> np.ndarray | None:
        """Draw things that went to the background, or without one, things that another word matches better."""
        catalog = self._catalog
        among = torch.zeros_like(catalog.backdrops)
        captions = [""] * len(catalog.areas)
        if self._reader is not None and self._reader.words and len(self._scores):
            lead, words = self._reader.best_words(catalog.pool(self._scores))
            among = lead > CLEAR_LEAD
            captions = [f"{self._reader.words[k]}?" for k in words]
        if self._background is not None:
            won = probabilities.max(1, keepdim=True).indices == self._background
            among = catalog.pool(won.float())[:, 0] > UNCLAIMED_AREA
        return largest_things(catalog, among, captions)


def _check(reader: NameReader, labeled: Labeled) -> Check:
    """Read the names in labeled frames."""
    probabilities = reader.probabilities(reader.in_windows(labeled.domain, labeled.tested, labeled.name))
    grid = probabilities.shape[2], probabilities.shape[3]
    labels = [resize_labels(labeled.domain.label_of(*place), grid) for place in labeled.tested]
    return Check.of(probabilities, torch.from_numpy(np.stack(labels)).long())
