"""Run a network whose memory has `patches` on a video, and spend its time where the picture has changed.

Each cell keeps its class probabilities, and the color that it had when the transformer last read it. Both are warped
along optical flow. Where that color is not the present one, something has come into view or has moved in a way that the
flow has missed. The memory classifies these cells anew, and every few frames the transformer reads their patches, from
which the memory then goes on. A still picture needs neither.
"""

from collections.abc import Sequence
from typing import Protocol, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.inference.averaging import Size
from crossfade.inference.bounded import BoundedStream
from crossfade.inference.motion import (
    BRIGHT_LEVEL,
    COLOR_TOLERANCE,
    DARK_LEVEL,
    MAX_BLEND_STRIDE,
    FollowingStream,
    Motion,
    as_logits,
)
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.base import FrameModel, upsample
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.frame.patchwise import Patchwise
from crossfade.models.temporal.base import KeyFrameMemory, Look, NoMemory
from crossfade.models.temporal.memory.light_branch import grid_of
from crossfade.models.video_network import VideoNetwork

RECALLED_DOUBT = 0.05
"""The doubt about a patch above which the memory classifies it."""
MAX_DOUBT, PAUSE = 2.0, 4
"""The transformer runs when the doubt about a patch, times the frames since it last ran, exceeds the first number; but
it pauses for so many frames. A faint change is therefore read too, only later."""
READ_DOUBT, MIN_PATCHES = 0.25, 128
"""It reads all patches with more doubt, and at least so many, because it recognizes things by their surroundings."""
NEW_COLOR, NEW_WEIGHT = 3.0, 1.0
"""A change of color by so many times the tolerance raises this much doubt even in the middle of a region."""


class PatchReader(Protocol):
    """A frame model for frames of one size, in PyTorch or in graphs; see `Patchwise` for the attributes."""

    size: Size
    grid: Size

    def whole(self, frame: Tensor) -> Tensor:
        """Return the logits (1, K, 2 * rows, 2 * columns) of all patches of a frame (1, 3, h, w)."""

    def some(self, frame: Tensor, chosen: Tensor) -> Tensor:
        """See `Patchwise.forward`."""

    def finish(self, frame: Tensor, logits: Tensor) -> Tensor:
        """See `Patchwise.finish`."""


