"""The section `batch_norm` of most methods: which BatchNorm statistics are used in training and which are deployed.

No single choice suits every target. The student's running statistics average over source and mixed batches, so they
would pull an EMA teacher back toward the source; statistics that are estimated on target frames avoid that. But on real
targets whose class frequencies differ from the source's, target statistics can lower mIoU, and the source's generalize
better. The option `statistics` therefore has four values. It never changes the layers that a network has frozen.
"""

from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from itertools import islice
from typing import Literal, Self, final

from pydantic import PositiveInt, model_validator
from torch import nn

from crossfade.core.validation import Section
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.methods.components.forward import needs_of, run
from crossfade.models.batch_norm import (
    Statistics,
    batch_norms,
    blend_statistics,
    following_statistics,
    reestimate_statistics,
    set_statistics,
    statistics_of,
    train_only,
)
from crossfade.models.video_network import VideoNetwork

SOURCE_SHARE = 0.5
"""The weight of the source's statistics in blended ones; see `blend_statistics`."""

MOMENTUM = 0.05
"""The rate at which a teacher's statistics track each batch of target frames."""


class BatchNormConfig(Section):
    """Options for the BatchNorm statistics during training and in the deployed network.

    Attributes:
        statistics: "source": keep the source model's statistics. "target": estimate them on target frames before the
            first and after the last step, and let the teacher's track the target in between. "blend": like "target",
            but averaged with the source's. "moving": keep the running averages of training, as most published
            methods do.
        student: "batch": the student normalizes by batch statistics, as usual in training. "fixed": its statistics are
            frozen at their initial values. Its weights then adapt to these frozen statistics, so the teacher and the
            deployed network keep them too. "head": only the encoder's are frozen, which suits a new head and small
            batches.
        batches: The number of batches per domain over which statistics are estimated.
    """

    statistics: Literal["source", "target", "blend", "moving"] = "blend"
    student: Literal["batch", "fixed", "head"] = "batch"
    batches: PositiveInt = 20

    @model_validator(mode="after")
    def _check_student(self) -> Self:
        if self.student == "head" and self.statistics != "moving":
            raise ValueError("with student: head, the head keeps its running averages; set statistics: moving")
        return self

    @property
    def estimated(self) -> bool:
        """Whether statistics are estimated on target frames."""
        return self.statistics in ("target", "blend")

    @property
    def followed(self) -> bool:
        """Whether BatchNorm statistics that were estimated on the target are updated as the weights change."""
        return self.estimated and self.student == "batch"

    @property
    def share(self) -> float:
        """The weight of the source's BatchNorm statistics when they are blended with the target's."""
        return SOURCE_SHARE if self.statistics == "blend" else 0.0


@final
class BatchNormPolicy(nn.Module):
    """Applies a method's `batch_norm` section to its networks; does nothing for networks without BatchNorm."""

    def __init__(self, config: BatchNormConfig, network: VideoNetwork) -> None:
        """Store the current statistics of `network`, which is the source model."""
        super().__init__()
        self.config = config
        for k, (mean, variance) in enumerate(statistics_of(network)):
            self.register_buffer(f"mean_{k}", mean)
            self.register_buffer(f"variance_{k}", variance)

    @property
    def origin(self) -> Statistics:
        """The BatchNorm statistics of the source model, from before the adaptation."""
        values = list(self.buffers())
        return list(zip(values[::2], values[1::2], strict=True))

    def start(self, network: VideoNetwork, target: Iterable[Clip] | None) -> None:
        """Set the BatchNorm statistics with which the network starts training; called before the first step."""
        if self.config.estimated and self.origin:
            assert target is not None
            estimate_between(network, target, self.config.batches, self.config.share)

    def train_mode(self, network: VideoNetwork) -> None:
        """Put the trained modules in train mode, except for the BatchNorm layers that `student` freezes."""
        train_only(network, network.learners)
        if self.config.student == "fixed":
            for layer in batch_norms(network):
                layer.eval()
        elif self.config.student == "head":
            pretrained = {*network.frame.parameter_groups()["encoder"]}
            for layer in batch_norms(network):
                if layer.weight in pretrained:
                    layer.eval()

    def following(self, teacher: VideoNetwork) -> AbstractContextManager[None]:
        """Return a context in which the teacher's BatchNorm statistics track its input frames, if so configured."""
        if not self.config.followed:
            return nullcontext()
        return following_statistics(teacher, MOMENTUM, self.origin, self.config.share)

    def finish(self, network: VideoNetwork, target: Iterable[Clip] | None, source: Iterable[Clip] | None) -> None:
        """Set the deployed network's final BatchNorm statistics; called after the last step.

        For "blend", the source statistics are estimated again too, because training has changed them. If `source` is
        None, the source model's statistics are used instead.
        """
        if not self.origin:
            return
        if self.config.statistics == "source":
            set_statistics(network, self.origin)
        elif self.config.followed:
            assert target is not None
            if source is None:
                set_statistics(network, self.origin)
            estimate_between(network, target, self.config.batches, self.config.share, source)


def estimate_statistics(network: VideoNetwork, clips: Iterable[Clip], batches: int) -> None:
    """Replace the BatchNorm statistics of a network by those of `batches` batches of clips.

    Single frames are enough, unless the temporal module has BatchNorm of its own (see `statistics_needs`).
    """
    alone = not batch_norms(network.temporal)
    forward = (lambda clip: network.frame(clip.now)) if alone else (lambda c: run(network, c.frames, c.optical_flow))
    reestimate_statistics(network, forward, islice(clips, batches))


def estimate_between(
    network: VideoNetwork, target: Iterable[Clip], batches: int, share: float, source: Iterable[Clip] | None = None
) -> None:
    """Set a network's BatchNorm statistics to a blend of the target's and, with weight `share`, the source's.

    Each is estimated on `batches` batches. If `source` is None, the network's current statistics count as the source's.
    """
    if source is not None and share > 0:
        estimate_statistics(network, source, batches)
    known = statistics_of(network)
    estimate_statistics(network, target, batches)
    blend_statistics(network, known, share)


def statistics_needs(network: VideoNetwork) -> ClipNeeds:
    """Describe the input of `estimate_statistics`: unlabeled frames, or clips if the temporal module has BatchNorm."""
    return needs_of(network, labels=False) if batch_norms(network.temporal) else ClipNeeds()
