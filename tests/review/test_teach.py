"""`crossfade review`: the page in Chromium, and the training that follows it."""

import shutil
import threading
from pathlib import Path
from unittest.mock import Mock
from urllib.error import HTTPError

import numpy as np
import pytest
import torch
from helpers.browser import open_browser, press, settle, visit
from helpers.quick_adaptation import make_quick, pan, write_video
from helpers.small_adaptation import part
from helpers.tiny_sam import box, regions_of
from helpers.toy_review import ask

import crossfade as cf
from benchmarks.rows import persons
from crossfade.cli.main import main
from crossfade.core.errors import DownloadError, UserError
from crossfade.core.files import read_json, sha256, write_json
from crossfade.core.lease import this_process
from crossfade.media.video.reader import open_frames
from crossfade.pipeline.adaptation import teaching
from crossfade.pipeline.adaptation.teaching import open_lesson
from crossfade.review.lesson_server import LessonServer
from crossfade.teachers.answers.file import read_answers, write_answers
from crossfade.teachers.answers.marks import mask_from_text
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.regions.sam import RegionFinder

pytestmark = [pytest.mark.slow, pytest.mark.long]

CLASSES = ["water", "reef", "<b>fish</b>"]
ADAPT = ["adapt", "dive.mp4", "--classes", "classes.txt", "--out", "adapted", "--steps", "4", "--workers", "1"]
FILE = Path("adapted/answers.json")
THING, PART, MADE = box(0.25, 0.25, 0.75, 0.75), box(0.4, 0.4, 0.6, 0.6), box(0, 0.8, 0.5, 1)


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


@pytest.fixture
def outlined(monkeypatch):
    """Every frame has a thing with a less clear part, and every click makes one more region."""
    found = Regions(regions_of(THING, PART).logits, torch.tensor([0.9, 0.5]))
    monkeypatch.setattr(RegionFinder, "regions", lambda *_: found)
    monkeypatch.setattr(RegionFinder, "regions_at", lambda *_: regions_of(MADE))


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
        assert main(["review", folder]) == 0


def send(server, action, **body):
    known = ask(f"{server.address}state")
    return ask(f"{server.address}{action}", {"frame": known["lesson"]["frame"], "version": known["version"], **body})


def paint(server, finish=True):
    send(server, "answer", corners=[(0.1, 0.5), (0.9, 0.5)], label=1)
    if finish:
        send(server, "finish")


def weights():
    return [sha256(Path("adapted", part, "model.safetensors")) for part in (".", "models/teacher")]


def move(page, x, y, steps=1):
    frame = page.locator("#frame").bounding_box()
    page.mouse.move(frame["x"] + x * frame["width"], frame["y"] + y * frame["height"], steps=steps)


def mark(page, start, end=None):
    """Click, or draw a line."""
    move(page, *start)
    page.mouse.down()
    move(page, *(end or start), steps=4)
    page.mouse.up()
    settle(page)


def pixel(page, x, y):
    read = "(c, [x, y]) => [...c.getContext('2d').getImageData(x * c.width, y * c.height, 1, 1).data]"
    return page.locator("#frame").evaluate(read, [x, y])[:3]


def labels():
    return [each.label for each in read_answers(FILE)]


