"""PixMatch (Melas-Kyriazi & Manrai, CVPR 2021): consistency between a target frame and a perturbed view of it.

The network pseudo-labels the clean frame, and its confident labels supervise the prediction for the perturbed view. The
default perturbation has the best results in the paper: the target frame takes the style of a source frame through its
low frequencies (FDA). The defaults for the threshold (0.9), β (0.01) and the weight (0.1) are recalled from the
authors' configurations and not verified. CutMix boxes cover half of the frame, as in French et al. (BMVC 2020). All
frames of a clip are perturbed alike.
"""

from dataclasses import replace
from typing import Literal, final

from pydantic import Field, NonNegativeFloat, field_validator
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.transforms.photometric import PhotometricConfig, photometric_frames
from crossfade.data.transforms.target_style import swap_amplitude
from crossfade.methods.components.ema_teacher import TeacherConfig
from crossfade.methods.components.forward import newest, supervised_terms, with_now_labels
from crossfade.methods.components.mixing import Layer, Mixed, box_mask, compose, rolled, whole
from crossfade.methods.components.pseudo_labels import LabelConfig
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    PseudoLabelMethod,
    PseudoLabelMethodConfig,
    Terms,
)


class PixMatchConfig(PseudoLabelMethodConfig):
    """Options of `pixmatch`.

    Attributes:
        labels: Pseudo-labels of the clean view; `labeler` is "self" (published) or "ema".
        teacher: The EMA teacher, and which network is deployed.
        perturbation: "fourier": the low-frequency amplitudes of a source frame; "photometric": `target_photometric`;
            "cutmix": a box of another target clip, with its labels; "fourier_cutmix": both.
        beta: Half-width of the square of swapped frequencies, as a share of the frame's shorter side.
        box: Share of the frame that a box covers.
        target_weight: Weight of the consistency term.
        target_photometric: Color augmentation of the perturbation "photometric".
    """

    name: Literal["pixmatch"] = "pixmatch"
    labels: LabelConfig = LabelConfig(labeler="self", mirror=0.0, weighting="threshold")
    teacher: TeacherConfig = TeacherConfig(deploy="student")
    perturbation: Literal["fourier", "photometric", "cutmix", "fourier_cutmix"] = "fourier"
    beta: float = Field(default=0.01, ge=0.0, le=0.5)
    box: float = Field(default=0.5, gt=0.0, le=1.0)
    target_weight: NonNegativeFloat = 0.1
    target_photometric: PhotometricConfig = PhotometricConfig(blur=0.5)

    @field_validator("labels")
    @classmethod
    def _check_labeler(cls, labels: LabelConfig) -> LabelConfig:
        return labels.without_frozen("pixmatch")

    def check_training(self, batch: int, keep_aspect: bool) -> None:
        """See MethodConfig."""
        if self.perturbation.endswith("cutmix") and batch < 2:
            raise UserError("perturbation: cutmix needs a batch of at least 2 clips: choose fourier, or a larger batch")


@final
class PixMatch(PseudoLabelMethod):
    """Adds cross-entropy of the perturbed target against the clean view's pseudo-labels to the source loss."""

    config_class = PixMatchConfig
    config: PixMatchConfig

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe unlabeled target clips that are long enough both for training and for pseudo-labeling."""
        labels, network = self.config.labels, self.network
        return ClipNeeds.of(
            labels.past(network.past), False, network.uses_optical_flow or labels.over_optical_flow != "now"
        )

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Run the student on the source and on the perturbed view, and return the loss terms."""
        p, target = self.config, batch.target
        _, _, terms = self.source_terms(batch.source)
        view = self.perturbed(newest(target, self.network.past + 1), batch.source.now, batch.labels, batch.weight)
        labeled = Clip(view.frames, view.labels, view.optical_flow, target.names)
        weights = view.weight[:, -1]
        _, more = supervised_terms(self.network, labeled, "consistency", p.aux_weight, weights, p.target_weight)
        return terms | more, self.figures(batch, "view", {"view": (view.frames, view.labels)})

    def perturbed(self, target: Clip, style: Tensor, labels: Tensor, weight: Tensor) -> Mixed:
        """Return the perturbed view of target clips; all frames of a clip are perturbed alike.

        `style` (B, 3, H, W) are the source frames whose low frequencies are taken over; `labels` and `weight` (B, H, W)
        the pseudo-labels of the newest frames and their weights.
        """
        p, frames = self.config, target.frames
        if p.perturbation.startswith("fourier"):
            frames = swap_amplitude(frames, style, p.beta)
        elif p.perturbation == "photometric":
            frames = photometric_frames(frames, p.target_photometric)
        clip = with_now_labels(replace(target, frames=frames), labels)
        return compose(whole(clip, weight), [self._cut_box(clip, weight)] if p.perturbation.endswith("cutmix") else [])

    def _cut_box(self, clip: Clip, weight: Tensor) -> Layer:
        """Cut a CutMix box out of each sample's neighbor in the batch, at the same place in all frames."""
        neighbors = whole(rolled(clip), weight.roll(1, 0))
        mask = box_mask(len(weight), (weight.shape[-2], weight.shape[-1]), self.config.box, weight.device)
        return replace(neighbors, mask=mask[:, None].expand_as(neighbors.mask))
