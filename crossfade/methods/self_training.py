"""Self-training with an EMA teacher's pseudo-labels, and with half of the source's classes pasted onto the target.

This is ClassMix (Olsson et al., WACV 2021) across domains as in DACS (Tranheden et al., WACV 2021), with a Mean Teacher
(Tarvainen & Valpola, NeurIPS 2017). With a multi-frame network, the same classes are pasted into all frames of a clip.

On real video, other settings gained more mIoU. All of them freeze the BatchNorm statistics (`batch_norm: {statistics:
source, student: fixed}`) and drop the supervised source batch (`source_weight: 0`), which halves the time of a step. If
a stronger model than the student makes the pseudo-labels, nothing is pasted either (`classes: 0`), so no source data is
needed. If the student labels the target itself, give the encoder a lower learning rate (`encoder_multiplier: 0.25` in
the optimizer), and guard against class collapse with a source batch or `guards: {collapse: {}}`.
"""

from collections.abc import Sequence
from typing import Literal, final

from pydantic import NonNegativeFloat, NonNegativeInt, PositiveFloat

from crossfade.data.clip import ClipNeeds
from crossfade.data.transforms.photometric import PhotometricConfig
from crossfade.methods.components.pseudo_labels import WeightingConfig
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    SelfTrainingMethod,
    SelfTrainingMethodConfig,
    Terms,
)
from crossfade.models.video_network import VideoNetwork


class SelfTrainingConfig(SelfTrainingMethodConfig, WeightingConfig):
    """Options of `self_training`.

    Attributes:
        classes: The number of source classes that are pasted, or "half" of those in the frame; 0: no mixing.
        source_weight: Weight of the supervised source loss; 0 skips its forward pass.
        target_weight: Weight of the mixed term.
        dice_weight: Weight of the Dice loss of the mixed frames, which helps thin and rare classes; 0: none.
        mix_photometric: Strong color augmentation of the mixed frames.
    """

    name: Literal["self_training"] = "self_training"
    classes: NonNegativeInt | Literal["half"] = "half"
    source_weight: NonNegativeFloat = 1.0
    target_weight: PositiveFloat = 1.0
    dice_weight: NonNegativeFloat = 0.0
    mix_photometric: PhotometricConfig = PhotometricConfig(blur=0.5)


@final
class SelfTraining(SelfTrainingMethod):
    """Adds cross-entropy on mixed frames, against source labels and pseudo-labels, to the source loss."""

    config_class = SelfTrainingConfig
    config: SelfTrainingConfig

    def __init__(self, config: SelfTrainingConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, config, network, class_names)

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Labeled source clips, or None if both mixing and the source loss are off."""
        return super().source_needs if self.config.classes != 0 or self.config.source_weight > 0 else None

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Run the student on the source and on the mixed target, separately so that BatchNorm treats them apart."""
        p = self.config
        terms: Terms = {}
        if p.source_weight > 0:
            _, _, supervised = self.source_terms(batch.source)
            terms = {name: p.source_weight * term for name, term in supervised.items()}
        name = "target" if p.classes == 0 else "mixed"
        mixed = self.class_mixed(batch, p.classes)
        more, shown = self.mixed_terms(
            name, mixed, batch.target.names, p.mix_photometric, p.target_weight, p.dice_weight
        )
        return terms | more, self.figures(batch, name, {name: shown})
