"""Crops and patches of the target that are cut behind the encoder, from the features of whole frames.

A transformer describes a crop otherwise than the same pixels within their frame, which is what it gets at inference.
A head that learns the target from crops alone therefore loses about two points of mIoU on streets. Behind the frozen
encoder, a crop also costs a third of the time. Crops lie around the classes, so the head also gets patches from all
over the frame, or it would hardly see the clutter that resembles them.
"""

import math
from functools import cached_property, partial
from typing import NamedTuple, final

import torch
from torch import Tensor

from crossfade.core.device import constant
from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.data.decoded import Decoded
from crossfade.data.store import Store
from crossfade.data.transforms.zoomed_crop import Uncropped, positions
from crossfade.models.frame.detailed_vit import find_detailed, reduced, reduced_size
from crossfade.models.frozen.patches import Patches
from crossfade.models.frozen.precision import Precision, ReducedEncoder
from crossfade.models.video_network import VideoNetwork

PATCHES = 384
"""The patches that a step draws from each frame: about a third of 480 by 640 pixels."""


class Encoded(NamedTuple):
    """The features (N, C) of the patches of B frames, frame after frame and row by row, and their grids (B, 2)."""

    features: Tensor
    grids: Tensor

    @property
    def nbytes(self) -> int:
        """The memory that it takes."""
        return self.features.nbytes


class Sample(NamedTuple):
    """Crops as the frame model decodes them, with the images at stride 1; their labels (B, h, w); and patches."""

    crops: dict[int, Tensor]
    labels: Tensor
    patches: Patches


@final
class WholeFrames:
    """Cuts crops with their features from frames. The encoder must not change after the first call of `encoded`."""

    def __init__(self, network: VideoNetwork) -> None:
        """Raise a UserError unless the network is a `detailed_vit`."""
        detailed = find_detailed(network.frame)
        if detailed is None:
            raise UserError("whole_frames needs a network of the kind detailed_vit: set whole_frames: 0")
        self._model = detailed

    @cached_property
    def _encoder(self) -> ReducedEncoder:
        coarse = self._model.coarse  # by now, it has its weights and its device
        return ReducedEncoder(coarse, Precision.fastest(coarse.mean.device))

    @cached_property
    def _store(self) -> Store:
        return Store(self._model.coarse.mean.device)

    def encoded(self, clip: Clip) -> Encoded:
        """Return the features of a batch's `uncropped` frames, which stay on the device as far as they fit."""
        found = [
            self._store.get(name, partial(self._encode, frame)) if frame.is_labeled else self._blank(frame)
            for name, frame in zip(clip.names, clip.uncropped, strict=True)
        ]
        with torch.autocast(clip.frames.device.type, enabled=False):  # which refuses to concatenate float16
            return Encoded(torch.cat([each.features for each in found]), torch.cat([each.grids for each in found]))

    def _encode(self, frame: Decoded) -> Encoded:
        """Encode a frame by itself, so that its features do not depend on the batch in which it is first drawn."""
        features = self._encoder(reduced(frame.pixels[None, :3] / 255, self._model.shrink))[0]
        grid = constant(features.shape[1:], features.device, torch.int64)
        return Encoded(features.flatten(1).T.to(torch.float16).contiguous(), grid[None])

    def _blank(self, frame: Decoded) -> Encoded:
        """Stand in for a frame without labels, which adds nothing to a loss."""
        ((stride, channels),), device = self._model.channels.items(), frame.pixels.device
        grid = [math.ceil(side / stride) for side in reduced_size(frame.pixels.shape[1:], self._model.shrink)]
        features = torch.zeros(math.prod(grid), channels, dtype=torch.float16, device=device)
        return Encoded(features, constant(grid, device, torch.int64)[None])

    def sample(self, frames: Uncropped, encoded: Encoded) -> Sample:
        """Cut a crop around a random class of each frame, along the borders of its patches, and draw `PATCHES`."""
        (stride,), device, sizes, grids = self._model.channels, frames.sizes.device, frames.sizes, encoded.grids
        cell = self._model.shrink * stride
        counts = [max(1, round(side / cell)) for side in frames.crop]
        corners = frames.corners(constant(frames.crop, device, torch.int64).expand_as(sizes))
        first = (corners * grids / sizes).round().long().minimum(grids - constant(counts, device, torch.int64))
        start, end = ((each * sizes / grids).round().long() for each in (first, first + constant(counts, device)))
        crops = frames.resized(start, end - start, [math.ceil(count * cell) + 2 for count in counts])
        rows, columns = (first[:, axis, None] + torch.arange(counts[axis], device=device) for axis in (0, 1))
        features = encoded.features[positions(grids, rows[:, :, None], columns[:, None])].float().permute(0, 3, 1, 2)
        return Sample({1: crops.now, stride: features}, crops.labels_now, _patches(frames, encoded))


def _patches(frames: Uncropped, encoded: Encoded) -> Patches:
    """Draw patches of each frame uniformly, with the labels at the centers of their quarters."""
    grids, device = encoded.grids[:, :, None], frames.sizes.device
    cells = (torch.rand(len(grids), 2, PATCHES, device=device) * grids).long()
    quarters = (cells[..., None] + constant([0.25, 0.75], device)) * (frames.sizes[:, :, None] / grids)[..., None]
    labels = frames.labels_at(quarters[:, 0, :, :, None].long(), quarters[:, 1, :, None].long())
    features = encoded.features[positions(encoded.grids, cells[:, 0], cells[:, 1])]
    return Patches(features.flatten(0, 1), labels.flatten(0, 1))
