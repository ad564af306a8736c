"""The parts that DAFormer, HRDA and MIC (Hoyer et al.) add to ClassMix; `mic`, `quadmix` and `stcl` can use each.

- Masked image consistency (MIC, CVPR 2023): random blocks of target frames are masked, and the network has to predict
  the pseudo-labels of the whole frames from the context.
- Feature distance (DAFormer, CVPR 2022): on thing classes, features are kept close to those of a frozen encoder.
- Rare-class sampling (DAFormer): source frames with rare classes are drawn more often.
"""

import math
from collections.abc import Sequence
from typing import Literal, final

import numpy as np
import torch
import torch.nn.functional as F
from pydantic import Field, PositiveFloat
from torch import Tensor, nn

from crossfade.core.device import constant
from crossfade.core.validation import Section
from crossfade.data.dataset import Clips
from crossfade.data.rest import rest_class
from crossfade.data.transforms.photometric import PhotometricConfig
from crossfade.methods.components.ema_teacher import frozen_copy
from crossfade.methods.components.forward import check_features
from crossfade.methods.components.mixing import class_ids
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.video_network import VideoNetwork

HIDDEN_RGB = (0.485, 0.456, 0.406)
"""The color of masked pixels: ImageNet's mean, which networks normalize to 0, as published."""


class MaskedConfig(Section):
    """Options of masked consistency.

    Attributes:
        weight: Loss weight (published: 1).
        block: Side of a block as a share of the frame's shorter side (published: 64 pixels of crops of 1,024).
        ratio: Share of the blocks that are masked (published: 0.7).
    """

    weight: PositiveFloat = 1.0
    block: float = Field(default=1 / 16, gt=0.0, le=1.0)
    ratio: float = Field(default=0.7, ge=0.0, le=1.0)


def hide(frames: Tensor, config: MaskedConfig) -> Tensor:
    """Mask random blocks of frames (B, T, 3, H, W) with `HIDDEN_RGB`, the same blocks in all frames of a clip."""
    height, width = frames.shape[-2:]
    side = max(1, round(config.block * min(height, width)))
    grid = (math.ceil(height / side), math.ceil(width / side))
    hidden = torch.rand(len(frames), 1, *grid, device=frames.device) < config.ratio
    hidden = hidden.repeat_interleave(side, 2).repeat_interleave(side, 3)[..., :height, :width]
    color = constant(HIDDEN_RGB, frames.device, frames.dtype).view(3, 1, 1)
    return torch.where(hidden[:, None], color, frames)


THINGS = frozenset(
    ("traffic light", "traffic sign", "sign", "person", "pedestrian", "rider", "bicyclist", "car", "truck", "bus")
) | {"train", "motorcycle", "bicycle"}
"""Classes that ImageNet contains: the published list, and the names that other label spaces have for them."""

MIN_THING_SHARE = 0.75
"""The share of a feature cell's pixels that must belong to one thing class for the cell to count (published)."""


class FeatureDistanceConfig(Section):
    """Options of DAFormer's loss on the distance between the student's features and a frozen encoder's.

    Attributes:
        weight: Loss weight (published: 0.005).
        to: The frozen encoder: that of the "start" model, or with "imagenet" for a `deeplab` one with its published
            weights.
        things: Names of the classes on whose pixels the term counts; empty: people, vehicles, signs and lights, or
            where there are none, every class but the background.
    """

    weight: PositiveFloat = 0.005
    to: Literal["imagenet", "start"] = "imagenet"
    things: tuple[str, ...] = ()


