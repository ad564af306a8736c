"""The methods of `ComparisonFrames` from release 0.1.0, which the function `comparison_frames` has replaced."""

import torch

from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.spacing import spread_evenly
from crossfade.data.transforms.target_style import match_histograms
from crossfade.legacy.kept.evidence import MAX_COMPARED_FRAMES, ComparisonFrames
from crossfade.models.video_network import VideoNetwork


def of(
    cls: type[ComparisonFrames], source: Domain, target: Domain, count: int = MAX_COMPARED_FRAMES
) -> ComparisonFrames:
    """Read frames spread evenly over two domains.

    Args:
        source: has labels.
        target: needs none, and none are read.
        count: the largest number of frames of each.

    Raises:
        UserError: a frame cannot be read.
    """
    labeled, unlabeled = ClipDataset(source, labels=True), ClipDataset(target)
    clips = [labeled[k] for k in spread_evenly(range(len(labeled)), count)]
    frames = torch.cat([unlabeled[k].now for k in spread_evenly(range(len(unlabeled)), count)])
    templates = frames[torch.arange(len(clips)) % len(frames)]
    recolored = match_histograms(torch.cat([clip.frames for clip in clips]), templates)
    return cls(frames, recolored[:, -1], torch.cat([clip.labels_now for clip in clips]))


def to(self: ComparisonFrames, device: torch.device | str) -> ComparisonFrames:
    """Return a copy with all tensors on another device."""
    reference = None if self.reference is None else self.reference.to(device)
    return type(self)(self.target.to(device), self.source.to(device), self.labels.to(device), reference)


def seen_by(self: ComparisonFrames, network: VideoNetwork, height: int = 480) -> ComparisonFrames:
    """Call `seen_by` with the old argument order, in which `height` came second."""
    return self.seen_by(network, height=height)
