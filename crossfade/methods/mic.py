"""The image recipe of DAFormer (CVPR 2022), HRDA (ECCV 2022) and MIC (CVPR 2023), by Hoyer et al.

This is ClassMix with an EMA teacher plus three parts: rare-class sampling of source frames (`rare_classes`), a feature
distance to the ImageNet encoder on thing classes (`feature_distance`), and masked image consistency (`masked`). Each
part is switched off by null. The recipe's fourth part, HRDA's two resolutions, belongs to the network (`kind: hrda`).

These settings are as published: the EMA decay ramps up to 0.999; all pseudo-labels of a batch are weighted by its share
of pixels with a confidence above 0.968; rare classes are sampled at temperature 0.01; the feature distance has weight
0.005; and 70 % of the blocks are masked. Unlike the published training, this one starts from the source model rather
than from ImageNet, deploys the teacher, gives full weight to pseudo-labels at the image border, and does not search for
a crop that contains the rare class. With a multi-frame network, all frames of a clip are mixed and masked alike.
"""

from collections.abc import Sequence
from typing import Literal, final

from pydantic import Field, PositiveInt

from crossfade.methods.components.ema_teacher import TeacherConfig
from crossfade.methods.components.mic_parts import FeatureDistanceConfig, MaskedConfig, MICPartsConfig, RareClassConfig
from crossfade.methods.components.pseudo_labels import Weighting, WeightingConfig
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    SelfTrainingMethod,
    SelfTrainingMethodConfig,
    Terms,
)
from crossfade.models.video_network import VideoNetwork


class MICConfig(SelfTrainingMethodConfig, WeightingConfig, MICPartsConfig):
    """Options of `mic`.

    Attributes:
        classes: The number of source classes that are pasted, or "half" of those in the frame.
    """

    name: Literal["mic"] = "mic"
    teacher: TeacherConfig = TeacherConfig(decay=0.999, ramp=True)
    threshold: float = Field(default=0.968, ge=0.0, le=1.0)
    weighting: Weighting = "batch_share"
    class_balance: float = Field(default=0.0, ge=0.0, le=1.0)
    classes: PositiveInt | Literal["half"] = "half"
    masked: MaskedConfig | None = MaskedConfig()
    feature_distance: FeatureDistanceConfig | None = FeatureDistanceConfig()
    rare_classes: RareClassConfig | None = RareClassConfig()


@final
class MIC(SelfTrainingMethod):
    """Combines cross-entropy on source, mixed and masked target frames with the feature distance."""

    config_class = MICConfig
    config: MICConfig

    def __init__(self, config: MICConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, config, network, class_names)

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Run the student on source, mixed and masked frames, and return the loss terms."""
        p, target = self.config, batch.target
        _, _, terms = self.source_terms(batch.source)
        mixed = self.class_mixed(batch, p.classes)
        more, shown = self.mixed_terms("mixed", mixed, target.names, p.mix_photometric, 1.0)
        return terms | more | self.masked_terms(target, batch), self.figures(batch, "mixed", {"mixed": shown})
