"""Fold BatchNorm into the convolutions before it, so that a network runs faster in PyTorch and is traced sooner."""

import copy
import logging
from itertools import pairwise

import torch
from torch import nn
from torch.nn.utils import fuse_conv_bn_eval

from crossfade.inference.export import TOLERANCE
from crossfade.models.frame.deeplab_v3plus import DeepLab
from crossfade.models.frame.load_timm import load_timm
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

_log = logging.getLogger(__name__)


def is_foldable(network: VideoNetwork) -> bool:
    """Tell whether a network is a DeepLab without a temporal module, as a distilled one is."""
    return _deeplab(network) is not None and isinstance(network.temporal, NoMemory)


def _deeplab(network: VideoNetwork) -> DeepLab | None:
    frame = network.frame.inner if isinstance(network.frame, MergedClasses) else network.frame
    return frame if isinstance(frame, DeepLab) else None


@torch.no_grad()
def folded(network: VideoNetwork) -> VideoNetwork:
    """Return a folded copy of a network that `is_foldable`, which must be in eval mode and on the CPU.

    Layers are paired in the order in which they were declared. An encoder may call them in another order, so the copy
    is compared with the network, which is returned itself if they differ.
    """
    deeplab = _deeplab(network)
    assert deeplab is not None
    result = copy.deepcopy(network)
    for module in [*result.modules()]:
        _fold_children(module)
    shape = deeplab.encoder.body.default_cfg["input_size"]  # some encoders take no other
    frame = torch.rand(1, *shape, generator=torch.Generator().manual_seed(0))
    expected, found = (each.segmented(frame).embedding for each in (network, result))
    if (found - expected).abs().max() <= TOLERANCE * expected.abs().max():
        return result
    _log.info("BatchNorm is not folded into the convolutions, because that would change the output")
    return network


def _fold_children(module: nn.Module) -> None:
    kinds = nn.BatchNorm2d, load_timm().layers.BatchNormAct2d  # the latter ends with its activation, `act`
    for (first, conv), (second, norm) in pairwise([*module.named_children()]):
        if (
            isinstance(conv, nn.Conv2d)
            and isinstance(norm, nn.BatchNorm2d)
            and type(norm) in kinds
            and norm.running_var is not None
            and norm.num_features == conv.out_channels
        ):
            module.add_module(first, fuse_conv_bn_eval(conv, norm))
            module.add_module(second, getattr(norm, "act", nn.Identity()))
