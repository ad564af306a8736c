"""The page of a review, driven in Chromium."""

import pytest
from helpers.browser import open_browser, press, settle, visit
from helpers.toy_review import CLASSES, served, toy_predictions

from crossfade.review.estimate import MIN_ANSWERS
from crossfade.review.session import Review
from crossfade.teachers.answers.file import read_answers

pytestmark = pytest.mark.slow

axe = pytest.importorskip("axe_core_python.sync_playwright")

ZOOM = "document.getElementById('zoom').toDataURL()"
KEYS = "rims"
"""The keys of the toy classes: an initial if it is free, and else a later letter."""


@pytest.fixture(scope="module")
def browser():
    with open_browser() as started:
        yield started


def labels(review):
    return [answer.label for answer in read_answers(review.file)]


def test_a_review_by_keyboard(browser, tmp_path):
    predictions, truth = toy_predictions(tmp_path, name="<i>drive.mp4")
    review = Review(predictions, tmp_path)
    with served(review) as (server, thread):
        page, problems = visit(browser, server)
        assert page.locator("#classes span").all_inner_texts() == [*CLASSES]
        assert page.locator("#classes kbd").all_inner_texts() == [*KEYS]
        assert page.inner_text("#place").startswith("<i>drive.mp4, frame ")

        first = page.evaluate(ZOOM)
        press(page, "0")
        assert labels(review) == [None]
        assert page.evaluate(ZOOM) != first
        press(page, "Backspace")
        assert (labels(review), page.evaluate(ZOOM)) == ([], first)

        for point in review.points[: MIN_ANSWERS + 5]:
            press(page, KEYS[truth[point]])
        assert labels(review) == [CLASSES[truth[point]] for point in review.points[: MIN_ANSWERS + 5]]
        assert page.inner_text("#result") == review.estimate().sentence("<b>new</b>", "old")
        assert page.is_visible("#range")

        press(page, "Escape")
        thread.join(30)
        assert not thread.is_alive()
        assert page.inner_text("h1").startswith("The review is finished")
        assert problems == []


def test_zoom_and_video_return_to_the_marked_frame(browser, tmp_path):
    with served(Review(toy_predictions(tmp_path)[0], tmp_path)) as (server, _):
        page, problems = visit(browser, server, bypass_csp=True)  # for the test's own scripts
        marked = page.evaluate(ZOOM)
        for keys in (["+", "-"], ["Space"]):
            page.keyboard.press(keys[0])
            page.wait_for_function(f"marked => {ZOOM} !== marked", arg=marked)
            for key in keys[1:]:
                page.keyboard.press(key)
            page.wait_for_function(f"marked => {ZOOM} === marked", arg=marked)
        violations = axe.Axe().run(page, options={"reporter": "no-passes"})["violations"]
        assert [violation["id"] for violation in violations] == []
        assert problems == []


def test_many_classes_on_a_phone_and_a_server_that_has_ended(browser, tmp_path):
    classes = tuple(f"a_rather_long_name_of_class_{k}" for k in range(40))
    review = Review(toy_predictions(tmp_path, classes)[0], tmp_path)
    with served(review) as (server, _):
        page, problems = visit(browser, server, viewport={"width": 360, "height": 740}, has_touch=True)
        assert page.evaluate("document.documentElement.scrollWidth") <= 360
        page.tap("#classes button >> nth=7")
        settle(page)
        page.keyboard.type("/class_39")
        press(page, "Enter")
        assert (labels(review), problems) == ([classes[7], classes[39]], [])
    press(page, "0")
    assert "Your earlier answers are saved" in page.inner_text("#error")
