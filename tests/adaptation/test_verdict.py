"""The verdict on an adapted model, and the measures that are shown with it."""

import pytest

from crossfade.adaptation.report import Findings, Scores
from crossfade.adaptation.verdict import Verdict
from crossfade.review.estimate import Estimate


@pytest.mark.parametrize(
    ("gain", "words"), [(5.0, "better"), (2.5, "probably better"), (1.0, "no clear difference"), (-4.5, "worse")]
)
def test_a_verdict_from_answers_has_points(gain, words):
    verdict = Verdict.of_review(Estimate(gain, 4.0, 40))
    assert (verdict.words, verdict.deploy, verdict.points) == (words, "better" in words, f"{gain:+.1f} ± 4.0")
    assert "not checked" not in verdict.summary(verdict.deploy)


def test_the_flicker_of_a_report_is_shown_only_if_both_models_were_smoothed():
    known = {"frames": 8, "changed": 0.1, "agreement": None, "other_light": None, "source": None, "shrunk": []}
    assert Findings(**known, flicker=Scores(0.2, 0.1)).rows() == []
    assert Findings(**known, flicker=Scores(0.2, 0.1), smoothed=True).rows() == [
        ("flicker, both smoothed", "20.0", "10.0")
    ]
