"""Mixing of clips: patches are pasted into every frame, together with their labels, optical flow and loss weights.

ClassMix (Olsson et al., WACV 2021), applied across domains as in DACS (Tranheden et al., WACV 2021), pastes a single
patch: some classes of a source clip onto a target clip. The mixed domains of `cross_domain_mixing` have several.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import torch
from torch import Tensor

from crossfade.core.errors import unknown_name
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp


def class_ids(names: Sequence[str], class_names: Sequence[str], key: str) -> list[int]:
    """Return the ids of the class names given in the option `key`; raises a UserError for an unknown name."""
    for name in names:
        if name not in class_names:
            raise unknown_name(f"class in {key}", name, class_names)
    return [class_names.index(name) for name in names]


def present_classes(labels: Tensor, num_classes: int) -> Tensor:
    """Return a (B, K) bool mask of the classes that occur in each sample of `labels` (B, ...); 255 is ignored."""
    flat = labels.flatten(1)
    found = torch.zeros(len(flat), 256, dtype=torch.bool, device=labels.device)
    return found.scatter_(1, flat.clamp(0, 255), True)[:, :num_classes]


def class_counts(labels: Tensor, num_classes: int) -> Tensor:
    """Count the pixels of each class in `labels` (B, H, W), without ignored ones; returns (B, K) int64.

    `torch.bincount` would make the host wait for a GPU.
    """
    # Each row has its own bins, so that few threads of a GPU add to the same number.
    rows, ones = labels.new_zeros(*labels.shape[:2], num_classes + 1), labels.new_ones(()).expand_as(labels)
    return rows.scatter_add_(2, labels.clamp(max=num_classes), ones).sum(1)[:, :num_classes]


def pick_classes(candidates: Tensor, count: int | str) -> Tensor:
    """Pick classes at random, without replacement, out of `candidates` (B, K) bool; the result is a subset.

    `count` is their number in each sample (all candidates if there are fewer), or "half" of them, rounded up.
    """
    wanted = (candidates.sum(1, keepdim=True) + 1) // 2 if count == "half" else int(count)
    chance = torch.rand(candidates.shape, device=candidates.device).masked_fill(~candidates, -1.0)
    rank = chance.argsort(1, descending=True).argsort(1)
    return candidates & (rank < wanted)


def class_mask(labels: Tensor, classes: Tensor) -> Tensor:
    """Return a mask of the pixels in `labels` (B, ...) whose class is among the sample's `classes`, (B, K) bool."""
    table = torch.zeros(len(classes), 256, dtype=torch.bool, device=classes.device)
    table[:, : classes.shape[1]] = classes
    return table.gather(1, labels.flatten(1)).view(labels.shape)


def clip_mask(labels: Tensor, classes: Tensor, sure: Tensor | None = None) -> Tensor:
    """Return a mask of the pixels in `labels` (B, T, H, W) that have one of the `classes` and are set in `sure`.

    Frames without labels get the mask of the newest frame.
    """
    mask = class_mask(labels, classes)
    mask = mask if sure is None else mask & sure
    unlabeled = (labels == IGNORE).flatten(2).all(2)[:, :, None, None]
    return torch.where(unlabeled, mask[:, -1:], mask)


def box_mask(batch: int, size: tuple[int, int], area: float, device: torch.device | None = None) -> Tensor:
    """Draw one random box (H, W) per sample (CutMix, Yun et al., ICCV 2019), as a mask (B, H, W).

    The box covers the share `area` of the frame. Its height, as a share of the frame's, is drawn log-uniformly between
    `area` and 1, so that the box fits into the frame.
    """
    height, width = size
    shape, down, across = (torch.rand(batch, device=device) for _ in range(3))
    tall = area**shape
    high, wide = (tall * height).round(), (area / tall * width).round()
    top, left = (down * (height - high + 1)).floor(), (across * (width - wide + 1)).floor()
    y, x = torch.arange(height, device=device)[None, :, None], torch.arange(width, device=device)[None, None, :]
    top, left, high, wide = (value[:, None, None] for value in (top, left, high, wide))
    return (y >= top) & (y < top + high) & (x >= left) & (x < left + wide)


@dataclass(frozen=True)
class Layer:
    """A clip that is pasted over others.

    Attributes:
        frames: (B, T, 3, H, W).
        labels: (B, T, H, W) int64.
        mask: (B, T, H, W) bool: where it is pasted.
        optical_flow: its optical flow, or None for a still patch. Under a still patch, the optical flow is marked
            invalid, so that nothing is propagated there.
        weight: (B, T, H, W) weights of its pixels in a loss; None: 1.
    """

    frames: Tensor
    labels: Tensor
    mask: Tensor
    optical_flow: dict[tuple[int, int], OpticalFlow] | None
    weight: Tensor | None = None


