"""The alignment of categories as in release 0.1.0, where STCL chose what it reads, and each call named the network."""

import copy

from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.methods.components.category_alignment import AlignmentConfig, CategoryAlignment, Pair, View
from crossfade.methods.components.self_training_method import LabeledBatch
from crossfade.methods.stcl import STCL
from crossfade.models.video_network import VideoNetwork, VideoOutput

Seen = tuple[VideoOutput, Clip]
"""The student's output for a clip, and the clip with the labels that the alignment reads."""


def category_alignment(self: CategoryAlignment, config: AlignmentConfig, num_classes: int) -> None:
    """An alignment without a network, which `terms` gets."""
    self.config, self.num_classes, self.spans, self.memory = config, num_classes, (), {}


def terms(self: CategoryAlignment, network: VideoNetwork, source: View, target: View) -> dict[str, Tensor]:
    """The weighted alignment terms of a step."""
    aligner = copy.copy(self)  # it has the same memory of centroids
    aligner.network = network
    return aligner.terms(source, target)


def pair(self: STCL, output: VideoOutput, shown: Clip) -> Pair:
    """A frame with the one before it, for the alignment; the frame alone for a per-frame network."""
    return self.aligner.pair(output, shown)


def target_view(self: STCL, output: VideoOutput, shown: Clip, batch: LabeledBatch) -> View:
    """The target for the alignment, over the temporal spans."""
    return self.aligner.target(output, shown, batch.target, batch.labels)
