"""Measure temporal consistency (TC; Varghese et al., CVPR Workshops 2020) by warping predictions with optical flow.

Consistency is not correctness: predicting one class everywhere is perfectly consistent. Always read it with the mIoU.
"""

from typing import ClassVar, Literal, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.confusion import ConfusionMatrix, Presence
from crossfade.data.label_space import IGNORE
from crossfade.evaluation.metrics.base import Metric, Need, Number, Result, Sample, TableName
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp_labels

Form = Literal["masked", "vspw", "etc"]

AVERAGED_CLASSES: dict[Form, Presence] = {"masked": "either", "vspw": "truth", "etc": "all"}
"""The classes over which each variant of TC is averaged, see `ConfusionMatrix.iou`."""
TRUNCATION_EPSILON = 1e-6
"""Added before truncation, so that interpolating between two equal class ids gives that id."""


@final
class TemporalConsistency(Metric):
    """The mIoU between a prediction and the neighboring frame's warped prediction, in three variants.

    Forms:
        masked: TC = mIoU(y_t, W(y_{t-1}; t→t-1)) over the pixels that are not occluded (valid optical
            flow), warped by nearest neighbor. A perfect prediction of a static video scores exactly 1.
        vspw: the form of the VSPW benchmark (Miao et al., CVPR 2021): y_{t+1} is warped onto y_t with the published
            sampling (see `warp_vspw`) and every pixel counts, occluded or not; the classes are those in y_t.
            (Published on the first 100 validation videos, with RAFT.)
        etc: the form of ETC (Liu et al., ECCV 2020): the class *ids* of y_{t+1} are warped bilinearly onto y_t and
            truncated to integers (see `warp_etc`), every pixel counts, and the mean is over all K classes. (Published
            with FlowNet2 on 108 snippets of 30 frames.)

    All three sum intersections and unions over all pairs before they divide. The published forms do not give 1 to every
    perfect static video: VSPW's zero padding, and a class that is counted by ETC's mean but never shown, lower them.
    """

    name, title = "temporal_consistency", "TC"
    needs: ClassVar[frozenset[Need]] = frozenset({"motion"})

    def reset(self) -> None:
        """Clear the confusion matrices of all variants."""
        self.source: str | None = None
        self._matrices = {form: ConfusionMatrix(self.num_classes) for form in AVERAGED_CLASSES}

    def update(self, sample: Sample) -> None:
        """Compare the prediction of a frame with that of the frame before it."""
        motion = sample.motion
        assert motion is not None
        self.source = motion.source
        if motion.backward is not None:
            count_agreement(self._matrices["masked"], "masked", motion.current, motion.previous, motion.backward)
        if motion.forward is not None:
            for form in ("vspw", "etc"):
                count_agreement(self._matrices[form], form, motion.previous, motion.current, motion.forward)

    def compute(self) -> dict[str, Result]:
        """Return the TC of each variant in [0, 1], or nan if no pixel could be compared.

        Returns:
            "value": the masked form; "agreement": fraction of its pixels that keep their class; "vspw" and "etc": the
            published forms; "optical_flow": where the optical flow comes from; "pixels": how many pixels the masked
            form compared.
        """
        masked = self._matrices["masked"]
        return {
            "value": masked.miou(AVERAGED_CLASSES["masked"]),
            "agreement": masked.pixel_accuracy(),
            "vspw": self._matrices["vspw"].miou(AVERAGED_CLASSES["vspw"]),
            "etc": self._matrices["etc"].miou(AVERAGED_CLASSES["etc"]),
            "optical_flow": self.source if masked.pixels else None,
            "pixels": masked.pixels,
        }

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare the report's columns: the occlusion-masked TC in the main table, and all variants in another."""
        temporal: tuple[TableName, ...] = ("temporal",)
        return (
            Number(cls.name, f"{cls.name}.value", "TC", tables=("results", "temporal"), marked=False, brief=True),
            Number("agreement", f"{cls.name}.agreement", "agreement", tables=temporal, marked=False),
            Number("tc_vspw", f"{cls.name}.vspw", "TC (VSPW)", tables=temporal, marked=False),
            Number("tc_etc", f"{cls.name}.etc", "TC (ETC)", tables=temporal, marked=False),
        )


def count_agreement(
    matrix: ConfusionMatrix, form: Form, reference: Tensor, neighbor: Tensor, optical_flow: OpticalFlow
) -> None:
    """Warp a neighboring frame's prediction onto `reference`, and add the pair to a confusion matrix.

    The optical flow points from `reference` to `neighbor`. In the masked variant `reference` is the later frame (t →
    t-1), and in the published variants the earlier one (t → t+1). Both predictions are (B, H, W) int64.
    """
    if form == "masked":
        warped = warp_labels(neighbor, optical_flow, ignore=IGNORE)
        seen = warped != IGNORE
        matrix.update(torch.where(seen, warped, 0), torch.where(seen, reference, IGNORE))
    else:
        warp = warp_vspw if form == "vspw" else warp_etc
        matrix.update(warp(neighbor, optical_flow.flow), reference)


def warp_vspw(labels: Tensor, flow: Tensor) -> Tensor:
    """Warp a label map (B, H, W) as the published VSPW script does.

    Coordinates are normalized as if corners were aligned but sampled as if they were not, and points outside are
    class 0, so even zero optical flow moves the outermost pixels. Kept to compare with published numbers.
    """
    image = labels[:, None].to(flow.dtype)
    points = _sampling_grid(flow)
    return F.grid_sample(image, points, mode="nearest", padding_mode="zeros", align_corners=False)[:, 0].long()


def warp_etc(labels: Tensor, flow: Tensor) -> Tensor:
    """Warp a label map as ETC's script does: class ids are interpolated as if they were gray values, then truncated.

    Points outside take the nearest border pixel. Between class 0 and class 13 there may thus appear a 6 that was never
    predicted. Kept to compare with published numbers.
    """
    points = _sampling_grid(flow.double())
    warped = F.grid_sample(labels[:, None].double(), points, padding_mode="border", align_corners=True)
    return (warped[:, 0] + TRUNCATION_EPSILON).long()


def _sampling_grid(flow: Tensor) -> Tensor:
    """Convert optical flow to a sampling grid (B, H, W, 2) for `grid_sample` with `align_corners=True`."""
    _, _, height, width = flow.shape
    x = torch.arange(width, dtype=flow.dtype, device=flow.device) + flow[:, 0]
    y = torch.arange(height, dtype=flow.dtype, device=flow.device)[:, None] + flow[:, 1]
    return torch.stack([2 * x / max(width - 1, 1) - 1, 2 * y / max(height - 1, 1) - 1], dim=-1)
