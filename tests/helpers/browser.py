"""Drive the page of a review or a lesson in Chromium."""

import shutil
from contextlib import contextmanager

import pytest

CHROMIUM = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)


@contextmanager
def open_browser():
    """Start Chromium, or skip the test."""
    playwright = pytest.importorskip("playwright.sync_api")
    if CHROMIUM is None:
        pytest.skip("no browser: install the package chromium")
    with playwright.sync_playwright() as driver:
        started = driver.chromium.launch(executable_path=CHROMIUM, args=["--disable-gpu"])
        yield started
        started.close()


def visit(browser, server, **options):
    """Open the page; also return the list of its errors and of its requests to anywhere else."""
    page, problems = browser.new_page(**options), []
    page.on("console", lambda message: problems.append(message.text) if message.type == "error" else None)
    page.on("pageerror", lambda error: problems.append(str(error)))
    page.on("request", lambda request: None if request.url.startswith(server.address) else problems.append(request.url))
    page.goto(server.address)
    settle(page)
    return page, problems


def settle(page):
    page.wait_for_selector("body[aria-busy=false]")


def press(page, key):
    page.keyboard.press(key)
    settle(page)
