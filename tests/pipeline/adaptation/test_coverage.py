"""The rule of `crossfade pick` prefers frames that are uncertain, typical, and unlike those that are chosen."""

import pytest
import torch

from crossfade.pipeline.adaptation.coverage import FramePatches, most_covering

pytestmark = pytest.mark.slow


def frames(*scenes):
    """Make a frame for each (number of its scene, uncertainty). Frames of one scene differ only by noise."""
    generator, made = torch.Generator().manual_seed(0), []
    for scene, uncertainty in scenes:
        features = 0.02 * torch.randn(16, 4, 4, generator=generator)
        features[scene] += 1
        probabilities = torch.tensor([1 - uncertainty / 2, uncertainty / 2])[:, None, None].expand(2, 8, 8)
        made.append(FramePatches.of(features, probabilities))
    return made


def chosen(scenes, count, labeled=()):
    return [scenes[k][0] for k in most_covering(frames(*scenes), count, frames(*labeled))]


def test_uncertainty_is_one_minus_the_margin():
    patches = FramePatches.of(torch.ones(4, 1, 1), torch.tensor([0.1, 0.6, 0.3])[:, None, None])
    assert patches.uncertainty.item() == pytest.approx(0.7)


def test_uncertain_scenes_come_first_and_each_only_once():
    assert chosen([(0, 0.1)] * 3 + [(1, 0.9)] * 3 + [(2, 0.4)] * 3, 3) == [1, 2, 0]


def test_a_common_scene_counts_more_than_one_odd_frame():
    assert chosen([(0, 1.0)] + [(1, 0.4)] * 5, 1) == [1]


def test_a_scene_that_is_labeled_already_is_passed_over():
    assert chosen([(0, 0.9)] * 3 + [(1, 0.3)] * 3, 1, labeled=[(0, 0.9)]) == [1]


def test_identical_frames_without_uncertainty_are_each_chosen_once():
    assert sorted(most_covering(frames((0, 0.0)) * 3, 3)) == [0, 1, 2]