@final
class FeatureDistance(nn.Module):
    """The distance of a network's deepest encoder features from those of a frozen encoder."""

    def __init__(self, config: FeatureDistanceConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__()
        self.config = config
        named = config.things or tuple(name for name in class_names if name.lower() in THINGS)
        others = [k for k in range(len(class_names)) if k != rest_class(class_names)]
        self.things = class_ids(named, class_names, "feature_distance.things") or others
        check_features(network, "feature_distance")
        self.stride = max(network.frame.channels)
        anchor = network.frame.published_encoder() if config.to == "imagenet" else None
        self.anchor = (frozen_copy(network.frame) if anchor is None else anchor).eval().requires_grad_(False)

    def term(self, output: FrameOutput, image: Tensor, labels: Tensor) -> Tensor:
        """Compute weight · mean ‖F(x) − F₀(x)‖₂ over the cells of thing classes; 0 if there are none.

        F are the student's deepest features, and F₀ the frozen encoder's. `output` is the student's output for `image`
        (B, 3, H, W), its augmented input. The norm is taken over channels.
        """
        features = output.features[self.stride]
        with torch.no_grad():
            known = _features(self.anchor, image)[self.stride]
            things = torch.stack([labels == k for k in self.things], 1).float()
            share = F.adaptive_avg_pool2d(things, (features.shape[-2], features.shape[-1]))
            mask = (share >= MIN_THING_SHARE).any(1).float()
        distance = torch.linalg.vector_norm(features.float() - known.float(), dim=1)
        return self.config.weight * (distance * mask).sum() / mask.sum().clamp_min(1)


def _features(encoder: nn.Module, image: Tensor) -> dict[int, Tensor]:
    """Return the features, by stride, of an encoder or of a whole per-frame network."""
    features: dict[int, Tensor] = encoder.encode(image) if isinstance(encoder, FrameModel) else encoder(image)
    return features


class RareClassConfig(Section):
    """Options of rare-class sampling.

    Attributes:
        temperature: Temperature of the softmax over 1 − frequency; lower values draw rarer classes (published: 0.01).
        min_share: The share of a frame's pixels that a class needs to count as present in it (published: 3,000 pixels
            of GTA's 1914×1052).
        uniform: The share of the draws in which all frames are equally likely (published: 0). Without it, frames that
            show only a background, or only small objects, are almost never drawn.
    """

    temperature: PositiveFloat = 0.01
    min_share: float = Field(default=0.0015, ge=0.0, le=1.0)
    uniform: float = Field(default=0.0, ge=0.0, le=1.0, repr=False)


class MICPartsConfig(Section):
    """Options for the parts of DAFormer and MIC that a method may use; null switches a part off.

    Attributes:
        masked: Masked consistency.
        feature_distance: Distance to another encoder's features.
        rare_classes: Rare-class sampling of the source's frames.
        mix_photometric: Strong color augmentation of the mixed and of the masked frames.
    """

    masked: MaskedConfig | None = None
    feature_distance: FeatureDistanceConfig | None = None
    rare_classes: RareClassConfig | None = None
    mix_photometric: PhotometricConfig = PhotometricConfig(blur=0.5)


def rare_class_sampling(source: Clips, config: RareClassConfig | None) -> np.ndarray | None:
    """Return `rare_class_weights` for the clips of a source; None if rare-class sampling is off."""
    return None if config is None else rare_class_weights(source.class_counts(), math.prod(source.domain.size), config)


def rare_class_weights(counts: np.ndarray, pixels: int, config: RareClassConfig) -> np.ndarray:
    """Return each frame's sampling probability (N,): a class is drawn first, and then a frame that contains it.

    P(c) = softmax((1 − f_c) / T) over the classes that occur, with f_c the class's share of all labeled pixels and T
    the temperature; P(frame) = Σ_c P(c) · [frame shows c] / |frames that show c|. If no frame shows enough of a class,
    all frames with any pixel of it count. `counts` (N, K) are the pixels of each class in each frame, out of `pixels`.
    """
    occurs = counts.sum(0) > 0
    counts = counts[:, occurs].astype(np.float64)
    shows = counts >= max(1.0, config.min_share * pixels)
    shows = np.where(shows.any(0), shows, counts > 0)
    rarity = (1 - counts.sum(0) / counts.sum()) / config.temperature
    chance = np.exp(rarity - rarity.max())
    chance /= chance.sum()
    return (1 - config.uniform) * (shows / shows.sum(0)) @ chance + config.uniform / len(counts)
