"""The diagnosis of a running training. The trained weights are bit-identical with and without it.

`PseudoLabelMonitor` scores the pseudo-labels against the target's ground truth, which shows why a recipe works or fails
on a labeled target. CROSSFADE_DIAGNOSE=on enables it. It draws no random numbers and only returns metrics to log. In
distributed training, only the first process logs, and only for its part of each batch.
"""

import math
from collections import Counter
from typing import final

import numpy as np
import torch
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.data.manifest import Frame
from crossfade.data.transforms.crop import Windows
from crossfade.data.transforms.geometric import Placement, transform
from crossfade.evaluation.metrics.pseudo_label_quality import best_of, refinement
from crossfade.methods.base import PseudoLabelRecord


@final
class PseudoLabelMonitor:
    """Scores pseudo-labels against a domain's ground truth, ignoring frames outside the domain's splits.

    The ground truth is resized to the network's input size, and then cropped, flipped and zoomed like its clip.
    """

    def __init__(self, domain: Domain | None = None) -> None:
        """Create a monitor for `domain`, the labeled target without its evaluation split; None disables it."""
        self.domain = domain
        self._frames: dict[str, Frame] = {
            f"{video.split}/{video.name}/{k}": frame
            for video in (() if domain is None else domain.videos)
            for k, frame in enumerate(video.frames)
            if frame.label is not None
        }
        self._reset()

    def see(self, record: PseudoLabelRecord | None, windows: Windows | None = None) -> None:
        """Add the pseudo-labels of a step; `windows` are the target's crops, or None for whole frames."""
        if record is None or self.domain is None:
            return
        known = [k for k, name in enumerate(record.names) if name in self._frames]
        if not known:
            return
        placement = Placement(*(part.cpu()[known] for part in record.placement))
        if windows is not None:
            windows = Windows([windows.top[k] for k in known], [windows.left[k] for k in known], windows.size)
        truth = self._load_ground_truth(self.domain, [record.names[k] for k in known], placement, windows)
        labels, confidence = record.labels[known].cpu(), record.confidence[known].detach().float().cpu()
        counted = torch.where(labels == IGNORE, IGNORE, truth)
        self._matrix.update(torch.where(labels == IGNORE, 0, labels), counted)
        self._confidence += float(confidence[counted != IGNORE].double().sum())
        if record.own is None or record.warped is None:
            self._pixels.update(refinement(labels, labels, truth))
            return
        own, warped = record.own[known].cpu(), record.warped[known].cpu()
        self._pixels.update(refinement(own, labels, truth))
        self._own.update(own, truth)
        self._best.update(best_of(own, warped, truth), truth)

    def numbers(self) -> dict[str, float]:
        """Compute the metrics of all pseudo-labels since the previous call; empty if there were none.

        Returns:
            Metrics in [0, 1]; those without any pixel are left out. Over the pixels that have a pseudo-label:
            diagnosis/pl_miou (mIoU), diagnosis/pl_accuracy (share of correct labels) and diagnosis/pl_confidence (mean
            confidence; above the accuracy, the labeler is overconfident). diagnosis/pl_kept is the share of pixels that
            have a pseudo-label.

            A labeler that combines its predictions for the frame and for the one before adds, over all pixels:
            diagnosis/pl_miou_before (mIoU of the prediction for the frame itself), diagnosis/pl_bound (mIoU if the
            better of the two predictions were chosen at each pixel, an upper bound for every combination) and
            diagnosis/pl_found (share of the frame's correct predictions that the combination keeps).
        """
        found = {
            "pl_miou": self._matrix.miou(),
            "pl_accuracy": self._matrix.pixel_accuracy(),
            "pl_confidence": _share(self._confidence, self._matrix.pixels),
            "pl_kept": _share(self._pixels["labeled"], self._pixels["known"]),
        }
        if self._own.pixels:
            found |= {"pl_miou_before": self._own.miou(), "pl_bound": self._best.miou()}
            found["pl_found"] = _share(self._pixels["kept"], self._pixels["true"])
        self._reset()
        return {f"diagnosis/{name}": value for name, value in found.items() if math.isfinite(value)}

    def _load_ground_truth(
        self, domain: Domain, names: list[str], placement: Placement, windows: Windows | None
    ) -> Tensor:
        """Return the ground truth (N, H, W) int64, transformed like the labeler's clips."""
        maps = []
        for name in names:
            ref = self._frames[name].label
            assert ref is not None
            maps.append(torch.from_numpy(resize_labels(domain.label(ref), domain.size).astype(np.int64)))
        labels = torch.stack(maps)[:, None]
        if windows is not None:
            labels = windows.cut(labels)
        blank = torch.zeros(1).expand(len(names), 1, 3, *labels.shape[-2:])
        return transform(Clip(blank, labels, {}, tuple(names)), *placement).labels_now

    def _reset(self) -> None:
        classes = 0 if self.domain is None else len(self.domain.label_space.classes)
        self._matrix, self._own, self._best = (ConfusionMatrix(classes) for _ in range(3))
        self._pixels: Counter[str] = Counter()
        self._confidence = 0.0


def _share(part: float, whole: int) -> float:
    return part / whole if whole else math.nan
