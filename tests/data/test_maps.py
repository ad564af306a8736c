"""GeoTIFFs and very large pictures are read rightly, or refused with a way out."""

import numpy as np
import pytest
import tifffile
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.inference.inputs import find_inputs
from crossfade.media.video.reader import open_frames

PHOTO = np.random.default_rng(0).integers(0, 256, (32, 48, 3), np.uint8)
DEEP = PHOTO.astype(np.uint16) * 257


@pytest.fixture(params=["", "tile.tif"], ids=["folder", "file"])
def read(request, tmp_path):
    def written_and_read(pixels, layout):
        place = [(33550, "d", 3, (0.05, 0.05, 0))]
        tifffile.imwrite(tmp_path / "tile.tif", pixels, extratags=place, **{"photometric": "rgb"} | layout)
        return next(iter(find_inputs([str(tmp_path / request.param)])[0].open()))

    return written_and_read


@pytest.mark.parametrize(
    "pixels, layout",
    [
        (PHOTO, {}),
        (DEEP, {}),
        (PHOTO, {"tile": (16, 16), "compression": "zlib"}),
        (PHOTO.transpose(2, 0, 1), {"planarconfig": "separate"}),
        (np.dstack([PHOTO, PHOTO[..., 1] // 2]), {"extrasamples": ["unassalpha"]}),
        (np.dstack([PHOTO, PHOTO[..., 1] // 2]), {"extrasamples": ["unspecified"]}),
        (np.dstack([DEEP, DEEP[..., 1] // 2]), {"extrasamples": ["unassalpha"]}),
    ],
)
def test_the_colors_are_read(read, pixels, layout):
    assert np.array_equal(read(pixels, layout), PHOTO)


@pytest.mark.parametrize(
    "pixels, layout",
    [
        (DEEP.transpose(2, 0, 1), {"planarconfig": "separate"}),
        (DEEP, {"photometric": "minisblack", "planarconfig": "contig"}),
        (PHOTO.astype(np.float32), {}),
    ],
)
def test_other_layouts_are_refused_with_a_command(read, pixels, layout):
    with pytest.raises(UserError, match="gdal_translate"):
        read(pixels, layout)


@pytest.mark.parametrize("name", ["", "field.png"])
def test_a_picture_that_is_too_large_is_refused_by_its_header(tmp_path, name):
    Image.new("1", (16320, 12240)).save(tmp_path / "field.png")
    with pytest.raises(UserError, match=r"over 179 megapixels.*tiles"):
        open_frames(tmp_path / name)
