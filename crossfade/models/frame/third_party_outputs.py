"""Convert a third-party module's output to logits: pick one of several outputs, and undo its activation."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import Any

import torch
from torch import Tensor

from crossfade.models.frame.base import upsample

Key = tuple[int | str, ...]
"""The path to a tensor in nested tuples, mappings and attributes; () for an output that is the tensor itself."""

MASK2FORMER_SIZE = (384, 384)
"""The size at which transformers combines the masks of a Mask2Former, whatever the size of the image."""

_TINY = torch.finfo(torch.float32).tiny


def maps_in(output: Any, key: Key = ()) -> dict[Key, Tensor]:
    """Find all tensors in a module's output, by their keys."""
    if isinstance(output, Tensor):
        return {key: output}
    parts: Mapping[Any, Any]
    if isinstance(output, Mapping):
        parts = output
    elif isinstance(output, tuple | list):
        parts = dict(enumerate(output))
    elif is_dataclass(output):
        parts = {field.name: getattr(output, field.name) for field in fields(output)}
    else:
        parts = {"logits": output.logits} if hasattr(output, "logits") else {}
    return {inner: value for name, part in parts.items() for inner, value in maps_in(part, (*key, name)).items()}


def output_at(output: Any, key: Key) -> Tensor:
    """Take the tensor with a key from a module's output; raise a LookupError or TypeError if there is none."""
    for step in key:
        if isinstance(output, Tensor):
            raise LookupError(step)
        by_name = isinstance(step, str) and not isinstance(output, Mapping)
        output = getattr(output, str(step)) if by_name else output[step]
    if not isinstance(output, Tensor):
        raise TypeError(f"{key_text(key)} is {type(output).__name__}, not a tensor")
    return output


def key_text(key: Key) -> str:
    """Format the path to one of a module's outputs as Python code, such as `output[1]`."""
    return "output" + "".join(f"[{step!r}]" for step in key)


def as_logits(maps: Tensor, activation: str, binary: bool) -> Tensor:
    """Convert maps (B, K, h, w) to logits by undoing their "softmax" or "sigmoid" activation.

    The single logit x of a binary model becomes the two logits (0, x).
    """
    if activation == "softmax":
        maps = maps.float().clamp(min=_TINY).log()
    elif activation == "sigmoid":
        maps = maps.float()
        maps = maps.clamp(min=_TINY).log() - (1 - maps).clamp(min=2**-25).log()  # 1 - 2**-24 is the last float below 1
    return torch.cat([torch.zeros_like(maps), maps], 1) if binary else maps


def has_masks(output: Any) -> bool:
    """Check whether an output is that of a mask classification model of transformers, such as Mask2Former."""
    return hasattr(output, "masks_queries_logits") and hasattr(output, "class_queries_logits")


def logits_of_masks(output: Any, size: tuple[int, int], mask_size: tuple[int, int] | None) -> Tensor:
    """Combine masks and their class scores to logits (B, K, *size), as in MaskFormer (Cheng et al., NeurIPS 2021).

    A class's score at a pixel is the sum over all masks of the mask's probability there times that of the class. The
    logits are the logarithms of the scores, so that their softmax is each class's share.

    Args:
        output: see `has_masks`.
        size: (H, W) of the image.
        mask_size: the size at which the masks are combined; None for their own.
    """
    masks = output.masks_queries_logits.float()
    classes = output.class_queries_logits.float().softmax(-1)[..., :-1]  # the last one stands for "no object"
    scores = torch.einsum("bqk,bqhw->bkhw", classes, (upsample(masks, mask_size) if mask_size else masks).sigmoid())
    return upsample(scores.float(), size).clamp(min=_TINY).log()
