"""Crops and patches of the target that are cut behind the encoder, from the cached features of whole frames.

A transformer describes a crop otherwise than the same pixels within their frame, which is what it gets at inference.
A head that learns the target from crops alone therefore loses about two points of mIoU on streets. Behind the frozen
encoder, a crop also costs a third of the time. Crops lie around the classes, so the head also gets patches from all
over the frame, or it would hardly see the clutter that resembles them.
"""

from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple, final

import torch
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.data.transforms.crop import draw_windows
from crossfade.models.frame.base import resized_labels, upsample
from crossfade.models.frame.detailed_vit import find_detailed, reduced
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.frozen.patches import Patches
from crossfade.models.frozen.precision import Precision
from crossfade.models.video_network import VideoNetwork

PATCHES = 384
"""The patches that a step draws from each frame: about a third of 480 by 640 pixels."""


class Sample(NamedTuple):
    """Crops as the frame model decodes them, with the images at stride 1; their labels (B, h, w); and patches."""

    crops: dict[int, Tensor]
    labels: Tensor
    patches: Patches


@final
class WholeFrames:
    """Cuts crops with their features from frames, each of which the encoder reads once.

    Attributes:
        folder: a cache of features, such as a teacher's; None: a temporary one.
    """

    folder: Path | None = None

    def __init__(self, network: VideoNetwork) -> None:
        """Raise a UserError unless the network is a `detailed_vit` whose encoder is frozen."""
        detailed = find_detailed(network.frame)
        if detailed is None or any(each.requires_grad for each in detailed.coarse.encoder.parameters()):
            raise UserError(
                "whole_frames needs a network of the kind detailed_vit without trained_blocks: set whole_frames: 0, "
                "and self_training: 1 for a loss on the unmixed target"
            )
        self._model, self._temporary = detailed, TemporaryDirectory()

    @cached_property
    def _cache(self) -> FeatureCache:
        coarse = self._model.coarse  # at the first step, it has its weights and its device
        cache = FeatureCache(coarse, self.folder, Precision.fastest(coarse.mean.device))
        if self.folder is None:  # no other run has an encoder that has learned, so a shared folder would only fill up
            cache.folder = Path(self._temporary.name)
        return cache

    def sample(self, frames: Sequence[Clip], size: tuple[int, int]) -> Sample:
        """Cut a crop of (h, w) around a random class of each labeled frame, and draw `PATCHES` of it uniformly."""
        coarse, crops, patches = self._model.coarse, [], []
        for frame in frames:
            whole = self._cache.of_frame(reduced(frame.now, self._model.shrink))
            crops.append(self._crop(frame, whole, size))
            every = Patches.all_of(whole[0], frame.labels_now[0].to("cpu", torch.uint8).numpy())
            patches.append(every.sample(every.weights(0.0), PATCHES))
        images, features, labels = (torch.cat(part).to(coarse.mean.device) for part in zip(*crops, strict=True))
        features = features.contiguous(memory_format=torch.channels_last)
        return Sample({1: images, coarse.stride: features}, labels, Patches.joined(patches))

    def _crop(self, frame: Clip, features: Tensor, size: tuple[int, int]) -> tuple[Tensor, Tensor, Tensor]:
        """Cut the image, the features and the labels along the borders of the patches."""
        window, patches, pixels = draw_windows(frame, size, balanced=True), [], []
        for start, length, side, cells in zip(window[:2], size, frame.now.shape[2:], features.shape[2:], strict=True):
            count = min(cells, max(1, round(length / self._model.shrink / self._model.coarse.stride)))
            first = min(round(int(start) * cells / side), cells - count)
            patches.append(slice(first, first + count))
            pixels.append(slice(round(first * side / cells), round((first + count) * side / cells)))
        image, labels = frame.now[..., pixels[0], pixels[1]], frame.labels_now[..., pixels[0], pixels[1]]
        return upsample(image, size), features[..., patches[0], patches[1]].float(), resized_labels(labels, size)
