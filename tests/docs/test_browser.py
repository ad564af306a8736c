"""The site and a report in a real browser: no error, nothing from elsewhere, readable on a phone, accessible."""

import functools
import json
import os
import shutil
import threading
from collections.abc import Iterator
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

playwright = pytest.importorskip("playwright.sync_api")
axe = pytest.importorskip("axe_core_python.sync_playwright")

CHROMIUM = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(CHROMIUM is None, reason="no browser: install the package chromium"),
    pytest.mark.timeout(600),
]

PAGES = (
    "index.html",
    "simulator-to-table.html",
    "own-footage.html",
    "experiments.html",
    "params.html",
    "methods/index.html",
    "results.html",
    "reference/command-line.html",
    "reference/concepts.html",
    "reference/extensions.html",
    "contributing.html",
)
PLAYS = """video => new Promise(resolve => {
  const seen = () => resolve([video.readyState, video.currentTime, video.videoWidth]);
  video.muted = true;
  video.play().then(() => setTimeout(seen, 600), error => resolve([String(error), 0, 0]));
})"""
COLUMN = "(table, k) => [...table.tBodies[0].rows].map(row => row.cells[k].innerText.trim())"
LOST = """images => images.filter(image => {
  image.loading = 'eager';
  return image.complete && !image.naturalWidth;
}).map(image => image.src)"""


class Visit:
    """A page of the browser that remembers errors and requests."""

    def __init__(self, page) -> None:
        self.page = page
        self.errors: list[str] = []
        self.foreign: list[str] = []
        page.on("console", lambda message: self.errors.append(message.text) if message.type == "error" else None)
        page.on("pageerror", lambda error: self.errors.append(str(error)))
        page.on("request", lambda request: self._asked(request.url))

    def reset(self) -> None:
        """Leave the page, and forget what happened there."""
        self.page.goto("about:blank")
        self.page.unroute_all()
        self.page.emulate_media(color_scheme=os.environ.get("SCHEME", "light"))
        self.page.set_viewport_size({"width": 1280, "height": 900})
        self.errors.clear()
        self.foreign.clear()

    def _asked(self, url: str) -> None:
        if not url.startswith(("file:", "data:", "blob:", "http://127.0.0.1:")):
            self.foreign.append(url)

    def open(self, url: str) -> None:
        self.page.goto(url)

    def check(self) -> None:
        """Pictures are there, the page does not scroll sideways on a phone, and axe finds nothing serious."""
        found = axe.Axe().run(self.page, options={"reporter": "no-passes"})["violations"]
        serious = [
            (violation["id"], [node["html"][:200] for node in violation["nodes"]][:5])
            for violation in found
            if violation["impact"] in ("serious", "critical")
        ]
        assert serious == []
        self.page.set_viewport_size({"width": 390, "height": 800})
        wide = self.page.evaluate("document.documentElement.scrollWidth")
        self.page.set_viewport_size({"width": 1280, "height": 900})
        assert wide <= 390
        assert self.page.eval_on_selector_all("img", LOST) == []
        assert self.errors == []
        assert self.foreign == []


@pytest.fixture(scope="module")
def tab() -> Iterator[Visit]:
    """One for all tests, because a new one compiles the scripts of the theme and of axe again."""
    with playwright.sync_playwright() as driver:
        started = driver.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox", "--disable-gpu"])
        page = started.new_page()
        page.set_default_timeout(30_000)
        yield Visit(page)
        started.close()


@pytest.fixture
def visit(tab) -> Visit:
    tab.reset()
    return tab


@pytest.fixture(scope="module")
def address(site) -> Iterator[str]:
    """The site behind a server of this machine, so that search works as it does when the site is published."""
    handler = functools.partial(_Silent, directory=str(site))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


class _Silent(SimpleHTTPRequestHandler):
    def log_message(self, *_) -> None:
        """Requests are not printed."""


def empty_index(site) -> str:
    """For tests that search nothing: every page works through the whole index, which takes seconds."""
    return json.dumps(json.loads((site / "search/search_index.json").read_text()) | {"docs": []})


@pytest.mark.parametrize("name", PAGES)
def test_a_page_of_the_site(visit, address, site, name):
    visit.page.route("**/search_index.json", lambda route: route.fulfill(body=empty_index(site)))
    visit.open(address + name)
    visit.check()


def test_pages_open_from_the_file_system(visit, site):
    visit.page.route("**/search_index.js", lambda route: route.fulfill(body=f"var __index = {empty_index(site)}"))
    visit.open((site / "index.html").as_uri())
    visit.page.click(".md-content >> text=From videos to a model")
    assert visit.page.inner_text("h1").startswith("From videos to a model")
    assert visit.foreign == []


@pytest.mark.parametrize("served", [True, False])
def test_search_finds_a_page(visit, address, site, served):
    visit.open((address if served else f"{site.as_uri()}/") + "index.html")
    visit.page.fill(".md-search__input", "masked image consistency")
    visit.page.wait_for_selector(".md-search-result__link >> text=Methods", timeout=200_000)  # the index is built first
    assert visit.foreign == []


@pytest.fixture
def report(report) -> str:
    """The address of a report, made from small results."""
    return (report / "index.html").as_uri()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_a_report(visit, report, scheme):
    visit.page.emulate_media(color_scheme=scheme)
    visit.open(report)
    visit.check()


def test_videos_of_a_report_play(visit, report):
    visit.open(report)
    videos = visit.page.query_selector_all("video")
    assert videos
    for video in videos:
        ready, time, width = video.evaluate(PLAYS)
        assert ready in (2, 3, 4)
        assert time > 0
        assert width > 0


def test_tables_of_a_report_sort_on_click(visit, report):
    visit.open(report)
    table = visit.page.query_selector("table")
    heading = table.query_selector("thead th:nth-child(2) button")
    seen = []
    for _ in range(2):
        heading.click()
        column = table.evaluate("(table) => (" + COLUMN + ")(table, 1)")
        seen.append([float(cell.split()[0]) for cell in column])
    assert len(set(seen[0])) > 1
    assert sorted(map(tuple, seen)) == sorted([tuple(sorted(seen[0])), tuple(sorted(seen[0], reverse=True))])
