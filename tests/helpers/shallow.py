"""Deep networks without most of their repeated blocks, for tests in which the depth plays no role."""

import re

import pytest
import timm
from helpers import published_forward
from helpers.golden_rule import key_list

from crossfade.models.frame import deeplab_v2
from crossfade.models.pretrained import davss

FEWER = {
    "resnet50c": {"layers": (1, 1, 1, 1)},
    "resnetv2_50": {"layers": (1, 1, 1, 1)},
    **{name: {"depth": 4} for name in ("vit_small_patch14_dinov2", "vit_small_patch16_dinov3")},
    **{name: {"depths": (2, 2, 2, 2)} for name in ("swin_tiny_patch4_window7_224", "swinv2_cr_tiny_224")},
}
"""Arguments of timm's models. One transformer, vit_tiny_patch16_224, is never shortened."""


def shorten_resnet(patch: pytest.MonkeyPatch, blocks: int = 2) -> None:
    """Until the patch ends, DeepLab-v2 has so many blocks a layer, not 3, 4, 23 and 3, and so have its checkpoints."""
    whole = deeplab_v2._build_stage
    patch.setattr(deeplab_v2, "_build_stage", lambda inputs, width, _, *rest: whole(inputs, width, blocks, *rest))
    stages = {layer: (width, blocks, *rest) for layer, (width, _, *rest) in published_forward.STAGES.items()}
    patch.setattr(published_forward, "STAGES", stages)


def shorten_encoders(patch: pytest.MonkeyPatch) -> None:
    """Until the patch ends, the models of `FEWER` are built so, and Xception with one of its 16 middle blocks."""
    create, xception = timm.create_model, timm.models.xception_aligned._xception

    def short_xception(*name, block_cfg, **options):
        return xception(*name, block_cfg=block_cfg[:4] + block_cfg[-2:], **options)

    patch.setattr(timm, "create_model", lambda name, **options: create(name, **options, **FEWER.get(name, {})))
    patch.setattr(timm.models.xception_aligned, "_xception", short_xception)
    patch.setitem(davss._BLOCKS, "exit_flow_block", 3)


def shortened(name: str) -> dict:
    """What `shorten_encoders` leaves of the `key_list` of DAVSS or TMANet."""
    later = re.compile(r"middle_flow_block1_unit_(?!1\.)|backbone\.layer\d\.[1-9]")
    return {key: shape for key, shape in key_list(name).items() if not later.search(key)}
