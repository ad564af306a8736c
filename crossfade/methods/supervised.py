"""Supervised training on one domain: `source_only` (also the pretraining) and the `oracle`."""

from collections.abc import Iterable, Sequence
from typing import Any, Literal, Self, final

from pydantic import Field, NonNegativeFloat, field_validator, model_validator

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.transforms.geometric import GeometricConfig, geometric
from crossfade.data.transforms.photometric import PhotometricConfig, photometric
from crossfade.data.transforms.target_style import TargetStyleConfig, with_target_style
from crossfade.losses.cross_entropy import Denominator
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.methods.components.ema_teacher import frozen_copy, ramped_decay, update_ema
from crossfade.methods.components.forward import needs_of, supervised_terms
from crossfade.models.video_network import VideoNetwork


class SupervisedConfig(MethodConfig):
    """Options of `supervised`.

    Attributes:
        domain: The domain whose labels are used: "source", or "target" for the oracle (the upper bound).
        batch_norm: Batch-norm statistics: "moving", or "source": those that the network starts with. To estimate
            statistics of the target afterwards is the method `adabn`.
        geometric: Mirroring and zoom.
        photometric: Color changes.
        target_style: Source frames take the look of unlabeled target frames; null: off. For recipes only: a pretraining
            never reads the target.
        class_balance: Power of the inverse class frequency by which labeled pixels weigh (see `balanced_weights`).
        ema_decay: Decay of a moving average of the weights, which is deployed in place of the last ones; 0: off. Single
            checkpoints differ by two points of mIoU from one hundred steps to the next; their average does not.
        aux_weight: Weight of the auxiliary head's cross-entropy, where the network has one.
        dice_weight: Weight of the Dice loss, which keeps thin and rare things; 0: none.
        denominator: Denominator of the mean: the pixels with a label ("valid"), or "all" (published for DTERN, TMANet).
    """

    name: Literal["supervised"] = "supervised"
    domain: Literal["source", "target"] = "source"
    batch_norm: BatchNormConfig = BatchNormConfig(statistics="moving")
    geometric: GeometricConfig = GeometricConfig()
    photometric: PhotometricConfig = PhotometricConfig()
    target_style: TargetStyleConfig | None = None
    class_balance: float = Field(default=0.5, ge=0.0, le=1.0)
    ema_decay: float = Field(default=0.0, ge=0.0, lt=1.0)
    aux_weight: NonNegativeFloat = 0.1
    dice_weight: NonNegativeFloat = 0.0
    denominator: Denominator = "valid"

    @field_validator("batch_norm")
    @classmethod
    def _reads_one_domain(cls, batch_norm: BatchNormConfig) -> BatchNormConfig:
        if batch_norm.estimated:
            raise ValueError(
                "supervised reads a single domain: set statistics to moving or source, and estimate statistics of the "
                "target with the method adabn"
            )
        return batch_norm

    @model_validator(mode="after")
    def _style_is_of_the_other_domain(self) -> Self:
        if self.target_style is not None and self.domain == "target":
            raise ValueError("target_style changes source frames: remove it, or set domain: source")
        return self


@final
class Supervised(Method):
    """Cross-entropy against one domain's labels, under augmentation.

    Of a network with key frames, the light network and the distortion network are trained; the per-frame network keeps
    its weights and statistics.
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
        """The source's clips with labels; nothing for the oracle."""
        return self._needs if self.config.domain == "source" else None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """The target's clips with labels for the oracle, its frames alone for their look; otherwise nothing."""
        if self.config.domain == "target":
            return self._needs
        return None if self.config.target_style is None else ClipNeeds()

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Cross-entropy of the deployed and of the auxiliary logits."""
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
        """Move the average towards the newest weights; the first ones, which change fast, soon count for nothing."""
        if self._average is not None:
            update_ema(self._average, self.network, ramped_decay(step, self.config.ema_decay), buffers=True)

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Restore the statistics that the network started with, if configured."""
        self.statistics.finish(self.deployed(), target, source)

    def state_dict(self) -> dict[str, Any]:
        """The average of the weights, if there is one."""
        return {} if self._average is None else {"average": self._average.state_dict()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        if self._average is not None:
            self._average.load_state_dict(state["average"])

    def deployed(self) -> VideoNetwork:
        """The average of the weights, or the last ones."""
        return self._average or self.network

    @property
    def rule(self) -> str:
        """The last step's weights, or their average."""
        return "last step" if self._average is None else "last step, moving average"
