"""Crops at a random zoom and in a target's colors, from batches of frames that differ in size."""

import numpy as np
import pytest
import torch
import torch.nn.functional as F

from crossfade.data.clip import Clip
from crossfade.data.decoded import Decoded
from crossfade.data.transforms.geometric import GeometricConfig
from crossfade.data.transforms.target_style import recolored
from crossfade.data.transforms.zoomed_crop import Uncropped, zoomed_crops

AS_IT_IS = GeometricConfig(flip=0.0, scale=(1.0, 1.0))


def noise(height, width, low=0, high=256):
    random = np.random.default_rng(height)
    return random.integers(low, high, (height, width, 3), np.uint8), random.integers(0, 9, (height, width), np.uint8)


def test_windows_are_resized_as_by_torch_and_repeat_beyond_the_frame():
    frames = [Decoded.of(*noise(*size)) for size in ((50, 70), (90, 41), (33, 35))]
    corners, extents = torch.tensor([[3, 9], [20, 0], [0, 0]]), torch.tensor([[13, 21], [47, 37], [41, 61]])
    mirror = torch.tensor([False, True, False])
    found = Uncropped.of(frames, (24, 32)).resized(corners, extents, (48, 64), mirror)
    for k, frame in enumerate(frames):
        (top, left), (height, width) = corners[k], extents[k]
        window = frame.pixels.repeat(1, 2, 2)[None, :, top : top + height, left : left + width].float()
        image = F.interpolate(window[:, :3] / 255, (24, 32), mode="bilinear", antialias=True)[0]
        labels = F.interpolate(window[:, 3:], (24, 32), mode="nearest-exact")[0, 0].long()
        torch.testing.assert_close(found.now[k], image.flip(-1) if mirror[k] else image, atol=1e-4, rtol=0)
        assert torch.equal(found.labels_now[k], labels.flip(-1) if mirror[k] else labels)


@pytest.mark.parametrize(("scale", "flip", "columns"), [(2.0, 0.0, 16), (0.5, 1.0, 63), (0.3, 0.0, 96)])
def test_a_crop_that_zooms_out_shows_more_of_its_frame(scale, flip, columns):
    ids = np.tile(np.arange(96, dtype=np.uint8), (96, 1))
    frames = Uncropped.of([Decoded.of(np.dstack([ids] * 3), ids)], (32, 32))
    crop = zoomed_crops(frames, GeometricConfig(flip=flip, scale=(scale, scale)))
    row = crop.labels_now[0, 0]
    assert int(row.max() - row.min()) == pytest.approx(columns, abs=3)
    assert (row[0] > row[8]) == bool(flip)
    assert (255 * crop.now[0, 0, 0] - row).abs().median() < 1


def test_a_small_thing_attracts_as_many_crops_as_a_large_one_and_crops_reach_every_border():
    ids = np.zeros((64, 96), np.uint8)
    ids[4:12, 80:88] = 1
    torch.manual_seed(0)
    frames = Uncropped.of([Decoded.of(noise(64, 96)[0], ids)] * 400, (16, 16))
    assert 170 < (zoomed_crops(frames, AS_IT_IS).labels_now == 1).flatten(1).any(1).sum() < 250
    corners = frames.corners(torch.full((400, 2), 16))
    assert (corners.amin(0).tolist(), corners.amax(0).tolist()) == ([0, 0], [48, 80])


def both_forms(image):
    frames = Uncropped.of([Decoded.of(image, None)], image.shape[:2])
    return frames, Clip(torch.from_numpy(image).permute(2, 0, 1)[None, None] / 255, None, {}, ())


@pytest.mark.parametrize("form", [0, 1], ids=["whole frames", "crops"])
def test_recoloring_does_not_depend_on_how_much_of_a_frame_is_black(form):
    (bright, _), (dark, _) = noise(32, 32, 150, 200), noise(32, 32, 25, 125)
    bright[:, :8] = dark[:, :24] = 0
    source, target = both_forms(bright), both_forms(dark)
    found = recolored(source[1], source[form], target[form], 1.0).frames
    assert not found[..., :8].any()
    expected = torch.std_mean(target[1].frames[..., 24:])
    torch.testing.assert_close(torch.std_mean(found[..., 8:]), expected, atol=1e-3, rtol=0)


@pytest.mark.parametrize("gray", [0, 255])
def test_a_blank_frame_of_the_target_erases_nothing(gray):
    (frames, crops), (blank, _) = both_forms(noise(32, 32)[0]), both_forms(np.full((32, 32, 3), gray, np.uint8))
    assert torch.equal(recolored(crops, frames, blank, 1.0).frames, crops.frames)
