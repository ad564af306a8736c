"""The input of every method: batches of short clips with optical flow and, where known, labels."""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, NamedTuple, TypeVar

import torch
from torch import Tensor

from crossfade.core.device import moved
from crossfade.data.decoded import Decoded
from crossfade.media.optical_flow.field import OpticalFlow

FrameT = TypeVar("FrameT")
FlowT = TypeVar("FlowT")


@dataclass(frozen=True)
class Clip:
    """A batch of clips; all tensors are at the network's input size.

    Attributes:
        frames: (B, T, 3, H, W) float32 RGB in [0, 1], oldest first and the current frame last. Networks normalize them
            themselves.
        labels: (B, T, H, W) int64 class ids of the pair's label space, 255 = ignore; None for unlabeled clips.
        optical_flow: {(i, j): optical flow i→j}, where i and j are positions in the clip (0 = oldest). Where a neighbor
            of the current frame cannot be reached (the video begins, or frames are too far apart in time), another
            frame takes its place; optical flow between frames that are not related is zero and nowhere valid.
        names: one name per clip, "split/video/frame", which names its current frame.
        uncropped: in a training with `keep_aspect`, the frame that each crop of a current frame is from.
    """

    frames: Tensor
    labels: Tensor | None
    optical_flow: dict[tuple[int, int], OpticalFlow]
    names: tuple[str, ...]
    uncropped: tuple[Decoded, ...] = field(default=(), kw_only=True, repr=False)

    @property
    def length(self) -> int:
        """The number of frames in each clip."""
        return self.frames.shape[1]

    @property
    def now(self) -> Tensor:
        """(B, 3, H, W), the newest frame."""
        return self.frames[:, -1]

    @property
    def labels_now(self) -> Tensor:
        """(B, H, W), the labels of the newest frame; ValueError if the clips are unlabeled."""
        if self.labels is None:
            raise ValueError("these clips have no labels: only a labeled source (or the oracle's target) has them")
        return self.labels[:, -1]

    def to(self, device: torch.device | str) -> "Clip":
        """Return the clips on another device."""
        labels = None if self.labels is None else moved(self.labels, device)
        optical_flow = {pair: each.to(device) for pair, each in self.optical_flow.items()}
        return Clip(moved(self.frames, device), labels, optical_flow, self.names)


class Part(NamedTuple):
    """A frame or an optical flow that is yet to be read; the same one has the same `key` in every clip."""

    key: Hashable
    read: Callable[[], Decoded | OpticalFlow]


@dataclass(frozen=True)
class ClipParts(Generic[FrameT, FlowT]):
    """One clip, before it is joined into a batch; the attributes are those of `Clip`."""

    frames: Sequence[FrameT]
    optical_flow: dict[tuple[int, int], FlowT]
    name: str
    has_labels: bool

    def mapped(self, function: Callable[[Any], Any]) -> "ClipParts[Any, Any]":
        """Apply a function to each frame and each optical flow."""
        optical_flow = {pair: function(each) for pair, each in self.optical_flow.items()}
        return ClipParts([*map(function, self.frames)], optical_flow, self.name, self.has_labels)


DecodedClip = ClipParts[Decoded, OpticalFlow]


def joined(clips: Sequence[DecodedClip], stack: Callable[[list[Tensor]], Tensor] = torch.stack) -> Clip:
    """Join clips into a batch, on their device; `stack` gets the same part of each clip, and may crop it."""
    first = clips[0]
    pixels = torch.stack([stack([clip.frames[k].pixels for clip in clips]) for k in range(len(first.frames))], 1)
    motions = {pair: [clip.optical_flow[pair] for clip in clips] for pair in first.optical_flow}
    optical_flow = {
        pair: OpticalFlow(stack([each.flow[0] for each in own]), stack([each.valid[0] for each in own]))
        for pair, own in motions.items()
    }
    labels = pixels[:, :, 3].long() if first.has_labels else None
    return Clip(pixels[:, :, :3].float().div_(255), labels, optical_flow, tuple(clip.name for clip in clips))


@dataclass(frozen=True)
class ClipNeeds:
    """Specifies which frames, optical flow and labels an adaptation method needs in the clips of one domain.

    Attributes:
        offsets: Frames relative to the newest one, oldest first, the last one 0; (-1, 0) is a pair of frames.
        optical_flow: Pairs (i, j) of positions in the clip (0 = oldest) for which the optical flow from i to j is read.
        labels: Whether labels are read.
        requires_optical_flow: Whether a domain without any optical flow is an error. Otherwise each frame of such a
            domain stands in for its missing neighbors.
        labeled_share: Of a target with pseudo-labels, the share of the clips that are drawn from the frames which have
            some. The others are drawn from all frames.
        may_be_still: Whether a domain of single images will do, as clips in which nothing moves.
    """

    offsets: tuple[int, ...] = (0,)
    optical_flow: tuple[tuple[int, int], ...] = ()
    labels: bool = False
    requires_optical_flow: bool = False
    labeled_share: float = field(default=1.0, repr=False)
    may_be_still: bool = field(default=False, repr=False)

    @staticmethod
    def of(past: int, labels: bool, optical_flow: bool = True) -> "ClipNeeds":
        """Describe clips of `past` + 1 consecutive frames, with optical flow from each frame to the previous one."""
        pairs = tuple((i + 1, i) for i in range(past)) if optical_flow else ()
        return ClipNeeds(tuple(range(-past, 1)), pairs, labels)
