"""`crossfade review --teach`: the page in Chromium, and the training that follows it."""

import shutil
import threading
from pathlib import Path
from urllib.error import HTTPError

import numpy as np
import pytest
from helpers.browser import open_browser, press, settle, visit
from helpers.quick_adaptation import make_quick, pan, write_video
from helpers.toy_review import ask

import crossfade as cf
from benchmarks import persons
from crossfade.adaptation.result import open_review
from crossfade.adaptation.teaching import open_lesson
from crossfade.cli.main import main
from crossfade.data.answers import read_answers
from crossfade.io.files import sha256
from crossfade.review.lesson_server import LessonServer

CLASSES = ["water", "reef", "<b>fish</b>"]
ADAPT = ["adapt", "dive.mp4", "--classes", "classes.txt", "--out", "adapted", "--steps", "4", "--workers", "1"]
FILE = Path("adapted/answers.json")


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    folder = tmp_path_factory.mktemp("place")
    write_video(folder / "dive.mp4", pan(0, 36))
    (folder / "classes.txt").write_text("\n".join(CLASSES))
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_quick(patch)
        assert main(ADAPT) == 0
    return folder


@pytest.fixture(autouse=True)
def copy(place, tmp_path, monkeypatch):
    """The video and its result in the current folder, on a machine without a display."""
    monkeypatch.chdir(shutil.copytree(place, tmp_path / "copy"))
    make_quick(monkeypatch)
    for name in ("DISPLAY", "WAYLAND_DISPLAY", "MLFLOW_TRACKING_URI"):
        monkeypatch.delenv(name, raising=False)


def teach(monkeypatch, person, folder="adapted"):
    """Run the command, while a person uses its server. One who does not finish presses Ctrl-C."""
    serve = LessonServer.serve_forever

    def with_person(server, **options):
        threading.Thread(target=serve, args=(server,), kwargs=options, daemon=True).start()
        try:
            person(server)
        finally:
            server.shutdown()
        if not server.finished:
            raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(LessonServer, "serve_forever", with_person)
        assert main(["review", folder, "--teach"]) == 0


def send(server, action, **body):
    known = ask(f"{server.address}state")
    return ask(f"{server.address}{action}", {"frame": known["lesson"]["frame"], "version": known["version"], **body})


def paint(server, finish=True):
    send(server, "answer", corners=[(0.1, 0.5), (0.9, 0.5)], label=1)
    if finish:
        send(server, "finish")


def weights():
    return [sha256(Path("adapted", part, "model.safetensors")) for part in (".", "models/teacher")]


def test_a_lesson_in_the_browser_changes_the_overlay_and_then_the_model(monkeypatch, capsys):
    before, overlays = weights(), "[...document.querySelectorAll('#frames canvas')].map((each) => each.toDataURL())"

    def person(server):
        axe = pytest.importorskip("axe_core_python.sync_playwright")
        with open_browser() as browser:
            page, problems = visit(browser, server)
            assert page.locator("#classes span").all_inner_texts() == CLASSES
            assert axe.Axe().run(page)["violations"] == []
            start, first = page.evaluate(overlays), page.inner_text("#place")
            assert len(start) == 4

            question = max(server.lesson.questions(server.lesson.correction()))
            press(page, "w")
            assert [(each.x, each.y, each.label) for each in read_answers(FILE)] == [(question.x, question.y, "water")]
            assert page.inner_text("#place") == first
            press(page, "0")
            assert page.inner_text("#place") != first  # two questions, and then the next frame
            press(page, "Backspace")
            press(page, "Backspace")
            assert (read_answers(FILE), page.inner_text("#place"), page.evaluate(overlays)) == ([], first, start)

            box = page.locator("#frame").bounding_box()
            for y in (0.2, 0.5, 0.8):
                page.mouse.move(box["x"] + 0.1 * box["width"], box["y"] + y * box["height"])
                page.mouse.down()
                page.mouse.move(box["x"] + 0.9 * box["width"], box["y"] + y * box["height"], steps=4)
                page.mouse.up()
                assert page.inner_text("#question") == "What is under the line?"
                press(page, "b")
            assert read_answers(FILE)[-1].stroke[-1] == pytest.approx((0.9, 0.8), abs=0.01)
            assert all(old != new for old, new in zip(start, page.evaluate(overlays), strict=True))

            page.click("#frames button:not([aria-current=true])")
            settle(page)
            page.click("#frame", position={"x": box["width"] / 4, "y": box["height"] / 2})
            press(page, "r")
            last = read_answers(FILE)[-1]
            assert (last.x, last.y, last.stroke) == (pytest.approx(0.25, abs=0.01), pytest.approx(0.5, abs=0.01), ())
            assert page.inner_text("#result") == "4 answers correct the teacher."
            press(page, "Escape")
            assert ("finished" in page.inner_text("#question"), problems) == (True, [])

    teach(monkeypatch, person)
    assert all(old != new for old, new in zip(before, weights(), strict=True))
    assert [each.taught for each in read_answers(FILE)] == [True] * 4
    assert "3 answers" in capsys.readouterr().out
    assert open_review(Path("adapted")).answers() == []  # they do not judge