def test_the_page_paints_regions_and_every_mark_can_be_taken_back(monkeypatch, outlined):
    def is_last(region):
        return np.array_equal(mask_from_text(read_answers(FILE)[-1].region), region)

    def person(server):
        with open_browser() as browser:
            page, problems = visit(browser, server)
            assert page.inner_text("#question") == "What is inside the yellow outline?"
            mark(page, (0.5, 0.5))
            press(page, "w")
            assert is_last(THING)
            assert pixel(page, 0.5, 0.5) == server.state()["colors"][0]
            mark(page, (0.3, 0.3))
            press(page, "r")
            assert page.locator("#marks button").all_inner_texts() == ["Remove “reef”"]

            move(page, 0.5, 0.5)
            press(page, "ArrowDown")
            assert pixel(page, 102.5 / 256, 0.5) == [255, 230, 0]  # the outline of the part
            mark(page, (0.5, 0.52))
            press(page, "b")
            assert is_last(PART)

            page.click("text=Remove “reef”")
            settle(page)
            for key, expected in (("Control+z", CLASSES), ("Control+y", CLASSES[::2]), ("Control+z", CLASSES)):
                press(page, key)
                assert labels() == expected
            for key in ("Backspace", "Escape"):  # they drop a mark without a name, and nothing else
                mark(page, (0.1, 0.9), (0.4, 0.9))
                press(page, key)
                assert (labels(), server.finished, page.inner_text("#undone")[:4]) == (CLASSES, False, "Undo")

            page.locator("#new").press_sequentially("wreck")
            press(page, "Enter")
            mark(page, (0.1, 0.9))
            press(page, "e")
            assert is_last(MADE)
            press(page, "Escape")
            assert problems == []

    teach(monkeypatch, person)
    assert [*cf.load_model("adapted").classes] == labels() == [*CLASSES, "wreck"]
    assert cf.load_model("adapted/models/teacher").description["learned_from"]["wreck"] == "1 answer"
    taught = weights()
    assert (main(ADAPT), weights()) == (0, taught)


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

            question = max(server.lesson.taught().questions)
            press(page, "w")
            assert [(each.x, each.y, each.label) for each in read_answers(FILE)] == [(*question.corner, "water")]
            assert page.inner_text("#place") == first
            press(page, "0")
            assert page.inner_text("#place") != first  # two questions, and then the next frame
            press(page, "Backspace")
            press(page, "Backspace")
            assert (read_answers(FILE), page.inner_text("#place"), page.evaluate(overlays)) == ([], first, start)

            press(page, ".")
            for y in (0.2, 0.5, 0.8):
                mark(page, (0.1, y), (0.9, y))
            assert page.inner_text("#question") == "What are these 3 yellow marks?"
            press(page, "b")
            assert read_answers(FILE)[-1].stroke[-1] == pytest.approx((0.9, 0.8), abs=0.01)
            assert all(old != new for old, new in zip(start, page.evaluate(overlays), strict=True))

            page.click("#frames button:not([aria-current=true])")
            settle(page)
            mark(page, (0.25, 0.5))
            press(page, "r")
            assert pixel(page, 0.25, 0.5) == server.state()["colors"][1]
            last = read_answers(FILE)[-1]
            assert (last.x, last.y, last.stroke) == (pytest.approx(0.25, abs=0.01), pytest.approx(0.5, abs=0.01), ())
            assert page.inner_text("#result").startswith("4 answers correct the teacher. The last one changed ")
            press(page, "Escape")
            assert ("finished" in page.inner_text("#question"), problems) == (True, [])

    teach(monkeypatch, person)
    assert all(old != new for old, new in zip(before, weights(), strict=True))
    assert [each.taught for each in read_answers(FILE)] == [True] * 4
    assert "3 answers" in capsys.readouterr().out


def test_an_answer_that_changes_much_is_told_and_can_be_undone(monkeypatch):
    monkeypatch.setattr(RegionFinder, "regions", lambda *_: regions_of(box(0, 0, 1, 1)))

    def person(server):
        before = server.lesson.taught().labels
        counts = np.bincount(before.ravel(), minlength=len(CLASSES))
        with open_browser() as browser:
            page, problems = visit(browser, server)
            assert page.is_hidden("#large")
            mark(page, (0.5, 0.5))
            press(page, "wrb"[counts.argmin()])
            assert f"{CLASSES[counts.argmax()]} (from {counts.max() / counts.sum():.1%}" in page.inner_text("#changed")
            assert f"changed {(server.lesson.taught().labels != before).mean():.1%} of" in page.inner_text("#result")
            page.click("#revert")
            settle(page)
            assert (page.is_hidden("#large"), labels(), problems) == (True, [], [])
            assert np.array_equal(server.lesson.taught().labels, before)

    teach(monkeypatch, person)


def test_finishing_gives_what_the_same_command_gives_also_from_another_folder(monkeypatch, tmp_path, capsys):
    fitted = part("adapted", "teacher").joinpath("model.safetensors").stat().st_mtime_ns
    monkeypatch.chdir(tmp_path)
    teach(monkeypatch, paint, "copy/adapted")
    monkeypatch.chdir("copy")
    assert part("adapted", "uncorrected").joinpath("model.safetensors").stat().st_mtime_ns == fitted
    taught = weights()
    shutil.rmtree("adapted/artifacts")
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
        for body in (
            {"corners": []},
            {"corners": [(2, 0)]},
            {"corners": [(0, 0)], "frame": 4},
            {"label": 3},
            {"corners": [(0, 0)], "region": 99},
        ):
            with pytest.raises(HTTPError) as refused:
                send(server, "answer", **{"label": 0, **body})
            refused.value.close()

    teach(monkeypatch, person)
    assert read_answers(FILE) == []


