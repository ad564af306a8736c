"""Converters for published checkpoints, one per method, as used by `crossfade import-weights SYSTEM FILE`."""

from crossfade.core.registry import load_objects
from crossfade.models.pretrained.base import System

_SYSTEMS = {
    "advent": "deeplab_v2.ADVENT",
    "da_vsn": "deeplab_v2.DA_VSN",
    "davss": "davss.DAVSS",
    "dtern": "mit.DTERN",
    "etc": "etc.ETC",
    "segformer": "mit.SEGFORMER",
    "stcl": "deeplab_v2.STCL",
    "stcl_vit": "mit.STCL_VIT",
    "tmanet": "tmanet.TMANET",
    "tps": "deeplab_v2.TPS",
}

IMPORTERS = load_objects(__name__, _SYSTEMS, System)
"""The converter of each published method's checkpoints, by name."""
