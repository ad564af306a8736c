"""The documentation site builds without a warning, has no broken link, and loads nothing from another server."""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest

pytestmark = pytest.mark.slow

PROJECT = Path(__file__).parents[2]
LOADS = {("script", "src"), ("link", "href"), ("img", "src"), ("video", "src"), ("source", "src"), ("iframe", "src")}
NOT_LOADED = {"canonical", "next", "prev", "alternate", "edit"}  # kinds of <link> that a browser does not load


class Page(HTMLParser):
    """What a page loads, what it links, and the ids that can be linked."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.loads: list[str] = []
        self.links: list[str] = []
        self.ids: set[str] = set()
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        values = dict(attrs)
        if values.get("id"):
            self.ids.add(values["id"])
        if tag == "a" and values.get("href"):
            self.links.append(values["href"])
        for name, value in attrs:
            if (tag, name) in LOADS and value and values.get("rel") not in NOT_LOADED:
                self.loads.append(value)


@pytest.fixture(scope="module")
def pages(site) -> dict[Path, Page]:
    return {path: Page(path.read_text()) for path in site.rglob("*.html") if path.name != "404.html"}


def test_every_page_of_the_navigation_is_built(site, pages):
    sources = {path.relative_to(PROJECT / "docs") for path in (PROJECT / "docs").rglob("*.md")}
    assert {path.relative_to(site) for path in pages} == {path.with_suffix(".html") for path in sources}


def test_every_link_leads_to_a_page_and_a_heading(pages):
    broken = []
    for path, page in pages.items():
        for link in [*page.links, *page.loads]:
            parts = urlsplit(link)
            if parts.scheme or parts.netloc:
                continue
            target = (path.parent / unquote(parts.path)).resolve() if parts.path else path
            known = pages[target].ids if target in pages else set()
            if not target.exists() or (parts.fragment and target in pages and unquote(parts.fragment) not in known):
                broken.append(f"{path.name}: {link}")
    assert not broken


def test_no_page_loads_from_another_server(site, pages):
    foreign = [f"{path.name}: {load}" for path, page in pages.items() for load in page.loads if urlsplit(load).netloc]
    assert not foreign
    styles = "".join(path.read_text() for path in site.rglob("*.css"))
    assert "url(http" not in styles
    assert "@import" not in styles


def test_the_search_index_finds_a_method(site):
    assert "masked image consistency" in (site / "search/search_index.json").read_text().lower()


def test_the_diagram_shows_the_stages_of_the_graph(monkeypatch):
    monkeypatch.syspath_prepend(PROJECT / "docs")
    sys.modules.pop("pictures", None)
    import pictures

    drawn = (PROJECT / "docs/images/pipeline.svg").read_text()
    assert drawn == pictures.pipeline_svg(), "run `python docs/pictures.py`"
