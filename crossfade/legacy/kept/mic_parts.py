"""The parts of Masked Image Consistency (MIC) as the functions of release 0.1.0; `SelfTrainingMethod` has them now."""

from collections.abc import Sequence

import numpy as np
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.data.dataset import Clips
from crossfade.data.transforms.photometric import PhotometricConfig, photometric_frames
from crossfade.methods.components.forward import supervised_terms, with_now_labels
from crossfade.methods.components.mic_parts import (
    FeatureDistance,
    FeatureDistanceConfig,
    MaskedConfig,
    RareClassConfig,
    hide,
    rare_class_weights,
)
from crossfade.models.video_network import VideoNetwork


def feature_distance(
    config: FeatureDistanceConfig | None, network: VideoNetwork, class_names: Sequence[str]
) -> FeatureDistance | None:
    """Build the `FeatureDistance` loss on the network's device, or return None if `config` is None."""
    if config is None:
        return None
    return FeatureDistance(config, network, class_names).to(next(network.parameters()).device)


def masked_terms(
    network: VideoNetwork,
    target: Clip,
    labels: Tensor,
    weight: Tensor,
    config: MaskedConfig | None,
    colors: PhotometricConfig,
    aux_weight: float,
) -> dict[str, Tensor]:
    """Compute MIC's cross-entropy of masked frames against pseudo-labels, as the terms `masked` and `masked_aux`.

    Args:
        network: The student in train mode.
        target: Target frames in their own colors.
        labels: (B, H, W) int64 pseudo-labels of the newest frame.
        weight: (B, H, W) weights of the labels.
        config: Options; None: no terms.
        colors: Strong color changes before blocks are hidden.
        aux_weight: Weight of the auxiliary logits.
    """
    if config is None:
        return {}
    frames = hide(photometric_frames(target.frames, colors), config)
    clip = with_now_labels(Clip(frames, None, target.optical_flow, target.names), labels)
    return supervised_terms(network, clip, "masked", aux_weight, weight, config.weight)[1]


def source_weights(source: Clips, config: RareClassConfig | None) -> np.ndarray | None:
    """Compute the rare class sampling probabilities (N,) of the source clips, or return None if `config` is None."""
    if config is None:
        return None
    height, width = source.domain.size
    return rare_class_weights(source.class_counts(), height * width, config)
