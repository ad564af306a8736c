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
        batch_norm: Which BatchNorm statistics are used: "target" as in the paper, or "blend" for the mean with
            the source's; the option `student` has no effect here.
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
    """AdaBN, which re-estimates the BatchNorm statistics on target frames and trains no weights."""

    config_class = AdaBNConfig
    config: AdaBNConfig

    trains: ClassVar[bool] = False

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Return None, because AdaBN needs no source clips."""
        return None

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe the unlabeled target frames on which the BatchNorm statistics are estimated."""
        return statistics_needs(self.network)

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Estimate the BatchNorm statistics on `config.batch_norm.batches` batches of target frames.

        Raises a UserError if the network has no BatchNorm layers.
        """
        assert target is not None
        p = self.config.batch_norm
        estimate_between(self.network, target, p.batches, p.share)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Raise a RuntimeError; the trainer never calls this, because `trains` is False."""
        raise RuntimeError("adabn has no training steps")

    @property
    def rule(self) -> str:
        """How the deployed weights are chosen, for the report; always "no training"."""
        return "no training"
