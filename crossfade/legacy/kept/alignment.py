"""STCL's category alignment with its interface of release 0.1.0, in which each call was given the network."""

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
    """Initialize a `CategoryAlignment` without a network, which is passed to `terms` instead."""
    self.config, self.num_classes, self.spans, self.memory = config, num_classes, (), {}


def terms(self: CategoryAlignment, network: VideoNetwork, source: View, target: View) -> dict[str, Tensor]:
    """Compute the weighted category alignment losses of one training step with the given network."""
    aligner = copy.copy(self)  # The copy shares the memory of class centroids.
    aligner.network = network
    return aligner.terms(source, target)


def pair(self: STCL, output: VideoOutput, shown: Clip) -> Pair:
    """Pair the newest frame with the previous one for STCL's category alignment loss.

    `output` is the network's output for the clips `shown`. For a per-frame network, the newest frame is used alone.
    """
    return self.aligner.pair(output, shown)


def target_view(self: STCL, output: VideoOutput, shown: Clip, batch: LabeledBatch) -> View:
    """Collect the target domain's input to STCL's category alignment loss, for all frame distances."""
    return self.aligner.target(output, shown, batch.target, batch.labels)
