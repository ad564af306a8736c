"""Crops of single frames at a random zoom, which show more of the scene when they zoom out."""

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.data.sampler import collate
from crossfade.data.transforms.crop import draw_windows
from crossfade.data.transforms.geometric import GeometricConfig, draw_placement, geometric


def zoomed_crops(clip: Clip, config: GeometricConfig) -> Clip:
    """Cut a labeled batch anew from its `uncropped` frames, around random classes; without these, zoom it as it is."""
    if not clip.uncropped:
        return geometric(clip, config)
    return collate([_zoomed_crop(whole, clip.now, config) for whole in clip.uncropped])


def _zoomed_crop(whole: Clip, like: Tensor, config: GeometricConfig) -> Clip:
    """Cut a window on the host, and resize it to the size and on the device of the images `like`."""
    placement, size, (rows, columns) = draw_placement(whole, config), like.shape[-2:], whole.now.shape[-2:]
    height, width = (max(1, round(side / float(placement.scale))) for side in size)
    window = draw_windows(whole, (min(height, rows), min(width, columns)), balanced=True)
    down, across = _positions(int(window.top), height, rows), _positions(int(window.left), width, columns)
    if placement.mirror:
        across = across.flip(0)
    frames, labels = (
        each.index_select(-2, down).index_select(-1, across) for each in (whole.frames, whole.labels_now[None])
    )
    cut = Clip(frames, labels, {}, whole.names).to(like.device)
    frames = F.interpolate(cut.now, size, mode="bilinear", antialias=True)
    labels = F.interpolate(cut.labels_now[None].float(), size, mode="nearest-exact").long()
    return Clip(frames[None], labels, {}, whole.names)


def _positions(first: int, length: int, side: int) -> Tensor:
    """List a window's rows or columns. The frame repeats beyond its border; a mirror would swap left and right."""
    return torch.arange(first, first + length, device="cpu") % side
