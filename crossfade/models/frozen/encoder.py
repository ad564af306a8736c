"""The names of the encoders, and where one is found within a network."""

from crossfade.models.frame.detailed_vit import find_coarse
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.video_network import VideoNetwork

ENCODERS = {f"dinov2-{size}": f"vit_{size}_patch14_dinov2" for size in ("small", "base", "large")}
"""Short names of encoders, and their names in timm."""


def find_frozen_vit(network: VideoNetwork) -> FrozenViT | None:
    """Return the `FrozenViT` that a network's frame model is, without the merging of its classes and its details."""
    return find_coarse(network.frame)


def frozen_vit(network: VideoNetwork) -> FrozenViT:
    """Return the `FrozenViT` of a network that is known to have one."""
    frame = find_frozen_vit(network)
    assert frame is not None
    return frame
