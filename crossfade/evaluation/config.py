"""How models of a pair are evaluated: the key `evaluation` of a pair in params.yaml."""

from dataclasses import dataclass, field
from operator import gt
from typing import Self

from pydantic import Field, PositiveInt, model_validator

from crossfade.core.validation import Section
from crossfade.data.dataset import Domain
from crossfade.inference.averaging import ONCE, AnyStream, AveragingConfig
from crossfade.inference.runner import open_stream
from crossfade.models.video_network import VideoNetwork


class EvaluationConfig(Section):
    """The evaluation protocol. The default is whole frames without test-time augmentation; papers differ in this.

    Attributes:
        window: [height, width] of the crops for sliding-window inference; None evaluates whole frames, unless they
            are too large for the network.
        stride: [rows, columns] between windows; logits are averaged where they overlap. None means no overlap.
        averaging: test-time augmentation (scales and flips); see AveragingConfig.
        every_class: whether the mean IoU is over all classes, also those that the label space does not score.
        domain_gap: whether to measure how far apart source and target lie in each model's features, which can take
            minutes for a large network on a CPU. Changing it trains nothing again.
    """

    window: tuple[PositiveInt, PositiveInt] | None = None
    stride: tuple[PositiveInt, PositiveInt] | None = None
    averaging: AveragingConfig = ONCE
    every_class: bool = False
    domain_gap: bool = Field(default=False, exclude=True)  # trainings record their pair, but do not depend on this

    @model_validator(mode="after")
    def _check_stride(self) -> Self:
        if self.stride is not None and self.window is None:
            raise ValueError("stride applies only to sliding-window inference: set window, too")
        if self.stride is not None and self.window is not None and any(map(gt, self.stride, self.window)):
            raise ValueError("stride is larger than window, so some pixels would be skipped: lower it")
        return self

    def stream(self, network: VideoNetwork) -> AnyStream:
        """Start inference on one video, with the configured sliding windows and test-time augmentation."""
        windows = None if self.window is None else (self.window, self.stride or self.window)
        return open_stream(network, self.averaging, windows)

    @property
    def notes(self) -> list[str]:
        """Notes for the report on how this protocol differs from the default."""
        notes = []
        if self.window is not None:
            notes.append(f"Sliding-window inference on {self.window[0]}x{self.window[1]} crops, with averaged logits.")
        if self.averaging != ONCE:
            sizes = ", ".join(f"{scale:g}" for scale in self.averaging.scales)
            flipped = " and horizontal flips" if self.averaging.flip else ""
            notes.append(f"Test-time augmentation: probabilities are averaged over scales {sizes}{flipped}.")
        if self.every_class:
            notes.append("The mean IoU is over all classes, including those that are usually excluded.")
        return notes


@dataclass(frozen=True)
class EvaluationDomain(Domain):
    """A domain together with its evaluation protocol."""

    scoring: EvaluationConfig = field(default_factory=EvaluationConfig)


def scoring_of(domain: Domain) -> EvaluationConfig:
    """Return a domain's evaluation protocol, or the default one if it has none."""
    return domain.scoring if isinstance(domain, EvaluationDomain) else EvaluationConfig()
