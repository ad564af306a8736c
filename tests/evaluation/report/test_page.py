"""The page and comparison.md: self-contained, accessible, and safe against markup in names and notes."""

import base64
import json
import re
from html.parser import HTMLParser
from itertools import pairwise

import numpy as np
import pytest
from helpers.toy_report import CLASSES, COLORS, PUBLISHED, make, write

from crossfade.core.markdown import escape, sentence
from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.report import read_results, write_report
from crossfade.evaluation.report.page import _luminance, shade


def test_the_page_is_self_contained(tmp_path):
    text = (make(tmp_path, notes=["a <b>note</b>"]) / "index.html").read_text()
    sources = re.findall(r'(?:src|href)="([^"]*)"', text)
    assert sources
    assert all(source.startswith("data:") for source in sources)
    assert "http" not in re.sub(r"base64,[A-Za-z0-9+/=]+", "", text)
    for source in sources:
        if ";base64," in source:
            base64.b64decode(source.split(",", 1)[1], validate=True)
    assert "a &lt;b&gt;note" in text
    assert "data:video/mp4" in text
    assert "60 ± 1 %" in text


class Outline(HTMLParser):
    """What a screen reader relies on: headings, alternative texts, captions, and labels that exist."""

    def __init__(self) -> None:
        super().__init__()
        self.levels, self.ids, self.labels, self.images, self.lang = [], [], [], [], None
        self.tables = self.captions = 0

    def handle_starttag(self, tag, attrs):
        values = dict(attrs)
        if re.fullmatch(r"h[1-6]", tag):
            self.levels.append(int(tag[1]))
        self.ids += [values["id"]] if "id" in values else []
        self.labels += [values["aria-labelledby"]] if "aria-labelledby" in values else []
        self.images += [values.get("alt")] if tag == "img" else []
        self.tables += tag == "table"
        self.captions += tag == "caption"
        self.lang = values.get("lang") if tag == "html" else self.lang


def test_the_page_is_accessible(tmp_path):
    outline = Outline()
    outline.feed((make(tmp_path, published=PUBLISHED) / "index.html").read_text())
    assert outline.lang == "en"
    assert outline.levels[0] == 1
    assert outline.levels.count(1) == 1
    assert all(after <= before + 1 for before, after in pairwise(outline.levels))
    assert outline.images
    assert all(outline.images)
    assert outline.tables == outline.captions > 3
    assert len(outline.ids) == len(set(outline.ids))
    assert set(outline.labels) <= set(outline.ids)


@pytest.mark.parametrize("fraction", np.linspace(0, 1, 21))
def test_heat_cells_have_enough_contrast(fraction):
    style = shade(fraction)
    r, g, b = map(int, re.search(r"rgb\((\d+),(\d+),(\d+)\)", style).groups())
    ink = np.array([255.0] * 3) if style.endswith("#fff") else np.zeros(3)
    darker, lighter = sorted((_luminance(np.array([r, g, b], float)), _luminance(ink)))
    assert (lighter + 0.05) / (darker + 0.05) >= 4.5


HOSTILE = "<script>alert(1)</script> | **bold** [link](http://x) `code` \n# heading"


def test_names_and_notes_cannot_inject_markup(tmp_path):
    notes = [HOSTILE]
    found, evaluations = write(tmp_path, {"source_only": {0: 0.3}, "a|b*c*<i>": {0: 0.4}})
    (found / "gone").mkdir()
    (found / "gone" / "seed-0.json").write_text(json.dumps({"left_out": HOSTILE}))
    space, folder = LabelSpace("toy3", CLASSES, COLORS, {}), tmp_path / "report"
    write_report(read_results("toy", found, notes=notes, title=HOSTILE), evaluations, folder, space)
    page = (folder / "index.html").read_text()
    assert page.count("<script>") == 1
    assert "<i>" not in page.replace('<i style="background', "")
    assert "&lt;script&gt;alert(1)&lt;/script&gt;" in page
    text = (folder / "comparison.md").read_text()
    assert "<script>" not in text.replace("\\<script\\>", "")
    assert "| a\\|b\\*c\\*\\<i\\> |" in text
    headings = [line for line in text.splitlines() if line.startswith("# ")]
    assert len(headings) == 1
    tables = [line for line in text.splitlines() if line.startswith("|")]
    assert len({line.replace("\\|", "").count("|") for line in tables[:4]}) == 1


@pytest.mark.parametrize(
    "text, escaped",
    [
        ("source_only", "source_only"),
        ("_private_ __init__", r"\_private\_ \_\_init\_\_"),
        ("a\nb|c", r"a b\|c"),
        ("# not a heading", r"\# not a heading"),
        ("1. no list", r"1\. no list"),
        ("2.5 frames/s & <more>", r"2.5 frames/s \& \<more\>"),
    ],
)
def test_markdown_is_escaped(text, escaped):
    assert escape(text) == escaped


def test_sentences_keep_their_code():
    assert sentence("`a_*b*` is *not* bold, `c` either") == r"`a_*b*` is \*not\* bold, `c` either"
    assert sentence("one ` alone") == r"one \` alone"
