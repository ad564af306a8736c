"""Votes travel along a video as far as its pixels can be tracked."""

from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

from crossfade.teachers.vote.over_time import averaged_over_time

SIZE, FRAMES, SPEED = (64, 96), 5, 3
GROUND = cv2.GaussianBlur(np.random.default_rng(0).integers(0, 200, (*SIZE, 3), np.uint8), (0, 0), 1.5)


def averaged(images, masks, decay=0.8, length=FRAMES):
    domain, video = SimpleNamespace(size=SIZE, image=lambda _, k: images[k]), SimpleNamespace(frames=range(length))
    votes = [torch.from_numpy(np.stack([~mask, mask])).float() for mask in masks]
    found = torch.stack(averaged_over_time(votes, domain, [(video, k) for k in range(FRAMES)], decay))
    torch.testing.assert_close(found.sum(1), torch.ones(FRAMES, *SIZE))
    return found[:, 1].numpy() > 0.5


def block(left, side=12):
    mask = np.zeros(SIZE, bool)
    mask[24 : 24 + side, left : left + side] = True
    return mask


def pan(wrong):
    """The frames and true masks of a moving camera, and masks with the thing at another place in one frame."""
    truth = [block(20 + SPEED * k) for k in range(FRAMES)]
    images = [np.roll(GROUND, SPEED * k, 1) for k in range(FRAMES)]
    return images, truth, [block(60) if k == wrong else mask for k, mask in enumerate(truth)]


@pytest.mark.parametrize("wrong", [0, 2, FRAMES - 1])
def test_the_other_frames_correct_a_mistake(wrong):
    images, truth, masks = pan(wrong)
    assert (averaged(images, masks) != truth).sum() < 0.1 * truth[0].sum()


@pytest.mark.parametrize("options", [{"decay": 0}, {"length": 1}])
def test_it_can_be_turned_off_and_leaves_photos_alone(options):
    images, _, masks = pan(2)
    assert np.array_equal(averaged(images, masks, **options), masks)


def test_a_thing_that_is_too_small_and_fast_to_track_is_not_erased():
    masks = [block(5 + 20 * k, 3) for k in range(FRAMES)]
    assert np.array_equal(averaged([GROUND + np.uint8(30) * mask[..., None] for mask in masks], masks), masks)


def test_frames_that_are_mostly_not_tracked_do_not_overrule_each_other(monkeypatch):
    tracked = torch.zeros(1, 1, *SIZE, dtype=torch.bool)
    tracked[..., 20:40, :] = True
    monkeypatch.setattr("crossfade.teachers.vote.over_time.forward_backward_validity", lambda *_: tracked)
    images, _, masks = pan(2)
    assert np.array_equal(averaged(images, masks), masks)