@dataclass(frozen=True)
class Mixed:
    """The clip that results from pasting patches (layers) onto a base clip.

    Attributes:
        frames: (B, T, 3, H, W).
        labels: (B, T, H, W) int64, 255 = ignore.
        optical_flow: valid only where it leads from a layer to the same layer.
        origin: (B, T, H, W) uint8: the layer of each pixel, 0 = base, i = the i-th layer.
        weight: (B, T, H, W) weights of the pixels in a loss.
    """

    frames: Tensor
    labels: Tensor
    optical_flow: dict[tuple[int, int], OpticalFlow]
    origin: Tensor
    weight: Tensor


def compose(
    base: Layer,
    layers: Sequence[Layer],
    mix_optical_flow: bool = True,
    optical_flow_mask: str = "now",
    check_origin: bool = True,
) -> Mixed:
    """Paste layers over a base clip, in order, replacing its frames, labels, loss weights and optical flow.

    Args:
        base: The lowest layer, whose mask is not used and whose optical flow must not be None.
        layers: The other layers from bottom to top.
        mix_optical_flow: False keeps the base's optical flow under patches that move, and does not check its origin.
        optical_flow_mask: "now": optical flow i→j, which is defined on frame i's grid, is mixed with frame i's masks;
            "previous": with frame j's, as in the published code.
        check_origin: Whether optical flow that leads from one layer into another (because a patch covers what it points
            at) becomes invalid.
    """
    frames, labels = base.frames, base.labels
    weight = _weight_of(base)
    origin = torch.zeros_like(labels, dtype=torch.uint8)
    for index, layer in enumerate(layers, start=1):
        frames = torch.where(layer.mask[:, :, None], layer.frames, frames)
        labels = torch.where(layer.mask, layer.labels, labels)
        weight = torch.where(layer.mask, _weight_of(layer), weight)
        origin = origin.masked_fill(layer.mask, index)
    assert base.optical_flow is not None
    optical_flow = {}
    for (here, there), below in base.optical_flow.items():
        mixed = _mixed_optical_flow((here, there), below, layers, mix_optical_flow, optical_flow_mask)
        checked = mix_optical_flow and check_origin
        optical_flow[here, there] = within_origin(mixed, origin[:, here], origin[:, there]) if checked else mixed
    return Mixed(frames, labels, optical_flow, origin, weight)


def _weight_of(layer: Layer) -> Tensor:
    return torch.ones_like(layer.labels, dtype=layer.frames.dtype) if layer.weight is None else layer.weight


def _mixed_optical_flow(
    pair: tuple[int, int], base: OpticalFlow, layers: Sequence[Layer], mix_optical_flow: bool, optical_flow_mask: str
) -> OpticalFlow:
    flow, valid = base.flow, base.valid
    grid = pair[0] if optical_flow_mask == "now" else pair[1]
    for layer in layers:
        mask = layer.mask[:, grid, None]
        if layer.optical_flow is None:
            valid = valid & ~mask
        elif mix_optical_flow:
            flow = torch.where(mask, layer.optical_flow[pair].flow, flow)
            valid = torch.where(mask, layer.optical_flow[pair].valid, valid)
    return OpticalFlow(flow, valid)


def within_origin(optical_flow: OpticalFlow, here: Tensor, there: Tensor) -> OpticalFlow:
    """Mark the optical flow as invalid where it leads from one pasted layer into another.

    `here` and `there` (B, H, W) give each pixel's layer in the frames where the optical flow starts and ends.
    """
    reached, inside = warp(there[:, None].float(), optical_flow.flow, "nearest")
    return OpticalFlow(optical_flow.flow, optical_flow.valid & inside & (reached.round() == here[:, None]))


def whole(clip: Clip, weight: Tensor | None) -> Layer:
    """Turn a labeled clip into the layer that patches are pasted onto.

    All its frames get the loss weights `weight` (B, H, W), or 1 if that is None.
    """
    assert clip.labels is not None
    spread = None if weight is None else weight[:, None].expand(-1, clip.length, -1, -1)
    everywhere = torch.ones_like(clip.labels, dtype=torch.bool)
    return Layer(clip.frames, clip.labels, everywhere, clip.optical_flow, spread)


def rolled(clip: Clip) -> Clip:
    """Return the batch with each clip replaced by its neighbor."""
    return Clip(
        clip.frames.roll(1, 0),
        None if clip.labels is None else clip.labels.roll(1, 0),
        {pair: OpticalFlow(m.flow.roll(1, 0), m.valid.roll(1, 0)) for pair, m in clip.optical_flow.items()},
        (clip.names[-1], *clip.names[:-1]),
    )