def test_finishing_gives_what_the_same_command_gives_also_from_another_folder(monkeypatch, tmp_path, capsys):
    fitted = Path("adapted/.work/teacher/model.safetensors").stat().st_mtime_ns
    monkeypatch.chdir(tmp_path)
    teach(monkeypatch, paint, "copy/adapted")
    monkeypatch.chdir("copy")
    assert Path("adapted/.work/uncorrected_teacher/model.safetensors").stat().st_mtime_ns == fitted
    taught = weights()
    shutil.rmtree("adapted/.work")
    assert main(ADAPT) == 0
    assert weights() == taught
    teach(monkeypatch, lambda server: send(server, "finish"))
    assert "There is nothing new to learn" in capsys.readouterr().out


def test_undoing_all_answers_brings_the_first_model_back(monkeypatch):
    before = weights()
    teach(monkeypatch, paint)
    teach(monkeypatch, lambda server: (send(server, "undo"), send(server, "finish")))
    assert weights() == before


def test_ctrl_c_keeps_the_answers_and_trains_nothing(monkeypatch, capsys):
    before = weights()
    teach(monkeypatch, lambda server: paint(server, finish=False))
    assert (weights(), len(read_answers(FILE))) == (before, 1)
    assert "run this command again and press Finish" in capsys.readouterr().out


def test_an_adaptation_of_a_loaded_model_says_how_to_go_on(monkeypatch, capsys):
    cf.adapt(cf.load_model("adapted"), "dive.mp4", out="again", steps=2)
    teach(monkeypatch, paint, "again")
    assert capsys.readouterr().out.count("repeat the command or the call of crossfade.adapt") == 2


def test_outdated_and_invalid_requests_change_nothing(monkeypatch):
    def person(server):
        assert send(server, "answer", corners=[(0.5, 0.5)], label=0, version="earlier")["outdated"]
        for body in ({"corners": []}, {"corners": [(2, 0)]}, {"corners": [(0, 0)], "frame": 4}, {"label": 3}):
            with pytest.raises(HTTPError) as refused:
                send(server, "answer", **{"label": 0, **body})
            refused.value.close()

    teach(monkeypatch, person)
    assert read_answers(FILE) == []


def test_no_point_is_asked_about_twice():
    lesson, asked = open_lesson(Path("adapted")), []
    for _ in range(20):
        _, frame, x, y = max(lesson.questions(lesson.correction()))
        lesson.answer(frame, [(x, y)], "reef")
        asked.append((frame, x, y))
    assert len({*asked}) == 20
    assert len({frame for frame, _, _ in asked}) > 1


@pytest.mark.parametrize("way", persons.PERSONS)
def test_a_simulated_person_answers_with_the_true_class_all_along_a_mark(way, monkeypatch):
    monkeypatch.setattr(persons, "WRONG_SHARE", 0.0)
    lesson, truth = open_lesson(Path("adapted")), np.tile(np.arange(3, dtype=np.uint8).repeat(40), (80, 1)).T
    persons.Person(lesson, [truth] * 4, way).answer_until(6)
    corners = [[(each.label, y) for _, y in ((each.x, each.y), *each.stroke)] for each in lesson.answers()]
    assert [*map(len, corners)] == [2 if way == "strokes" else 1] * 6
    assert all(label == CLASSES[int(3 * y)] for mark in corners for label, y in mark)


@pytest.mark.parametrize(
    ("words", "removed", "message"),
    [
        (["dive.mp4"], None, "give its folder alone"),
        (["--keep", "adapted"], None, "give its folder alone"),
        ([], "adapted/.work/teacher/model.safetensors", "is damaged or missing: repeat crossfade adapt"),
        ([], "adapted/.work/footage/manifest.parquet", "is damaged or missing: repeat crossfade adapt"),
    ],
)
def test_mistakes_are_said_before_the_first_click(words, removed, message, capsys):
    if removed:
        Path(removed).unlink()
    assert main(["review", "adapted", *words, "--teach"]) == 2
    assert message in capsys.readouterr().err
