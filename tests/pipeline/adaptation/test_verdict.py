"""The verdict on an adapted model, and the measures that are shown with it."""

from pathlib import Path

import pytest

from crossfade.core.files import read_json, write_json
from crossfade.evaluation.changes import ClassChange, Scores
from crossfade.pipeline.adaptation.report import Findings, Report
from crossfade.pipeline.adaptation.verdict import Verdict

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("gain", "words"), [(5.0, "better"), (2.5, "probably better"), (1.0, "no clear difference"), (-4.5, "worse")]
)
def test_a_verdict_from_labels_has_points(gain, words):
    verdict = Verdict(words.removeprefix("probably "), gain, 4.0, ("40 labeled frames",))
    assert (verdict.words, verdict.deploy, verdict.points) == (words, "better" in words, f"{gain:+.1f} ± 4.0")


def test_the_flicker_of_a_report_is_shown_only_if_both_models_were_smoothed():
    known = {"frames": 8, "changed": 0.1, "agreement": None, "source": None, "classes": []}
    assert Findings(**known, flicker=Scores(0.2, 0.1)).rows() == []
    assert Findings(**known, flicker=Scores(0.2, 0.1), smoothed=True).rows() == [
        ("flicker, both smoothed", "20.0", "10.0")
    ]


def findings(shares, steadiness, **more):
    classes = [
        ClassChange(name="background", shares=(0.98, 0.99), steadiness=(0.99, 0.99)),
        ClassChange(name="crack", shares=shares, steadiness=steadiness, source=0.02),
    ]
    return Findings(**{"frames": 8, "changed": 0.1, "agreement": None, "source": None, "classes": classes} | more)


@pytest.mark.parametrize(
    ("steadiness", "kept"),
    [
        ((0.69, 0.46), "source"),
        ((0.8, 0), "source"),
        ((0.78, 0.87), "adapted"),
        ((0.7, 0.65), "adapted"),
        ((0.3, 0), "adapted"),
    ],
)
def test_only_a_large_loss_of_steady_masks_speaks_for_the_pretrained_student(steadiness, kept):
    found = findings((0.02, 0.01), steadiness, pretrained=True)
    assert (found.favored, found.verdict.checked) == (kept, False)
    assert found.verdict.answer != "better"


def test_the_agreement_hides_no_class():
    found = findings((0, 0), None, agreement=(0.98, 0.994), left_out=["crack"])
    assert found.rows() == [("agreement with the teacher, 1 of 2 classes", "98.0", "99.4")]
    assert found.verdict.reasons[0].endswith("99.4%, without crack")
    missing, _, advice = found.warnings(Path("my result"))
    assert missing == "Hardly found by either model: crack (0.0%; source 2.0%)."
    assert "crossfade pick 'my result'" in advice


def test_findings_of_format_2_keep_their_shrunk_classes():
    shrunk = [{"name": "car", "shares": [0.1, 0.02], "teacher": 0.03}]
    found = Findings(frames=8, changed=0.1, agreement=[0.5, 0.6], other_light=[0.4, 0.5], source=None, shrunk=shrunk)
    assert found.verdict.reasons[1] == "shrunk: car (from 10.0% to 2.0%)"


def test_a_report_of_format_3_keeps_the_model_that_its_review_chose(tmp_path):
    found = findings((0.1, 0.02), None, pretrained=True, left_out=[])
    stored = found.model_dump(mode="json") | {"shrunk": [{"name": "crack", "shares": [0.1, 0.02]}], "other_light": None}
    review = {"predictions": "a", "review": {"gain": -5.0, "margin": 3.0, "answers": 40}}
    write_json(tmp_path / "report.json", {"format": 3, "findings": stored, "taught": "", "kept": "source"} | review)
    report = Report.read(tmp_path)
    assert (report.kept, report.findings, report.verdict.checked) == ("source", found, False)
    assert "The folder holds the control." in report.summary
    report.write(tmp_path)
    written = read_json(tmp_path / "report.json")
    assert {*review, "shrunk", "other_light"}.isdisjoint([*written, *written["findings"]])
    assert Report.read(tmp_path).findings == found