@final
class TorchReader:
    """A `PatchReader` in PyTorch, which reads large frames in windows."""

    def __init__(self, frame: FrameModel, size: Size) -> None:
        self._parts = Patchwise(frame, size)
        self.size, self.grid = self._parts.size, self._parts.grid
        self._coarse = BoundedStream(VideoNetwork(self._parts.coarse, NoMemory()).eval())

    def whole(self, frame: Tensor) -> Tensor:
        """See PatchReader."""
        return self._parts.carried(self._coarse.step(frame, None))

    def some(self, frame: Tensor, chosen: Tensor) -> Tensor:
        """See PatchReader."""
        window = (self._parts.coarse.window // self._parts.coarse.stride) ** 2
        return torch.cat([self._parts(frame, part) for part in chosen.chunk(-(-len(chosen) // window))])

    def finish(self, frame: Tensor, logits: Tensor) -> Tensor:
        """See PatchReader."""
        return self._parts.finish(frame, logits)


@final
class PatchStream(FollowingStream):
    """The stream of one video."""

    def __init__(
        self,
        network: VideoNetwork,
        memory: KeyFrameMemory,
        reader: PatchReader | None = None,
        merged: MergedClasses | None = None,
    ) -> None:
        """Without a `reader`, the network runs in PyTorch. `merged` converts the classes that the reader gives."""
        super().__init__(network)
        self._memory, self._reader, self._merged = memory, reader, merged
        self._colors = self._probabilities = torch.empty(0)
        self._state: Sequence[Tensor] = ()
        self._way = Motion.still(torch.empty(1, 1, 1, 1))  # to the frame that the memory has stored last
        self._since_key = self._since_read = 0

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """See FollowingStream."""
        size = frame.shape[-2], frame.shape[-1]
        reader = self._reader = self._reader or TorchReader(self.network.frame, size)
        small = frame if size == reader.size else F.interpolate(frame, reader.size, mode="bilinear", antialias=True)
        motion = self.follow(small)
        colors, patches = F.avg_pool2d(small, MAX_BLEND_STRIDE), reader.grid[0] * reader.grid[1]
        look = self._memory.look_at(frame)
        self._since_key += 1
        self._since_read += 1
        if motion is None:
            self._state = [frame.new_zeros(shape) for shape in self._memory.shapes(size).values()]
        if motion is None or self._since_key >= self._memory.interval:
            chosen = torch.arange(patches)
        else:
            chosen = self._carry(look, motion, colors, reader)
        self.read = len(chosen) / patches
        if len(chosen) == patches:
            self._probabilities = upsample(reader.whole(small).softmax(1), self.tracker.grid)
            self._colors, self._since_key = colors, 0
        elif len(chosen):
            found = F.pad(reader.some(small, chosen).softmax(1), (0, 0, 0, 0, 0, 1), value=1.0).flatten(1)
            self._colors = self._colors.lerp(colors, self._mend(F.pixel_shuffle(_map(found, chosen, reader.grid), 2)))
        logits = as_logits(self._probabilities)
        if len(chosen):
            self._state = look.remember(logits, self._state)
            self._way, self._since_read = Motion.still(colors), 0
        logits = reader.finish(frame, logits)
        return logits if self._merged is None else self._merged.merge(logits)

    def _carry(self, look: Look, motion: Motion, colors: Tensor, reader: PatchReader) -> Tensor:
        """Bring what is kept to the present frame, and return the numbers of the patches that have to be read."""
        kept, self._way = motion.fetch(torch.cat([self._colors, self._probabilities], 1)), motion.then(self._way)
        self._colors, self._probabilities = kept[:, :3], kept[:, 3:] + 1e-6
        self._probabilities = self._probabilities / self._probabilities.sum(1, keepdim=True)
        doubt, cell_grid = doubt_about(colors, self._colors, self._probabilities, reader.grid), grid_of(reader.size)
        cells = (F.interpolate(doubt, cell_grid) > RECALLED_DOUBT).flatten().nonzero()[:, 0]
        if len(cells):
            recalled = look.recall(cells, self._way.as_maps(), self._state).softmax(1)
            self._mend(_map(F.pad(recalled, (0, 1), value=1.0), cells, cell_grid))
        if not len(cells) or self._since_read < PAUSE:
            return cells[:0]
        doubt = doubt_about(colors, self._colors, self._probabilities, reader.grid).flatten()
        count = min(len(doubt), max(MIN_PATCHES, int((doubt > READ_DOUBT).sum())))
        return doubt.topk(count if doubt.max() * self._since_read > MAX_DOUBT else 0).indices.sort().values

    def _mend(self, maps: Tensor) -> Tensor:
        """Take new probabilities (1, K + 1, h, w), whose last channel is 1 where they are known; return that mask."""
        probabilities, is_new = upsample(maps, self.tracker.grid).split([maps.shape[1] - 1, 1], 1)
        self._probabilities = (1 - is_new) * self._probabilities + probabilities
        return is_new


def _map(rows: Tensor, places: Tensor, grid: Size) -> Tensor:
    """Put `rows` (N, C) at their `places` (N,) in a map (1, C, h, w) of zeros."""
    return rows.new_zeros(grid[0] * grid[1], rows.shape[1]).index_copy_(0, places, rows).T.reshape(1, -1, *grid)


def doubt_about(colors: Tensor, kept: Tensor, probabilities: Tensor, grid: Size) -> Tensor:
    """Rate for each patch (1, 1, rows, columns) how doubtful its `probabilities` are; 0 in a still picture.

    A small difference between the present `colors` and those that were `kept` counts near the borders of classes, and a
    large one everywhere.
    """
    tolerance = colors.mean(1, keepdim=True).clamp(DARK_LEVEL, BRIGHT_LEVEL) * (COLOR_TOLERANCE / BRIGHT_LEVEL)
    change = ((colors - kept).abs().mean(1, keepdim=True) / tolerance).square()
    near_border = 2 * F.max_pool2d(1 - probabilities.amax(1, keepdim=True), 5, 1, 2)
    cells = near_border * (1 - (-change).exp()) + NEW_WEIGHT * (1 - (-change / NEW_COLOR**2).exp())
    patches = F.avg_pool2d(upsample(cells, (4 * grid[0], 4 * grid[1])), 4)
    return (patches + F.avg_pool2d(patches, 3, 1, 1, count_include_pad=False)) / 2
