"""Votes travel along a video as far as its pixels can be tracked."""

import cv2
import numpy as np
import pytest
import torch
from helpers.toy_video import SPACE

from crossfade.core.files import write_png
from crossfade.data.dataset import Domain
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.teachers.vote.over_time import averaged_over_time

SIZE, FRAMES, SPEED = (64, 96), 5, 3
GROUND = cv2.GaussianBlur(np.random.default_rng(0).integers(0, 200, (*SIZE, 3), np.uint8), (0, 0), 1.5)


@pytest.fixture
def averaged(tmp_path):
    """A function that stores clips of some `length` with their optical flow, and averages every `stride`-th mask."""

    def average(images, masks, decay=0.8, length=FRAMES, stride=1, estimator="dis"):
        for k, image in enumerate(images):
            write_png(tmp_path / f"{k}.png", image)
        frames = tuple(Frame(f"{k}.png", None, k / 12) for k in range(FRAMES))
        clips = tuple(Video(str(k), "train", SIZE, frames[k : k + length]) for k in range(0, FRAMES, length))
        manifest = Manifest("toy", "toy", tmp_path, clips)
        estimate_data_set(manifest, OpticalFlowConfig(estimator=estimator, spans=[1]), tmp_path / "flow")
        places = [(clip, k) for clip in clips for k in range(len(clip.frames))][::stride]
        votes = [torch.from_numpy(np.stack([~mask, mask])).float() for mask in masks[::stride]]
        domain = Domain(manifest, tmp_path / "flow", SPACE, SIZE, ("train",))
        found = torch.stack(averaged_over_time(votes, domain, places, decay))
        torch.testing.assert_close(found.sum(1), torch.ones(len(places), *SIZE))
        return found[:, 1].numpy() > 0.5

    return average


def block(left, side=12):
    mask = np.zeros(SIZE, bool)
    mask[24 : 24 + side, left : left + side] = True
    return mask


def pan(wrong):
    """The frames and true masks of a moving camera, and masks with the thing at another place in one frame."""
    truth = [block(20 + SPEED * k) for k in range(FRAMES)]
    images = [np.roll(GROUND, SPEED * k, 1) for k in range(FRAMES)]
    return images, truth, [block(60) if k == wrong else mask for k, mask in enumerate(truth)]


@pytest.mark.parametrize(("wrong", "stride"), [(0, 1), (2, 1), (FRAMES - 1, 1), (2, 2)])
def test_the_other_frames_correct_a_mistake_also_across_unlabeled_ones(averaged, wrong, stride):
    images, truth, masks = pan(wrong)
    assert (averaged(images, masks, stride=stride) != truth[::stride]).sum() < 0.1 * truth[0].sum()


@pytest.mark.parametrize("options", [{"decay": 0}, {"length": 1}, {"estimator": "none"}])
def test_nothing_travels_without_the_optical_flow_of_the_stage(averaged, options):
    images, _, masks = pan(2)
    assert np.array_equal(averaged(images, masks, **options), masks)


def test_a_thing_that_is_too_small_and_fast_to_track_is_not_erased(averaged):
    masks = [block(5 + 20 * k, 3) for k in range(FRAMES)]
    assert np.array_equal(averaged([GROUND + np.uint8(30) * mask[..., None] for mask in masks], masks), masks)


def test_frames_that_are_mostly_not_tracked_do_not_overrule_each_other(averaged, monkeypatch):
    tracked = torch.zeros(1, 1, *SIZE, dtype=torch.bool)
    tracked[..., 20:40, :] = True
    monkeypatch.setattr("crossfade.data.estimate_optical_flow.forward_backward_validity", lambda *_: tracked)
    images, _, masks = pan(2)
    assert np.array_equal(averaged(images, masks), masks)
