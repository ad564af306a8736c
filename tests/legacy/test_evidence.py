"""The label-free scores that earlier programs compare two models by."""

import copy
import math
from dataclasses import replace

import pytest
import torch
from helpers.toy_training import ToyNetwork

from crossfade.data.clip import IGNORE
from crossfade.legacy.kept.estimator import decide
from crossfade.legacy.kept.evidence import ComparisonFrames, evidence, view
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork


@pytest.fixture
def start():
    """A network that tells red, green and blue apart."""
    network = VideoNetwork(ToyNetwork(), NoMemory()).eval()
    with torch.no_grad():
        for parameter in network.parameters():
            parameter.zero_()
        body, norm, _ = network.frame.body
        norm.weight.fill_(1.0)
        for color in range(3):
            body.weight[color, color, 1, 1] = 1.0
            network.frame.head[1].weight[color, color] = 20.0
    return network


@pytest.fixture
def frames():
    """Stripes of the three colors, whose labels are the colors."""
    labels = torch.arange(3).repeat_interleave(8).expand(2, 16, 24)
    images = torch.eye(3)[labels].permute(0, 3, 1, 2)
    return ComparisonFrames(images, images.clone(), labels)


def test_nothing_changes_between_equal_models(start, frames):
    found = evidence(view(start, frames), view(copy.deepcopy(start), frames))
    assert set(found.values()) == {0.0}
    assert decide(found).answer == "no clear difference"


def test_models_of_different_strides_are_compared(start, frames):
    one = view(start, frames)
    finer = replace(one, labels=one.labels.repeat_interleave(2, 1).repeat_interleave(2, 2))
    assert evidence(one, finer)["change"] == 0
    assert evidence(finer, one)["change"] == 0


def test_a_collapsed_class_shows_in_every_score_but_the_entropy(start, frames):
    adapted = copy.deepcopy(start)
    with torch.no_grad():
        adapted.frame.head[1].weight[0] = adapted.frame.head[1].weight[1] + adapted.frame.head[1].weight[0]
        adapted.frame.head[1].bias[0] = 5.0  # green is taken for red
    found = evidence(view(start, frames), view(adapted, frames))
    assert found["change"] == pytest.approx(1 / 3, abs=0.02)
    assert found["classes"] == pytest.approx(-1 / 3, abs=0.02)
    assert found["information"] < -0.3
    assert found["source"] < -0.3


def test_a_third_model_that_sees_nothing_in_common_is_left_out(start, frames):
    """The mIoU over no class is no number, and was shown as the estimated gain."""
    red = torch.zeros_like(frames.target)
    red[:, 0] = 1.0
    strange = replace(frames, target=red, reference=torch.ones_like(frames.labels))
    found = evidence(view(start, strange), view(copy.deepcopy(start), strange))
    assert "reference" not in found
    assert decide(found).gain == 0


def test_a_verdict_without_labels_has_no_points_of_miou():
    verdict = decide({"reference": 0.12, "source": -0.3})
    assert (verdict.deploy, verdict.checked, verdict.points) == (True, False, "not checked")
    assert verdict.summary(True).endswith("so the folder holds it. The gain in mIoU is not checked.")
    assert decide({"reference": 0.002}).answer == "no clear difference"
    assert decide({"source": -0.25}).answer == "worse"


@pytest.mark.parametrize("found", [{}, {"reference": math.nan, "source": math.nan}, {"source": math.inf}])
def test_a_verdict_is_never_nan(found):
    verdict = decide(found)
    assert (verdict.answer, verdict.gain, verdict.margin) == ("no clear difference", 0.0, 100.0)


def test_models_of_two_sizes_are_compared_on_the_same_frames(start, frames):
    seen = frames.seen_by(start)
    larger = seen.resized(tuple(2 * side for side in frames.target.shape[-2:]))
    assert torch.equal(larger.reference[:, ::2, ::2], seen.reference)
    assert torch.equal(larger.labels[:, ::2, ::2], seen.labels)
    small, large = view(start, seen), view(start, larger)
    assert large.labels.numel() == 4 * small.labels.numel()
    assert evidence(small, large)["change"] == 0  # the stripes are the same


def test_with_a_third_model_the_one_that_agrees_with_it_is_better(start, frames):
    """Even if the adapted model makes more errors on labeled frames."""
    adapted = copy.deepcopy(start)
    with torch.no_grad():
        adapted.frame.head[1].weight[0] = adapted.frame.head[1].weight[1] + adapted.frame.head[1].weight[0]
        adapted.frame.head[1].bias[0] = 5.0  # green is taken for red
    for third, answer in ((adapted, "better"), (start, "worse")):
        seen = frames.seen_by(third)
        assert seen.reference.shape == (2, 16, 24)
        found = evidence(view(start, seen), view(adapted, seen))
        assert found["source"] < -0.3
        verdict = decide(found)
        assert verdict.answer == answer
        assert verdict.reasons == (
            f"its agreement with a larger model changes by {verdict.gain:+.1f} percentage points",
        )


def test_a_third_model_has_no_say_where_the_start_model_sees_what_it_does_not_know(start, frames):
    """Here blue, which it takes for red. An adapted model that forgets blue would agree with it more."""
    third = copy.deepcopy(start)
    third.frame.unknown = (2,)
    with torch.no_grad():
        third.frame.head[1].weight[0] += third.frame.head[1].weight[2]
        third.frame.head[1].bias[0] = 5.0
    red, green, blue = (frames.labels == k for k in range(3))
    assert (frames.seen_by(third).reference[blue] == 0).float().mean() > 0.9
    seen = frames.seen_by(third, start=start).reference
    assert (seen[blue] == IGNORE).float().mean() > 0.9
    assert (seen[red | green] != IGNORE).float().mean() > 0.9


def test_an_earlier_program_decides_with_its_own_estimator():
    with pytest.warns(DeprecationWarning, match="crossfade review measures the gain"):
        from crossfade.adaptation.verdict import REASONS, Estimator

    known = Estimator(margin=2.0, scores={"source": 50.0, "mirrored": 10.0, "change": 10.0})
    same = {"source": 0.0, "mirrored": 0.0, "change": 0.0}
    better = decide(same | {"source": 0.02, "mirrored": 0.05}, known)
    # That mirrored frames are seen the same way proves nothing.
    assert (better.answer, better.deploy, round(better.gain, 2)) == ("better", True, 1.0)
    assert better.reasons == (REASONS["source"][0],)
    worse = decide(same | {"source": -0.1, "mirrored": -0.05, "change": 0.3}, known)
    assert (worse.answer, worse.deploy) == ("worse", False)
    assert worse.reasons == (REASONS["source"][1], REASONS["mirrored"][1])
    unclear = decide(same | {"source": -0.002}, known)
    assert (unclear.answer, unclear.deploy) == ("no clear difference", False)


def test_the_estimator_of_earlier_programs_decides_as_today():
    from crossfade.adaptation.verdict import estimator

    harmful = {"change": 0.4, "mirrored": 0.0, "source": -0.25}
    for found in (harmful, harmful | {"reference": 0.05}):
        earlier, today = decide(found, estimator("reference" in found)), decide(found)
        assert (earlier.answer, earlier.gain, earlier.points) == (today.answer, today.gain, "not checked")
