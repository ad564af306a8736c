"""Random windows of clips."""

import pytest
import torch
from helpers.toy_frames import parts_of

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.data.transforms.crop import crop, draw_windows
from crossfade.media.optical_flow.field import OpticalFlow


def cropped(clip, size, balanced=False):
    clips = parts_of(clip)
    windows = draw_windows([each.frames[-1] for each in clips], size, balanced)
    return crop(clips, windows), windows


@pytest.fixture
def clip():
    """Two clips whose first two channels and labels are the coordinates, and which move three pixels to the right."""
    y, x = torch.meshgrid(torch.arange(12.0), torch.arange(20.0), indexing="ij")
    frames = torch.stack([y, x, x * 0]).expand(2, 2, 3, 12, 20) / 255
    flow = torch.tensor([3.0, 0.0]).view(1, 2, 1, 1).expand(2, 2, 12, 20)
    motion = OpticalFlow(flow, torch.ones(2, 1, 12, 20, dtype=torch.bool))
    return Clip(frames, (20 * y + x).long().expand(2, 2, 12, 20), {(1, 0): motion}, ("a", "b"))


def test_frames_labels_and_optical_flow_are_cut_to_the_same_window(clip):
    torch.manual_seed(1)
    cut, windows = cropped(clip, (6, 10))
    frames = (255 * cut.frames).round()
    assert cut.frames.shape == (2, 2, 3, 6, 10)
    assert torch.equal(cut.labels, (20 * frames[:, :, 0] + frames[:, :, 1]).long())
    assert frames[:, 0, 0, 0, 0].tolist() == windows.top
    assert windows.left[0] != windows.left[1]
    motion = cut.optical_flow[1, 0]
    assert (motion.flow[:, 0] == 3).all()
    assert motion.valid[..., :7].all()
    assert not motion.valid[..., 7:].any()  # it leaves the window


def test_a_window_of_the_frames_size_changes_nothing(clip):
    cut, _ = cropped(clip, (12, 20))
    assert torch.equal(cut.frames, clip.frames)


def test_a_window_larger_than_the_frames_is_one_sentence(clip):
    with pytest.raises(UserError, match=r"crop \[16, 20\] is larger than the frames \[12, 20\]"):
        cropped(clip, (16, 20))


def test_balanced_windows_show_a_small_thing_as_often_as_a_large_one():
    labels = torch.zeros(200, 1, 64, 96, dtype=torch.long)
    labels[..., 4:12, 80:88], labels[..., 40:, :], labels[0] = 1, 255, 255
    clips = Clip(torch.zeros(200, 1, 3, 64, 96), labels, {}, ("a",) * 200)
    torch.manual_seed(0)
    plain, balanced = (cropped(clips, (16, 16), each)[0].labels.flatten(1) for each in (False, True))
    assert (plain == 1).any(1).sum() < 25
    assert 80 < (balanced == 1).any(1).sum() < 130
    assert (balanced[1:] != 255).any(1).all()
