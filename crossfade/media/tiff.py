"""TIFFs as maps and orthophotos have them, some of which OpenCV would decode to wrong colors."""

from pathlib import Path

import numpy as np
from PIL import Image, TiffImagePlugin

from crossfade.core.errors import UserError

SUFFIXES = (".tif", ".tiff")
ADVICE = (
    "convert three of its bands to RGB, as in `gdal_translate -b 1 -b 2 -b 3 -ot Byte -scale -co PHOTOMETRIC=RGB "
    "IN.tif OUT.tif`"
)


def check_layout(path: Path, header: Image.Image) -> None:
    """Raise a UserError for a TIFF with several deep bands that are stored one after another."""
    if isinstance(header, TiffImagePlugin.TiffImageFile) and _bits(header) > 8:
        tags = header.tag_v2
        if tags.get(TiffImagePlugin.PLANAR_CONFIGURATION) == 2 and tags.get(TiffImagePlugin.SAMPLESPERPIXEL, 1) > 1:
            raise UserError(f"{path} has {_bits(header)} bits, stored band by band, which cannot be read: {ADVICE}")


def is_plain_rgb(header: Image.Image) -> bool:
    """Tell whether an image is a TIFF in colors of 8 bits. A fourth band, which may be infrared, must not dim them."""
    return isinstance(header, TiffImagePlugin.TiffImageFile) and header.mode in ("RGB", "RGBA") and _bits(header) == 8


def _bits(header: TiffImagePlugin.TiffImageFile) -> int:
    return int(np.max(header.tag_v2.get(TiffImagePlugin.BITSPERSAMPLE, 1)))
