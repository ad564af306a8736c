"""The estimate of how the distilled model does on new videos."""

from types import SimpleNamespace

import pytest

from crossfade.evaluation.tradeoff import Tradeoff, Unseen
from crossfade.pipeline.adaptation.unseen import filmed, videos_to_leave_out


@pytest.mark.parametrize(
    ("shown", "left_out", "compared"),
    [
        ([], [], set()),
        ([{0, 1}], [], set()),
        ([{0, 1}, {0, 1}], [1], {0, 1}),
        ([{0, 1}, {0, 1}, {0, 2}], [1], {0, 1}),
        ([{0, 1, 3}, {0, 1, 2}], [1], {0, 1}),
        ([{0, 1}, {0, 2}], [], set()),
        ([{0, 1}] * 9, [6, 7, 8], {0, 1}),
    ],
)
def test_videos_are_left_out_whose_classes_the_others_teach(shown, left_out, compared):
    assert videos_to_leave_out(dict(enumerate(shown))) == (left_out, compared)


def test_photos_are_no_videos():
    clips = [SimpleNamespace(name=name, frames=range(n)) for name, n in [("000-000000", 1), ("001-000008", 4)]]
    assert filmed(SimpleNamespace(videos=clips)) == {1}


def test_the_estimate_comes_last_and_says_how_far_each_class_falls():
    unseen = Unseen(["a.mp4", "b.mp4"], {"fish": (0.94, 0.41)})
    *_, absent, estimate = Tradeoff(8, {"fish": 0.9, "diver": None}, (5.0, 40.0), unseen).sentences()
    assert absent.startswith("Not compared")
    assert "trained without a.mp4 and 1 more." in estimate
    assert estimate.endswith("fish 41% (94%).")
