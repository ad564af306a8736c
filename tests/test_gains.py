"""The plot of all pairs, from a work folder and from the manual's table."""

from pathlib import Path
from xml.etree import ElementTree

import pytest

from benchmarks.gains import BLUE, LEFT, ORANGE, RIGHT, Outcome, main, plot, read_table, read_work
from benchmarks.pairs import PAIRS
from crossfade.core.errors import UserError
from crossfade.core.files import write_json

DOCS = Path(__file__).parents[1] / "docs"


def test_the_figure_of_the_manual_shows_its_table():
    is_current = (DOCS / "images/gains.svg").read_text(encoding="utf-8") == plot(read_table(DOCS / "results.md"))
    assert is_current, "run `python -m benchmarks.gains docs/results.md docs/images/gains.svg`"


def test_the_manual_and_the_benchmark_agree_on_which_pairs_are_blind():
    assert [each.pair for each in read_table(DOCS / "results.md") if each.is_blind == PAIRS[each.pair].tuned] == []


def test_only_default_runs_with_both_rows_count(tmp_path, capsys):
    scores = {"desk-control-0": 20, "desk-control-1": 30, "desk-adapted-0": 60, "desk-adapted-1": 70}
    scores |= {"desk-adapted-2": 0, "desk-adapted-tune-0": 0, "desk-control-tune-0": 0, "walls-adapted-0": 0}
    scores |= {"eyes-control-0": 50.02, "eyes-adapted-0": 50, "octa-control-0": 80, "octa-adapted-0": 79}
    for name, score in scores.items():
        write_json(tmp_path / f"{name}.json", {"miou": score})
    assert {each.pair: each.gain for each in read_work(tmp_path)} == {"desk": 40, "eyes": 0, "octa": -1}
    main([str(tmp_path), str(tmp_path / "gains.svg")])
    assert capsys.readouterr().out == "Median gain: +0.0 mIoU. Pairs that lose: 1 of 3.\n"


def test_dots_stand_at_the_adapted_scores_and_blind_pairs_are_marked():
    svg = ElementTree.fromstring(plot([Outcome("a", 60, 50, True), Outcome("b", 70, 100, False)]))
    dots = [(float(dot.get("cx")), dot.get("fill")) for dot in svg.findall("{*}circle")]
    assert dots[-2:] == [(RIGHT, BLUE), (LEFT, ORANGE)]
    assert {"a (blind)", "−10.0", "b", "+30.0"} <= set(svg.itertext())


@pytest.mark.parametrize(
    ("results", "out", "said"),
    [("none", "a.svg", "has no pair"), ("page.md", "a.svg", "desk lacks a score"), ("a.svg", "page.md", "is an SVG")],
)
def test_mistakes_are_named(tmp_path, results, out, said):
    (tmp_path / "page.md").write_text("| pair | tuned here | control | adapted |\n|-|-|-|-|\n| desk | vote | | 1 |\n")
    with pytest.raises(UserError, match=said):
        main([str(tmp_path / results), str(tmp_path / out)])
