"""Finds the teacher's masks that `crossfade pick` has written for the pictures of an export."""

import os
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

from crossfade.labels.exports import cvat
from crossfade.labels.exports.annotations import AnnotatedImage, Annotations
from crossfade.labels.exports.corrections import Prediction
from crossfade.labels.exports.tasks import CVAT, IMAGES
from crossfade.labels.exports.tree import PictureFile, Tree


def with_picked_masks(export: Annotations) -> Annotations:
    """Add the teacher's masks, and the picked pictures, to the images that may have been drawn over them.

    The folder of `pick` is looked for around the export, beside it, and in the current folder.
    """
    if all(region.origin == "drawn" for image in export.images for region in image.regions):
        return export
    place = export.path.resolve()
    folders = [place, *place.parents[:2], Path.cwd()]
    folders += [inner for folder in (place, place.parent, Path.cwd()) for inner in sorted(folder.glob("*/"))]
    found: dict[str, list[Prediction]] = defaultdict(list)
    pictures: dict[str, list[Path]] = defaultdict(list)
    for folder in dict.fromkeys(folders):
        if os.access(file := folder / CVAT / "annotations.xml", os.R_OK):  # other people's folders may lie there, too
            for stem, prediction in cvat.read_uncorrected(Tree(file)):
                found[stem].append(prediction)
                pictures[stem] += filter(Path.is_file, [folder / IMAGES / f"{stem}.jpg"])

    def completed(image: AnnotatedImage) -> AnnotatedImage:
        picked = PictureFile.at(pictures[image.stem][0]) if len(pictures[image.stem]) == 1 else None
        predictions = *image.predictions, *found[image.stem]
        return replace(image, predictions=predictions, picture_file=image.picture_file or picked)

    return replace(export, images=tuple(map(completed, export.images)))
