"""Self-training: an EMA teacher's pseudo labels, and half of the source's classes pasted onto the target.

ClassMix (Olsson et al., WACV 2021) across domains as in DACS (Tranheden et al., WACV 2021), with an EMA teacher (Mean
Teacher, Tarvainen & Valpola, NeurIPS 2017). With a network of several frames, all of them are mixed by one class set.

On real targets, other forms gained more. All hold batch norm at the source's statistics, by `batch_norm: {statistics:
source, student: fixed}`, and leave out the supervised source batch (`source_weight: 0`), at half the cost of a step. If
a better model than the student labels the target, nothing is pasted either (`classes: 0`), and no source is read. If
the student labels it itself, the encoder learns more slowly (`encoder_multiplier: 0.25` in the optimizer); then a
source batch, or `guards: {collapse: {}}`, protects against the collapse of classes.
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
    """Options of `self_training`; see also SelfTrainingMethodConfig and WeightingConfig.

    Attributes:
        classes: How many source classes are pasted; "half" of those in the frame; 0: target frames stay as they are.
        source_weight: Weight of the supervised source term; 0: no forward of the source alone.
        target_weight: Weight of the mixed term.
        dice_weight: Weight of the Dice loss of the mixed frames, which keeps thin and rare things; 0: none.
        mix_photometric: Strong color changes of the mixed frames.
    """

    name: Literal["self_training"] = "self_training"
    classes: NonNegativeInt | Literal["half"] = "half"
    source_weight: NonNegativeFloat = 1.0
    target_weight: PositiveFloat = 1.0
    dice_weight: NonNegativeFloat = 0.0
    mix_photometric: PhotometricConfig = PhotometricConfig(blur=0.5)


@final
class SelfTraining(SelfTrainingMethod):
    """Source cross-entropy plus cross-entropy of mixed frames against source labels and pseudo labels."""

    config_class = SelfTrainingConfig
    config: SelfTrainingConfig

    def __init__(self, config: SelfTrainingConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, config, network, class_names)

    @property
    def source_needs(self) -> ClipNeeds | None:
        """As for every self-training method, unless neither classes nor whole frames of the source are learned from."""
        return super().source_needs if self.config.classes != 0 or self.config.source_weight > 0 else None

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Two forwards, each normalized by its own statistics: the source, and the target with what is pasted."""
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
