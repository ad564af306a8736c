"""What adapting has changed, as far as that shows without labels: each class's area and scale consistency.

Scale consistency is the IoU between a model's masks of a frame and of the same frame at a smaller scale. Frames are
not mirrored, because classes may be left and right. Wrong masks can be consistent, so only a low value is evidence.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import fmean
from typing import NamedTuple, Self

import numpy as np

from crossfade.core.files import write_png
from crossfade.core.validation import Section
from crossfade.data import visualization
from crossfade.data.dataset import Domain, Place, fitted_size
from crossfade.data.rest import rest_class
from crossfade.evaluation.result import DIFFERENCES, Strip
from crossfade.inference.together import segment_places
from crossfade.models.checkpoint_io import Model
from crossfade.teachers.select import varied_frames

COMPARED_FRAMES, SHOWN_FRAMES = 8, 4
"""The largest numbers of frames that are measured, and that are shown."""
PANEL_HEIGHT = 320
"""The rows of a frame that is shown."""
SCALE = 0.75
"""The size of a frame's second view."""
MIN_CLASS_SHARE, LARGE_SHARE = 0.001, 0.01
"""Shares of the pixels: less than the first is hardly anything, and a class with the second is clearly found."""
MIN_OF_SOURCE = 0.25
"""A class is expected to have at least this part of its share of the source."""
MAX_FACTOR = 2.0
"""A class has shrunk or grown much if its area has changed by more than this factor."""
MIN_CONSISTENCY = 0.5
"""A class with less is inconsistent."""


class Scores(NamedTuple):
    """One measure of the source model, if there is one, and of the adapted model, from 0 to 1."""

    before: float | None
    after: float

    @classmethod
    def of(cls, values: Sequence[float]) -> Self:
        """Take the values of both models, or that of the adapted model alone."""
        return cls(values[0] if len(values) > 1 else None, values[-1])


class ClassChange(Section):
    """One class as the models see it.

    Attributes:
        shares: its share of the pixels.
        steadiness: its scale consistency; 0 for a model that never predicts it, None if no model predicts enough of it.
        source: its share of the source's labeled pixels; None without a source.
        elsewhere: the adapted model's share in varied training frames; None unless some class was looked for there.
    """

    name: str
    shares: Scores
    steadiness: Scores | None = None
    source: float | None = None
    elsewhere: float | None = None

    @property
    def expected(self) -> float:
        """The share below which the class is hardly found."""
        return min(LARGE_SHARE, MIN_OF_SOURCE * self.source) if self.source else MIN_CLASS_SHARE

    @property
    def is_missing(self) -> bool:
        """Whether the adapted model hardly finds the class, wherever it has looked."""
        return max(self.shares.after, self.elsewhere or 0.0) < self.expected

    def counts(self, share: float | None) -> bool:
        """Tell whether an area is more than a few stray pixels; a class that is tiny in the source needs less."""
        return share is not None and share >= min(MIN_CLASS_SHARE, MIN_OF_SOURCE * (self.source or 1.0))

    def findings(self) -> dict[str, str]:
        """Return {what is remarkable about the class: the figures that show it}."""
        (before, after), found = self.shares, {}
        if (
            before is not None
            and self.counts(larger := max(before, after))
            and larger > MAX_FACTOR * min(before, after)
        ):
            found["Shrunk" if after < before else "Grown"] = f"from {_percent(before)} to {_percent(after)}"
        if self.is_missing:
            who = " by either model" if before is not None and before < self.expected else ""
            found[f"Hardly found{who}"] = _percent(after) + (f"; source {_percent(self.source)}" if self.source else "")
        if self.steadiness and self.counts(after) and self.steadiness.after < MIN_CONSISTENCY:
            found["Inconsistent between two scales"] = f"IoU {self.steadiness.after:.0%}"
        return found


