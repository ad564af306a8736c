"""The difference between two models on the same frames: how certain it is, and what it is called."""

from dataclasses import replace

import numpy as np
import pytest

from crossfade.core.errors import UserError
from crossfade.evaluation.difference import Difference, difference, in_words, sentence
from crossfade.evaluation.result import Evaluation

PIXELS = 1000


def scored(hits, videos=None):
    """The evaluation of a model that is right on these shares, (N, K), of the pixels of N frames with K classes."""
    hits = np.asarray(hits)
    right = np.round(PIXELS * hits)
    wrong = np.roll(PIXELS - right, 1, axis=1)  # each class is taken for the next one
    counts = np.stack([right, np.full_like(right, PIXELS), right + wrong], 1)
    total = counts.sum(0)
    miou = float((total[0] / (total[1] + total[2] - total[0])).mean())
    names = videos or ["drive"] * len(hits)
    by_frame = list(zip(names, counts, strict=True))
    return Evaluation({"miou": miou}, np.zeros((3, 3)), ("a", "b", "c"), [], [], 8.0, by_frame=by_frame)


def drawn(rng, frames, better=0.0):
    """Two models on frames of different difficulty."""
    difficulty = rng.uniform(0.5, 0.9, (frames, 1))
    return [scored((difficulty + gain + rng.normal(0, 0.05, (frames, 3))).clip(0, 1)) for gain in (better, 0.0)]


def test_nine_of_ten_margins_contain_the_true_difference():
    rng = np.random.default_rng(0)
    truth = difference(*drawn(rng, 20_000, better=0.01)).gain
    assert truth > 1
    found = [difference(*drawn(rng, 20, better=0.01)) for _ in range(400)]
    assert np.mean([abs(one.gain - truth) <= one.margin for one in found]) == pytest.approx(0.9, abs=0.04)
    wrong = [one.gain < 0 for one in found if one.words in ("better", "probably better")]
    assert not any(wrong)


def test_frames_that_say_the_same_count_as_few():
    """Twenty frames of a moment are worth little more than one."""
    first, second = drawn(np.random.default_rng(1), 10)
    apart = difference(first, second)
    repeated = [replace(model, by_frame=[one for one in model.by_frame for _ in range(9)]) for model in (first, second)]
    often = difference(*repeated)
    assert often.units == 90
    assert often.gain == apart.gain
    assert often.margin > 0.75 * apart.margin  # 0.33 if each frame counted


def test_many_videos_are_left_out_as_a_whole():
    rng = np.random.default_rng(2)
    videos = [f"{k // 4}" for k in range(48)]
    found = difference(*(scored(rng.uniform(0.5, 0.9, (48, 3)), videos) for _ in range(2)))
    assert (found.units, found.unit) == (12, "clips")


def test_between_equal_models_there_is_no_difference():
    model = scored(np.full((5, 3), 0.8))
    found = difference(model, model)
    assert (found.gain, found.margin, found.words) == (0, 0, "no clear difference")
    nothing = [*model.by_frame, ("drive", np.zeros((3, 3)))]  # its label ignores every pixel
    assert difference(replace(model, by_frame=nothing), replace(model, by_frame=nothing)).units == 5
    with pytest.raises(UserError, match="label at least two"):
        difference(*[scored([[0.5, 0.5, 0.5]])] * 2)


@pytest.mark.parametrize(
    ("gain", "said"),
    [
        (2.5, "A is not clearly better or worse than B"),
        (3.7, "A is better than B"),
        (1.7, "A is not clearly better or worse than B"),
        (-2.5, "A is not clearly better or worse than B"),
        (-9.0, "A is worse than B"),
    ],
)
def test_a_difference_within_its_margin_is_not_clear(gain, said):
    found = Difference(gain, 3.6, 20, "frames")
    assert sentence("A", found.words, "B") == said
    assert in_words(gain, 3.6, clear=False) == "no clear difference"
