"""AdaBN (Li et al., 2016): re-estimate the BatchNorm statistics on the target, without training any weights.

It takes almost no time, which makes it the baseline that every trained method should beat.
"""

from collections.abc import Iterable
from typing import ClassVar, Literal, final

from pydantic import field_validator

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, estimate_between, statistics_needs


class AdaBNConfig(MethodConfig):
    """Options of `adabn`.

    Attributes:
        batch_norm: The statistics: "target" as in the paper, or "blend" with a share of the source's; the options
            `student` and `momentum` have no effect here.
    """

    name: Literal["adabn"] = "adabn"
    batch_norm: BatchNormConfig = BatchNormConfig(statistics="target")

    @field_validator("batch_norm")
    @classmethod
    def _check_estimated(cls, batch_norm: BatchNormConfig) -> BatchNormConfig:
        if not batch_norm.estimated:
            raise ValueError("adabn estimates BatchNorm statistics on the target: set statistics to target or blend")
        return batch_norm


@final
class AdaBN(Method):
    """Re-estimates the statistics on the target; there is nothing to train."""

    config_class = AdaBNConfig
    config: AdaBNConfig

    trains: ClassVar[bool] = False

    @property
    def source_needs(self) -> ClipNeeds | None:
        """None, because the source is not used."""
        return None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """The unlabeled frames that the network's BatchNorm statistics depend on."""
        return statistics_needs(self.network)

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Estimate the statistics on `batches` batches of the target; without BatchNorm, this is a UserError."""
        assert target is not None
        p = self.config.batch_norm
        estimate_between(self.network, target, p.batches, p.share)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Raise a RuntimeError; the trainer never calls this, because `trains` is False."""
        raise RuntimeError("adabn has no training steps")

    @property
    def rule(self) -> str:
        """There is no training, hence no choice of a checkpoint."""
        return "no training"
