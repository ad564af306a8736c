"""Every carrier of a memory reads its key frames, and every option of its training has an effect."""

import pytest
import torch
from helpers.toy_memory import SIZE, SPEED, as_clip, remembering_model, squares
from helpers.toy_network import toy_video
from helpers.toy_video import SPACE

from crossfade.core.errors import UserError
from crossfade.methods import build_method
from crossfade.methods.components.memory_examples import continuous_shots, ends_of
from crossfade.models.temporal.memory.carriers import CARRIERS
from crossfade.models.temporal.memory.light_branch import LightBranch
from crossfade.models.weight_files import module_hash

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("carrier", CARRIERS)
def test_a_carrier_brings_classes_that_only_the_key_frame_tells(carrier):
    memory, (frames, classes) = remembering_model([carrier], steps=1).network.memory, squares(5)
    key, *_, later = as_clip(frames, "").frames.unbind(1)
    renamed, motion = torch.from_numpy(classes + 1)[:, 4::8, 4::8], torch.ones(1, 3, 24, 32)
    motion[:, 0], motion[:, 1] = SPEED, 0  # four frames, at a quarter of the size
    empty = [*map(torch.zeros, memory.shapes(SIZE).values())]
    state = memory.remember(key, 20 * torch.eye(4)[renamed[:1]].permute(0, 3, 1, 2), *empty)
    assert [each.shape for each in state] == [each.shape for each in empty]
    without, found = (
        (memory.recall(later, motion, *each)[0].argmax(1) == renamed[4]).float().mean() for each in (empty, state)
    )
    assert without < 0.4 < 0.6 < found


def test_options_change_the_memory_and_never_the_frame_model():
    options = [{}, {}, {"temporal_weight": 1.0}, {"pair_weight": 1.0}, {"mixed": 1.0}]
    networks = [remembering_model(steps=2, **each).network for each in options]
    assert all(each.isfinite().all() for network in networks for each in network.parameters())
    assert len({module_hash(network.temporal) for network in networks}) == 4
    assert len({module_hash(network.frame) for network in networks}) == 1


@pytest.mark.parametrize(("option", "term"), [("temporal_weight", "temporal"), ("pair_weight", "pairs")])
def test_an_optional_loss_falls_when_it_is_trained(option, term):
    def loss(weight):
        network = remembering_model(**{option: weight}).network
        method = build_method("memory", network, SPACE.classes, **{option: 1.0})
        method.prepare(None, [as_clip(squares(4, seed)[0], str(seed)) for seed in (20, 21, 22)])
        torch.manual_seed(0)
        return sum(float(method.step(step, 4, None, None).terms[term].detach()) for step in range(4))

    assert 0 < loss(100.0) < 0.8 * loss(0.0)


def test_each_end_of_a_clip_has_its_motion_to_the_other():
    (shot,) = continuous_shots([as_clip(squares(4)[0], "")], 1)
    for end, sign in zip(ends_of(shot, [None, None], LightBranch()), (-1, 1), strict=True):
        moved = [float(each[0, 0].median()) for each in (end.motion, end.neighbor_motion, end.step)]
        assert moved == pytest.approx([sign * frames * SPEED / 8 for frames in (3, 2, 1)], abs=0.1)


def test_a_burst_among_photos_is_no_video():
    photos = [as_clip([squares(1, 4 * k + j)[0][0] for j in range(4)], str(k)) for k in range(5)]
    burst = as_clip(squares(4)[0], "burst")
    assert [len(continuous_shots([burst, *others], 9)) for others in (photos[:1], photos)] == [1, 0]


def test_another_network_is_refused():
    with pytest.raises(UserError, match="frozen_vit"):
        build_method("memory", toy_video("none"), [*"abcde"])
