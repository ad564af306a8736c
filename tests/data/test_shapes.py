"""Random shapes behind the objects."""

import pytest
import torch

from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.data.transforms.shapes import with_shapes

BACKGROUND = 2


def bright_scenes(count, device="cpu"):
    labels = torch.full((count, 1, 24, 32), BACKGROUND, device=device)
    labels[..., :8], labels[..., 8:16] = 0, IGNORE
    return Clip(torch.full((count, 1, 3, 24, 32), 0.8, device=device), labels, {}, ("a",) * count)


def test_only_the_background_changes_and_it_gets_dark_things():
    torch.manual_seed(0)
    painted = with_shapes(clip := bright_scenes(16), BACKGROUND, 1.0)
    assert painted.labels.equal(clip.labels)
    assert painted.frames[..., :15].equal(clip.frames[..., :15])
    behind = painted.now[..., 17:].mean(1).flatten(1)
    assert (behind.std(1) > 0.01).all()
    assert 0 <= behind.min() < 0.1 < 0.8 < behind.max() <= 1


@pytest.mark.parametrize("probability", [0.0, 0.6])
def test_the_probability_holds_for_each_frame(probability):
    torch.manual_seed(0)
    changed = with_shapes(clip := bright_scenes(200), BACKGROUND, probability).frames != clip.frames
    assert changed.flatten(1).any(1).float().mean() == pytest.approx(probability, abs=0.1)


def test_it_stays_on_the_device_of_the_frames():
    assert with_shapes(bright_scenes(2, "meta"), BACKGROUND, 0.6).frames.is_meta
