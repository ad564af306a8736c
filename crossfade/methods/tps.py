"""TPS (temporal pseudo supervision; Xing et al., ECCV 2022): the previous frame's prediction is the pseudo-label.

The network predicts the previous frame. That prediction is warped by optical flow to the current frame, where it
supervises the network's prediction under strong color augmentation. There is no mixing and no separate teacher. As
published, source frames are histogram-matched to target frames. Unlike in the published code, labeling and training see
a clip at the same zoom; flipping negates the horizontal optical flow; pixels with invalid optical flow take the current
frame's prediction (`labels.fill`); augmented colors stay in [0, 1]; the auxiliary head learns from the main
pseudo-labels, not from its own; and the loss is computed at the frames' resolution, not the logits'.
"""

from dataclasses import replace
from typing import Literal, final

from pydantic import Field, NonNegativeFloat, field_validator

from crossfade.data.clip import ClipNeeds
from crossfade.data.transforms.photometric import PhotometricConfig, photometric_frames
from crossfade.data.transforms.target_style import transfer_color
from crossfade.methods.components.ema_teacher import TeacherConfig
from crossfade.methods.components.forward import newest, supervised_terms, with_now_labels
from crossfade.methods.components.pseudo_labels import LabelConfig
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    PseudoLabelMethod,
    PseudoLabelMethodConfig,
    Terms,
)


class TPSConfig(PseudoLabelMethodConfig):
    """Options of `tps`.

    Attributes:
        labels: Pseudo-labels; `labeler` is "self" (published) or "ema".
        teacher: The EMA teacher, and which network is deployed.
        target_weight: Weight of the target loss, λ_T in the paper (published: 1 for SYNTHIA, 0.1 for VIPER).
        color_transfer_probability: Probability that a source clip is histogram-matched to a target frame.
        target_photometric: Strong color augmentation of the target frames that the student learns from.
    """

    name: Literal["tps"] = "tps"
    labels: LabelConfig = LabelConfig(labeler="self", over_optical_flow="warped", weighting="none")
    teacher: TeacherConfig = TeacherConfig(deploy="student")
    target_weight: NonNegativeFloat = 1.0
    color_transfer_probability: float = Field(default=1.0, ge=0.0, le=1.0)
    target_photometric: PhotometricConfig = PhotometricConfig(blur=0.5)

    @field_validator("labels")
    @classmethod
    def _check_labeler(cls, labels: LabelConfig) -> LabelConfig:
        return labels.without_frozen("tps")


@final
class TPS(PseudoLabelMethod):
    """Adds cross-entropy on the target, against the warped pseudo-labels, to the source loss."""

    config_class = TPSConfig
    config: TPSConfig

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe unlabeled target clips that are long enough both for training and for pseudo-labeling."""
        return ClipNeeds.of(self.config.labels.past(self.network.past), labels=False)

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Run the student once on each domain, and return the loss terms."""
        p, source, target = self.config, batch.source, batch.target
        recolored = transfer_color(source.frames, target.now, p.color_transfer_probability)
        _, _, terms = self.source_terms(replace(source, frames=recolored))
        own = newest(target, self.network.past + 1)
        frames = photometric_frames(own.frames, p.target_photometric)
        labeled = with_now_labels(replace(own, frames=frames), batch.labels)
        _, more = supervised_terms(self.network, labeled, "target", p.aux_weight, batch.weight, p.target_weight)
        assert labeled.labels is not None
        return terms | more, self.figures(batch, "target", {"target": (frames, labeled.labels)})
