"""ClassMix across domains: some of the source's classes pasted onto the target (Olsson et al. and DACS, WACV 2021)."""

from collections.abc import Callable
from typing import Literal

import torch
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.data.transforms.photometric import PhotometricConfig, photometric_frames
from crossfade.methods.components.forward import supervised_terms
from crossfade.methods.components.mixing import Layer, Mixed, clip_mask, compose, pick_classes, present_classes
from crossfade.models.video_network import VideoNetwork


def class_mix(
    source: Clip,
    target: Clip,
    pseudo: Tensor,
    weight: Tensor,
    classes: int | Literal["half"],
    num_classes: int,
    true_weight: Callable[[Tensor], Tensor | None],
) -> Mixed:
    """Paste source classes onto target clips, one set of classes for all frames of a clip.

    Args:
        source: Labeled clips.
        target: Clips of as many frames of the same size.
        pseudo: (B, H, W) int64 pseudo-labels of the target's newest frame; older frames contribute pixels alone.
        weight: (B, H, W) weights of the pseudo-labels.
        classes: How many source classes are pasted; "half" of those in the frame.
        num_classes: K.
        true_weight: Weights of pixels with true labels (see `Method.true_weight`).
    """
    assert source.labels is not None
    picked = pick_classes(present_classes(source.labels[:, -1], num_classes), classes)
    mask = clip_mask(source.labels, picked)
    patch = Layer(source.frames, source.labels, mask, source.optical_flow, true_weight(source.labels))
    return compose(_whole(target, pseudo, weight), [patch])


def unmixed(target: Clip, pseudo: Tensor, weight: Tensor) -> Mixed:
    """Wrap target clips and their pseudo-labels as `Mixed` without pasting anything; see `class_mix` for arguments."""
    return compose(_whole(target, pseudo, weight), [])


def _whole(target: Clip, pseudo: Tensor, weight: Tensor) -> Layer:
    """Convert target clips into a mixing `Layer` that covers the whole frame.

    The pseudo-labels and weights of the newest frame are repeated for the older frames, where no loss reads them.
    """
    labels, weight = (each[:, None].expand(-1, target.length, -1, -1) for each in (pseudo, weight))
    return Layer(target.frames, labels, torch.ones_like(labels, dtype=torch.bool), target.optical_flow, weight)


def mixed_terms(
    network: VideoNetwork,
    mixed: Mixed,
    names: tuple[str, ...],
    name: str,
    colors: PhotometricConfig,
    aux_weight: float,
    factor: float,
) -> tuple[dict[str, Tensor], tuple[Tensor, Tensor]]:
    """Compute the cross-entropy losses on mixed frames under strong color augmentation.

    Args:
        network: The student, in train mode.
        mixed: Mixed frames with labels and weights.
        names: Names of the clips.
        name: Name of the term (see `supervised_terms`).
        colors: The color changes.
        aux_weight: Weight of the auxiliary logits.
        factor: Factor of the terms.

    Returns:
        The terms, and the frames and labels for a figure.
    """
    frames = photometric_frames(mixed.frames, colors)
    clip = Clip(frames, mixed.labels, mixed.optical_flow, names)
    _, terms = supervised_terms(network, clip, name, aux_weight, mixed.weight[:, -1], factor)
    return terms, (frames, mixed.labels)
