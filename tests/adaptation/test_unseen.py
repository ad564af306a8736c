"""The estimate of how the distilled model does on new videos."""

from types import SimpleNamespace

import pytest

from crossfade.adaptation.unseen import filmed, videos_to_leave_out
from crossfade.evaluation.tradeoff import Tradeoff, Unseen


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


@pytest.mark.parametrize(
    ("agreement", "said"),
    [
        (
            {"fish": 0.41, "diver": None},
            "On a.mp4 and 1 more, which a shorter trial was trained without, it is: fish 41%.",
        ),
        ({"fish": None}, "In new scenes, it can be far lower."),
    ],
)
def test_the_estimate_replaces_the_warning_if_a_class_was_compared(agreement, said):
    tradeoff = Tradeoff(8, {"fish": 0.9}, (5.0, 40.0), Unseen(["a.mp4", "b.mp4"], agreement))
    assert tradeoff.sentences()[1].endswith(f"fish 90%. {said}")
