"""Convert checkpoints of methods built on ADVENT's DeepLab-v2, which differ in their head and temporal module."""

from typing import Any

from crossfade.models.pretrained.base import Size, System, renamer

_RENAME = renamer((r"^(conv1|bn1|layer[1-7])\.", r"frame.\g<0>"), (r"^sf_layer\.", "temporal.sf_layer."))
_PUBLISHED: dict[int, tuple[str, Size]] = {12: ("synthia12", (512, 1024)), 15: ("viper15", (512, 1024))}


def _model(head: str, **temporal: Any) -> dict[str, Any]:
    frame = {"kind": "deeplab_v2", "head": head, "align_corners": True}
    return {"frame": frame, "temporal": temporal or {"kind": "none"}}


ADVENT = System(  # Vu et al., CVPR 2019; 640 tensors
    title="ADVENT",
    sign=("layer5.conv2d_list.0.weight",),
    classifier="layer6.conv2d_list.0.weight",
    model=lambda _: _model("layer6"),
    rename=_RENAME,
    published={19: ("cityscapes19", (512, 1024)), **_PUBLISHED},
)

DA_VSN = System(  # Guan et al., ICCV 2021; the tensors of TPS, but previous logits are splatted forward
    title="DA-VSN",
    sign=("layer6.conv2d_list.0.weight", "sf_layer.weight"),
    classifier="layer6.conv2d_list.0.weight",
    model=lambda _: _model("layer6", kind="fusion", validity=False, propagate="splat"),
    rename=_RENAME,
    published=_PUBLISHED,
)

TPS = System(  # Xing et al., ECCV 2022; 641 tensors
    title="TPS",
    sign=("layer6.conv2d_list.0.weight", "sf_layer.weight"),
    classifier="layer6.conv2d_list.0.weight",
    model=lambda _: _model("layer6", kind="fusion", validity=False),
    rename=_RENAME,
    published=_PUBLISHED,
)

STCL = System(  # its CNN; 642 tensors
    title="STCL",
    sign=("layer7.conv2d_list.0.weight", "sf_layer.weight"),
    classifier="layer7.head.1.weight",
    model=lambda _: _model("layer7", kind="fusion", validity=False),
    rename=_RENAME,
    published=_PUBLISHED,
)
