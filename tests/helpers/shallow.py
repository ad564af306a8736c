"""DeepLab-v2 without most of its ResNet-101, for tests in which the depth plays no role."""

import pytest
from helpers import published_forward

from crossfade.models.frame import deeplab_v2


def shorten_resnet(patch: pytest.MonkeyPatch) -> None:
    """Until the patch ends, each layer has two blocks instead of 3, 4, 23 and 3, in checkpoints and in the network."""
    whole = deeplab_v2._layer
    patch.setattr(deeplab_v2, "_layer", lambda inputs, width, blocks, *rest: whole(inputs, width, 2, *rest))
    stages = {layer: (width, 2, *rest) for layer, (width, _, *rest) in published_forward.STAGES.items()}
    patch.setattr(published_forward, "STAGES", stages)