def test_only_the_lesson_is_served_and_only_with_the_token(monkeypatch):
    def person(server):
        assert server.server_address[0] == "127.0.0.1"
        assert ask(f"{server.address}frames/0.jpg").startswith(b"\xff\xd8")
        root = server.address.removesuffix(f"{server.token}/")
        for address, body, status in (
            (root, None, 403),
            (f"{root}state", None, 403),
            (f"{root}{server.token[:-1]}/finish", {}, 403),
            (f"{server.address}answers.json", None, 404),
            (f"{server.address}../dive.mp4", None, 404),
            (f"{server.address}frames/9.jpg", None, 404),
            (f"{server.address}answer", [], 400),
        ):
            with pytest.raises(HTTPError) as refused:
                ask(address, body)
            refused.value.close()
            assert refused.value.code == status, address
        with pytest.raises(UserError, match="choose another --port"):
            LessonServer(server.lesson, server.server_port)

    teach(monkeypatch, person)


def test_on_a_cluster_the_command_names_a_tunnel(monkeypatch, capsys):
    monkeypatch.setenv("SLURM_JOB_ID", "1")
    ports = []
    teach(monkeypatch, lambda server: ports.append(server.server_port))
    assert f"ssh -N -L {ports[0]}:127.0.0.1:{ports[0]} " in capsys.readouterr().out


