"""The baseline for class names alone: SigLIP 2 reads them in each frame, and DINOv2's features sharpen that."""

from collections.abc import Callable, Sequence
from pathlib import Path

import numpy as np
import torch

from benchmarks.drives import as_domain
from crossfade.data.label_space import OWN
from crossfade.labels.classes.class_list import typed_classes
from crossfade.models.frame.base import best_classes, upsample
from crossfade.pipeline.config.students import FROZEN
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.encoded import EncodedNetwork, build_network
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.names.reading import NameReader
from crossfade.teachers.rules import Rules


def read_names(classes: Sequence[str], cache: Path) -> Callable[[Path], np.ndarray]:
    """Return a function from an image file to its class ids (H, W)."""
    space, count = typed_classes(classes).label_space(OWN), len(classes)
    context = TeacherContext(space, Path(), cache, torch.device("cpu"))
    built = build_network(FROZEN, True, [()] * count, 0, range(count), None)
    network = EncodedNetwork(*built, FoundationOptions().size, "fp32", context)
    reader = NameReader("siglip2-base", Path(), space, network, Rules())

    def segment(image: Path) -> np.ndarray:
        domain = as_domain(image, space)
        probabilities = reader.probabilities(reader.in_windows(domain, [(domain.videos[0], 0)], "frame"))[0]
        return best_classes(upsample(probabilities[None], domain.size))[0].byte().numpy()

    return segment