@dataclass(frozen=True)
class Changes:
    """What the source model, if there is one, and the adapted model predict for N frames.

    Attributes:
        labels: (models, N, H, W) uint8 class ids.
        classes: the measures of each class.
        strips: the frames on which the models differ most, with the masks of each.
    """

    labels: np.ndarray
    classes: list[ClassChange]
    strips: list[Strip]

    @classmethod
    def of(
        cls,
        models: Sequence[Model],
        domain: Domain,
        places: Sequence[Place],
        source_pixels: Sequence[int] = (),
        device: str | None = None,
        target: Domain | None = None,
    ) -> Self:
        """Run one or two models, the adapted one last; `source_pixels` counts each class in the source's labels.

        The `places` need not show every scene, so a class that they lack is looked for in the rest of the `target`.
        """
        sizes = (fitted_size(domain.size, model.size) for model in models)
        smaller = [
            replace(m, size=(round(SCALE * h), round(SCALE * w))) for m, (h, w) in zip(models, sizes, strict=True)
        ]
        labels, views = (segment_places(each, domain, places, device) for each in (models, smaller))
        classes = measure_classes(labels, views, models[-1].classes, source_pixels)
        if target is not None and any(each.is_missing for each in classes):
            ids = segment_places(models[-1:], target, varied_frames(target, COMPARED_FRAMES), device)
            classes = [c.model_copy(update={"elsewhere": float((ids == k).mean())}) for k, c in enumerate(classes)]
        return cls(labels, classes, _most_different(labels, models[-1], domain, places))

    def save(self, folder: Path) -> None:
        """Write `DIFFERENCES` into a folder."""
        write_png(folder / DIFFERENCES, visualization.stacked([strip.image() for strip in self.strips]))


def measure_classes(
    labels: np.ndarray, views: np.ndarray, names: Sequence[str], source_pixels: Sequence[int] = ()
) -> list[ClassChange]:
    """Measure each class in class ids (models, N, H, W), and in the `views` of the same frames at another scale."""
    areas, others, both = (
        np.stack([np.bincount(ids.ravel(), minlength=len(names)) for ids in maps], 1)
        for maps in (labels, views, [ids[ids == view] for ids, view in zip(labels, views, strict=True)])
    )
    shares, ious = (areas / labels[0].size).tolist(), (both / (areas + others - both).clip(1)).tolist()
    total, classes = sum(source_pixels), []
    for k, name in enumerate(names):
        each = ClassChange(name=name, shares=Scores.of(shares[k]), source=source_pixels[k] / total if total else None)
        consistency = Scores.of(ious[k]) if each.counts(max(shares[k])) else None
        classes.append(each.model_copy(update={"steadiness": consistency}))
    return classes


def mean_consistency(classes: Sequence[ClassChange]) -> Scores | None:
    """Average over the classes that are consistent in some model, except the background; None if there are none.

    So losing a consistent class counts against a model, and losing flickering false masks does not.
    """
    rest = rest_class([each.name for each in classes])
    known = [[v for v in c.steadiness if v is not None] for k, c in enumerate(classes) if c.steadiness and k != rest]
    consistent = [values for values in known if max(values) >= MIN_CONSISTENCY]
    return Scores.of([*map(fmean, zip(*consistent, strict=True))]) if consistent else None


def describe(classes: Sequence[ClassChange]) -> list[str]:
    """Name the classes that have shrunk or grown much, are hardly found, or are inconsistent; a sentence a kind."""
    kinds: dict[str, list[str]] = {}
    for each in classes:
        for kind, figures in each.findings().items():
            kinds.setdefault(kind, []).append(f"{each.name} ({figures})")
    return [f"{kind}: {', '.join(named)}." for kind, named in kinds.items()]


def _percent(share: float) -> str:
    return f"{share:.2%}" if 0 < share < LARGE_SHARE else f"{share:.1%}"


def _most_different(labels: np.ndarray, model: Model, domain: Domain, places: Sequence[Place]) -> list[Strip]:
    differing, strips = (labels[0] != labels[-1]).mean((1, 2)), []
    captions = ("frame", "source model", "adapted model") if len(labels) > 1 else ("frame", "result")
    for k in np.argsort(-differing, kind="stable")[:SHOWN_FRAMES].tolist():
        frame = domain.image(*places[k])
        painted = [visualization.overlay(frame, ids, model.colors, classes=model.classes) for ids in labels[:, k]]
        panels = (visualization.fit(panel, PANEL_HEIGHT) for panel in (frame, *painted))
        note = f": {_percent(differing[k])} of the pixels differ" if len(labels) > 1 else ""
        strips.append(Strip(f"Held-out frame {k + 1}{note}", dict(zip(captions, panels, strict=True))))
    return strips
