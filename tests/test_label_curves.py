"""The plot of accuracy against labeled frames, and the labels that a benchmark warps along a clip."""

from pathlib import Path

import cv2
import numpy as np
import pytest

from benchmarks.label_curves import COLUMNS, Curve, plot, read_curves
from benchmarks.rows.warping import warped
from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE

DOCS = Path(__file__).parents[1] / "docs"
HEAD = f"| {' | '.join(COLUMNS)} |\n|-|-|-|-|-|\n"


def test_the_figure_of_the_manual_shows_its_table():
    is_current = (DOCS / "images/labels.svg").read_text(encoding="utf-8") == plot(read_curves(DOCS / "results.md"))
    assert is_current, "run `python -m benchmarks.label_curves docs/results.md docs/images/labels.svg`"


def test_the_score_without_labels_follows_from_a_gain(tmp_path):
    (page := tmp_path / "page.md").write_text(HEAD + "| a | the object's IoU | 60 (−1.5) | 70 (+8.5) | |\n", "utf-8")
    assert read_curves(page) == [Curve("a, IoU", [61.5, 60, 70], None)]


@pytest.mark.parametrize(("text", "said"), [("", "has no table"), (HEAD + "| a | mIoU | 60 | | |\n", "a lacks")])
def test_mistakes_are_named(tmp_path, text, said):
    (tmp_path / "page.md").write_text(text)
    with pytest.raises(UserError, match=said):
        read_curves(tmp_path / "page.md")


def test_a_label_follows_a_pan_until_too_little_of_it_is_left():
    noise = np.random.default_rng(0).integers(0, 256, (24, 48, 3), np.uint8)
    scene, ids = cv2.resize(noise, (192, 96), interpolation=cv2.INTER_CUBIC), np.zeros((96, 192), np.uint8)
    ids[30:60, 50:80] = 1
    first, *others = (scene[:, left : left + 96].copy() for left in range(0, 48, 4))
    found = [*warped(ids[:, :96], first, others)]
    assert 3 <= len(found) <= 7
    assert (found[2] == ids[:, 12:108])[found[2] != IGNORE].mean() > 0.99
