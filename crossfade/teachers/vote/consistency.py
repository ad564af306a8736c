"""Measure how well candidates can draw the classes, from their masks of frames as they are and zoomed in.

One that cannot resolve a class contradicts itself, so the mIoU between its two masks is low. That is its scale
consistency (see also Talks and Kreshuk, arXiv 2503.00450).
"""

from collections.abc import Sequence
from dataclasses import dataclass

import torch

from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, Place
from crossfade.data.views import zoomed_labels
from crossfade.teachers.vote.predictions import Predict, class_ids


@dataclass(frozen=True)
class Scorer:
    """Scores masks of `size` (H, W) on some `places`; the source has `class_pixels` of each class.

    With `labeled`, both masks are compared with the true labels of that domain, and not with each other.
    """

    places: Sequence[Place]
    size: tuple[int, int]
    class_pixels: Sequence[int]
    labeled: Domain | None = None

    def __call__(self, predict: Predict, names: Sequence[str]) -> dict[str, float]:
        """Return the mIoU of each of some candidates, in [0, 1]."""
        matrices = {name: ConfusionMatrix(len(self.class_pixels)) for name in names}
        for place in self.places:
            views = predict(place, False), predict(place, True)
            for name, matrix in matrices.items():
                whole, zoomed = (class_ids(view.probabilities[name], self.size) for view in views)
                reference = whole
                if self.labeled is not None:
                    reference = torch.tensor(self.labeled.label_of(*place), device=whole.device)
                    matrix.update(whole, reference)
                matrix.update(zoomed, torch.from_numpy(zoomed_labels(reference.cpu().numpy())).to(zoomed.device))
        ious = torch.stack([matrix.iou() for matrix in matrices.values()])
        # A class of the source that any candidate finds counts for all, so that finding nothing is not consistent.
        counted = ~ious.isnan().all(0) & (torch.tensor(self.class_pixels) > 0)
        return dict(zip(matrices, ious[:, counted].nan_to_num().mean(1).nan_to_num().tolist(), strict=True))
