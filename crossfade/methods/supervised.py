"""Supervised training on one domain: the pretraining, the baseline `source_only`, and the upper bound `oracle`."""

from collections.abc import Iterable, Sequence
from typing import Any, Literal, Self, final

import numpy as np
from pydantic import Field, NonNegativeFloat, field_validator, model_validator

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.dataset import Clips
from crossfade.data.transforms.geometric import GeometricConfig, geometric
from crossfade.data.transforms.photometric import PhotometricConfig, photometric
from crossfade.data.transforms.target_style import TargetStyleConfig, with_target_style
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.methods.components.ema_teacher import frozen_copy, ramped_decay, update_ema
from crossfade.methods.components.forward import needs_of, supervised_terms
from crossfade.methods.components.mic_parts import RareClassConfig, rare_class_sampling
from crossfade.models.losses.cross_entropy import Denominator
from crossfade.models.video_network import VideoNetwork


class SupervisedConfig(MethodConfig):
    """Options of `supervised`.

    Attributes:
        domain: The domain whose labels are used: "source", or "target" for the oracle (the upper bound).
        batch_norm: BatchNorm statistics: "moving" for the usual running averages, or "source" to keep the initial ones.
            To estimate them on the target afterward, use the method `adabn`.
        geometric: Random flip and zoom.
        photometric: Color augmentation.
        target_style: Style transfer from unlabeled target frames to source frames; null: off. It is for recipes only,
            because pretraining never sees the target.
        class_balance: Exponent of the inverse class frequency that weights labeled pixels; 0: equal weights.
        rare_classes: Rare-class sampling of the source's frames; null: every frame once per epoch.
        ema_decay: Decay of an EMA of the weights, which is deployed instead of the last weights; 0: off. It smooths out
            the noise between checkpoints, about two points of mIoU per hundred steps.
        aux_weight: Weight of the auxiliary head's cross-entropy, where the network has one.
        dice_weight: Weight of the Dice loss, which helps thin and rare classes; 0: none.
        denominator: Denominator of the mean: the pixels with a label ("valid"), or "all" (published for DTERN, TMANet).
    """

    name: Literal["supervised"] = "supervised"
    domain: Literal["source", "target"] = "source"
    batch_norm: BatchNormConfig = BatchNormConfig(statistics="moving")
    geometric: GeometricConfig = GeometricConfig()
    photometric: PhotometricConfig = PhotometricConfig()
    target_style: TargetStyleConfig | None = None
    class_balance: float = Field(default=0.5, ge=0.0, le=1.0)
    rare_classes: RareClassConfig | None = None
    ema_decay: float = Field(default=0.0, ge=0.0, lt=1.0)
    aux_weight: NonNegativeFloat = 0.1
    dice_weight: NonNegativeFloat = 0.0
    denominator: Denominator = "valid"

    @field_validator("batch_norm")
    @classmethod
    def _check_not_estimated(cls, batch_norm: BatchNormConfig) -> BatchNormConfig:
        if batch_norm.estimated:
            raise ValueError(
                "supervised uses a single domain: set statistics to moving or source, and estimate statistics of the "
                "target with the method adabn"
            )
        return batch_norm

    @model_validator(mode="after")
    def _check_target_style(self) -> Self:
        if self.target_style is not None and self.domain == "target":
            raise ValueError("target_style changes source frames: remove it, or set domain: source")
        return self

    @property
    def is_source_only(self) -> bool:
        """See MethodConfig."""
        return self.domain == "source" and self.target_style is None


@final
class Supervised(Method):
    """Trains with cross-entropy on the augmented, labeled clips of one domain.

    In a key-frame network, only the light network and the distortion network are trained; the per-frame network is
    frozen.
    """

    config_class = SupervisedConfig
    config: SupervisedConfig

    trains_key_frames = True

    def __init__(self, config: SupervisedConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, network, class_names)
        self.statistics = BatchNormPolicy(config.batch_norm, network)
        self._needs = needs_of(network, labels=True)
        self._average = frozen_copy(network) if config.ema_decay > 0 else None

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Describe the labeled source clips that a step needs; None for the oracle, which trains on the target."""
        return self._needs if self.config.domain == "source" else None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe the target data that a step needs, or return None if it needs none.

        The oracle needs labeled clips, and style transfer (`target_style`) needs single unlabeled frames.
        """
        if self.config.domain == "target":
            return self._needs
        return None if self.config.target_style is None else ClipNeeds()

    def sampling_weights(self, source: Clips) -> np.ndarray | None:
        """Return the probabilities of rare-class sampling, or None if `rare_classes` is off."""
        return rare_class_sampling(source, self.config.rare_classes)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the cross-entropy of the main and the auxiliary logits."""
        clip = source if self.config.domain == "source" else target
        assert clip is not None
        p = self.config
        self.statistics.train_mode(self.network)
        clip = geometric(clip, p.geometric)
        if p.target_style is not None:
            assert target is not None
            clip = with_target_style(clip, target.now, p.target_style)
        clip = photometric(clip, p.photometric)
        weights = self.true_weight(clip.labels_now)
        _, terms = supervised_terms(
            self.network,
            clip,
            "supervised",
            p.aux_weight,
            weights,
            denominator=p.denominator,
            dice_weight=p.dice_weight,
        )
        return StepOutput(terms)

    def after_step(self, step: int) -> None:
        """Update the EMA of the weights, with a ramped decay so that the earliest weights fade quickly."""
        if self._average is not None:
            update_ema(self._average, self.network, ramped_decay(step, self.config.ema_decay), buffers=True)

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Restore the BatchNorm statistics that the network started with, if the options ask for that."""
        self.statistics.finish(self.deployed(), target, source)

    def state_dict(self) -> dict[str, Any]:
        """Return the EMA of the weights, if there is one."""
        return {} if self._average is None else {"average": self._average.state_dict()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        if self._average is not None:
            self._average.load_state_dict(state["average"])

    def deployed(self) -> VideoNetwork:
        """Return the EMA network if there is one, and otherwise the trained network."""
        return self._average or self.network

    @property
    def rule(self) -> str:
        """A phrase for the report that says whether the last step's weights or their EMA are deployed."""
        return "last step" if self._average is None else "last step, moving average"