def test_the_browser_is_opened_without_the_token_in_its_command(monkeypatch):
    opened = []

    def browse(uri):
        file = Path(uri.removeprefix("file://"))
        opened.append((file, file.read_text(), file.parent.stat().st_mode & 0o077))

    (home := Path("home").absolute()).mkdir()
    (home / f"crossfade-review.{this_process()}0.killed").mkdir()
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("DISPLAY", ":0")
    for name in ("SSH_CONNECTION", "SLURM_JOB_ID"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("webbrowser.open", browse)
    teach(monkeypatch, lambda server: send(server, "finish"))
    ((file, redirect, rights_of_others),) = opened
    assert ("url=http://127.0.0.1:" in redirect, rights_of_others) == (True, 0)
    assert (file.parent.parent, file.parent.name.startswith(".")) == (home, False)  # where a snap can read it
    assert not [*home.glob("crossfade-*")]


def test_many_classes_on_a_phone_and_a_server_that_has_ended(monkeypatch):
    classes = [f"a_rather_long_name_of_class_{k}" for k in range(40)]
    with open_browser() as browser:
        visited = []

        def person(server):
            for name in classes:
                server.lesson.add_class(name)
            page, problems = visit(browser, server, viewport={"width": 360, "height": 740}, has_touch=True)
            visited.append(page)
            assert page.evaluate("document.documentElement.scrollWidth") <= 360
            page.keyboard.type("/class_39")
            press(page, "Enter")
            assert (labels(), problems) == ([classes[39]], [])

        teach(monkeypatch, person)
        press(visited[0], "0")
        assert "Your earlier answers are saved" in visited[0].inner_text("#error")


def test_an_answer_of_a_stored_review_is_shown_and_can_be_removed():
    open_lesson(Path("adapted")).answer(0, [(0.5, 0.5)], "reef")
    write_answers(FILE, [each.model_copy(update={"review": "0123456789ab"}) for each in read_answers(FILE)])
    lesson = open_lesson(Path("adapted"))
    (answer,) = lesson.taught().own
    lesson.remove(answer)
    assert labels() == []


def test_the_doubts_of_a_vote_are_asked_first_and_once_even_if_nobody_can_tell(outlined):
    file, places = part("adapted", "labels").joinpath("labels.json"), open_lesson(Path("adapted")).places
    doubts = [[places[frame][0].name, places[frame][1], x, 0.25] for frame, x in ((2, 0.2), (0, 0.4), (2, 0.8))]
    write_json(file, read_json(file) | {"doubts": doubts})
    persons.answer_until(lesson := open_lesson(Path("adapted")), [np.array([[1, 255]], np.uint8)] * 4, 3, 0)
    assert [(lesson.frame_of(each), each.x) for each in lesson.taught().own] == [(2, 0.2), (0, 0.4), (2, 0.8)]
    assert not lesson.taught().doubts_elsewhere(1)


def test_no_question_paints_over_an_answer(outlined):
    lesson = open_lesson(Path("adapted"))
    assert lesson.taught().questions[0].region == 0
    lesson.answer(0, [(0.5, 0.5)], "reef", PART)
    assert lesson.taught().questions[0].region is None


@pytest.mark.parametrize(
    ("truth", "expected", "is_warned"), [([[1, 1]], "reef", False), ([[1, 1]], "reef", True), ([[0, 1]], None, False)]
)
def test_a_simulated_person_names_a_region_of_one_class_and_errs_unless_warned(
    outlined, monkeypatch, truth, expected, is_warned
):
    monkeypatch.setattr("crossfade.teachers.answers.lesson.changed_classes", lambda *_: "reef" * is_warned)
    monkeypatch.setattr(persons, "WRONG_EVERY", 4)
    monkeypatch.setattr(persons, "QUESTIONS_PER_FRAME", 1)
    persons.answer_until(open_lesson(Path("adapted")), [np.array(truth, np.uint8)] * 4, 4, 0)
    assert labels().count(expected) == 3 + is_warned


def test_answers_last_through_a_trimmed_video_further_footage_and_new_names(monkeypatch, caplog):
    lesson = open_lesson(Path("adapted"))
    for frame in (1, 2, 3):
        lesson.answer(frame, [(0.5, 0.5)], "reef", THING)
    write_video("trimmed", [*open_frames(Path("dive.mp4"))][1:])
    write_video("more.mp4", pan(1, 36))
    Path("classes.txt").write_text("coral = Reef\nwater")
    assert main(["adapt", "more.mp4", "trimmed", *ADAPT[2:]]) == 0
    assert "3 answers" in cf.load_model("adapted/models/teacher").description["learned_from"]["coral"]
    lesson = open_lesson(Path("adapted"))
    assert len({*map(lesson.frame_of, lesson.taught().own)} - {None}) == 3

    monkeypatch.setattr("crossfade.pipeline.in_process.run_stage", Mock(side_effect=UserError("stopped")))
    Path("classes.txt").write_text("coral\nwater")
    assert main(ADAPT) == 2
    assert '"NEW = reef"' in caplog.text
    assert "has learned from 3 answers, and the new one will not" in caplog.text


@pytest.mark.parametrize("classes", ["background\nA\nB", "water\nA", "object\nA"])
def test_clicks_teach_classes_whose_names_say_nothing(classes, monkeypatch, capsys):
    Path("classes.txt").write_text(classes)
    assert main(ADAPT) == 0
    assert "only clicks can teach" in capsys.readouterr().out
    teach(monkeypatch, paint)
    assert cf.load_model("adapted/models/teacher").description["learned_from"]["A"] == "1 answer"


def test_a_class_is_not_added_twice_or_without_a_name():
    lesson = open_lesson(Path("adapted"))
    for name in ("Reef", "", "void"):
        with pytest.raises(UserError, match="choose another name"):
            lesson.add_class(name)


def test_without_sam_the_page_asks_about_points(monkeypatch, caplog):
    monkeypatch.setattr(teaching, "RegionFinder", Mock(side_effect=DownloadError("there is no network")))
    assert teaching.with_regions(Outlines(Mock(), None)).finder is None
    assert "points in place of regions, because there is no network" in caplog.text


@pytest.mark.parametrize(
    ("removed", "message"),
    [
        (part("adapted", "teacher").joinpath("model.safetensors"), "is damaged or missing: repeat crossfade adapt"),
        (part("adapted", "footage").joinpath("manifest.parquet"), "is damaged or missing: repeat crossfade adapt"),
    ],
)
def test_mistakes_are_said_before_the_first_click(removed, message, capsys):
    Path(removed).unlink()
    assert main(["review", "adapted", "--teach"]) == 2
    assert message in capsys.readouterr().err
