"""What a user should know about a teacher's first labels, before a student learns from them."""

from collections.abc import Sequence

import numpy as np
import torch
from torch import Tensor

from crossfade.data import visualization
from crossfade.teachers.names.reading import NameReader
from crossfade.teachers.regions.catalog import Catalog

CLEAR_LEAD, MAX_NAMELESS = 1.0, 0.25
"""By how much another word's logit has to beat all class names, and on how much of the target, for a warning."""
SHOWN, SAME_THING = 10, 0.5
"""How many unclaimed things are shown, and the cosine from which two of them are the same."""


def changed_by_names_note(changed: str, own_names_count: bool) -> str:
    """Warn of `changed_classes`. Unless their own names count, only classes without labels can have changed them."""
    if own_names_count:
        return (
            f"The names change much of what the source says about {changed}. If the sheet shows a mistake there, "
            "describe that class better, or call it `class_1` so that only the source teaches it."
        )
    return (
        f"The classes that are learned from their names take much of {changed}. That is usual if they are large. If "
        "the sheet shows a mistake there, describe them better."
    )


def nameless_note(reader: NameReader, scores: Tensor) -> list[str]:
    """Warn, in at most one sentence, if other words match much of the target better than any class name does."""
    lead, words = reader.best_words(scores)
    if (area := float((lead > CLEAR_LEAD).float().mean())) < MAX_NAMELESS:
        return []
    found, counts = words[lead > CLEAR_LEAD].unique(return_counts=True)
    usual = ", ".join(reader.words[k] for k in found[counts.argsort(descending=True)][:3])
    return [
        f"Other words ({usual}) match {area:.0%} of the footage better than any class, but every pixel gets a class: "
        "name what is missing, or add the class `background`."
    ]


def largest_things(catalog: Catalog, among: Tensor, captions: Sequence[str]) -> np.ndarray | None:
    """Draw the largest different things `among` (R,) the regions, each of which has a caption; None without any."""
    sizes = catalog.areas * catalog.quality.square() * (among & ~catalog.backdrops)
    chosen: list[int] = []
    while len(chosen) < SHOWN and sizes.any():
        chosen.append(int(sizes.argmax()))
        sizes = torch.where(catalog.embeddings @ catalog.embeddings[chosen[-1]] < SAME_THING, sizes, 0.0)
        sizes[chosen] = 0
    pictures = [*map(catalog.cut_out, chosen)]
    return visualization.strip(pictures, [captions[k] for k in chosen], visualization.CUT_OUT_SIDE) if chosen else None
