"""Finds the teacher's masks that `crossfade pick` has written for the pictures of an export."""

import os
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

from crossfade.data.annotations import cvat
from crossfade.data.annotations.corrections import Prediction
from crossfade.data.annotations.export import Annotations
from crossfade.data.annotations.tasks import CVAT
from crossfade.data.annotations.tree import Tree


def with_picked_masks(export: Annotations) -> Annotations:
    """Add the teacher's masks to the images that may have been drawn over them.

    The folder of `pick` is looked for around the export, beside it, and in the current folder.
    """
    if all(region.origin == "drawn" for image in export.images for region in image.regions):
        return export
    place = export.path.resolve()
    folders = [place, *place.parents[:2], Path.cwd()]
    folders += [inner for folder in (place, place.parent, Path.cwd()) for inner in sorted(folder.glob("*/"))]
    found: dict[str, list[Prediction]] = defaultdict(list)
    for file in dict.fromkeys(folder / CVAT / "annotations.xml" for folder in folders):
        if os.access(file, os.R_OK):  # other people's folders may lie there, too
            for stem, prediction in cvat.read_uncorrected(Tree(file)):
                found[stem].append(prediction)
    images = (replace(image, predictions=(*image.predictions, *found[image.stem])) for image in export.images)
    return replace(export, images=tuple(images))
