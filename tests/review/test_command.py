"""`crossfade review` on a small adaptation: what it changes in the result, other footage, Ctrl-C and MLflow."""

import os
import shutil
import signal
import subprocess
import sys
import threading
from dataclasses import replace
from pathlib import Path

import pytest
from helpers.quick_adaptation import pan, write_video
from helpers.small_adaptation import make_small, write_pan
from helpers.toy_review import ask, toy_predictions

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.lease import this_process
from crossfade.media.video.moments import Moment
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation.report import Report
from crossfade.review.predictions import Predictions, fingerprint, predict_both
from crossfade.review.server import ReviewServer
from crossfade.teachers.answers.file import read_answers, write_answers
from crossfade.training.tracking.reviews import find_review

pytestmark = pytest.mark.slow

ADAPT = ["--out", "adapted", "--device", "cpu", "--workers", "1", "--force"]


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    folder = tmp_path_factory.mktemp("place")
    write_pan(folder / "drive.mp4", 36)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch)
        assert main(["adapt", "drive.mp4", *ADAPT]) == 0
    return folder


@pytest.fixture
def out(place, tmp_path, monkeypatch):
    """A copy of the adaptation in the current folder, on a machine without a display."""
    monkeypatch.chdir(tmp_path)
    for name in ("DISPLAY", "WAYLAND_DISPLAY", "MLFLOW_TRACKING_URI"):
        monkeypatch.delenv(name, raising=False)
    return Path(shutil.copytree(place / "adapted", "adapted"))


def review(monkeypatch, words, siding_with, count=40):
    """Run the command for a person who always names the class of the model (0) or the baseline (1), and finishes."""
    serve = ReviewServer.serve_forever

    def person(server):
        try:
            for k, point in enumerate(server.review.open_points()[:count]):
                label = int(server.review.predictions.labels[siding_with][point])
                ask(f"{server.address}answer", {"answers": k, "point": k, "label": label})
        finally:
            ask(f"{server.address}finish", {"answers": count})

    def with_person(server, **options):
        threading.Thread(target=person, args=(server,), daemon=True).start()
        serve(server, **options)

    with monkeypatch.context() as patch:
        patch.setattr(ReviewServer, "serve_forever", with_person)
        assert main(["review", *words]) == 0


def holds(out):
    """Which of its two models a result has in use."""
    weights = {name: module_hash(cf.load_model(out / "models" / name).network) for name in ("adapted", "source")}
    (name,) = [name for name in weights if weights[name] == module_hash(cf.load_model(out).network)]
    assert name == Report.read(out).kept
    return name


def test_only_frames_from_a_moment_of_one_video_are_called_one_scene(tmp_path):
    predictions, _ = toy_predictions(tmp_path)
    first, *others = predictions.moments
    assert predictions.short_span == pytest.approx(2.8, abs=0.1)
    photos = [moment._replace(video=str(tmp_path)) for moment in predictions.moments]
    for moments in ([first._replace(seconds=60.0), *others], [first._replace(video="other.mp4"), *others], photos):
        assert replace(predictions, moments=tuple(moments)).short_span is None


def test_the_answers_choose_the_model_and_the_user_can_choose_again(out, monkeypatch, capsys):
    page = (out / "index.html").read_text()
    assert "points of mIoU" not in page
    assert "<code>crossfade review adapted</code> checks the gain" in page
    assert all(name in page for name in ("agreement with the teacher", "scale consistency", "on the source", "flicker"))

    review(monkeypatch, ["adapted"], siding_with=1)
    said = capsys.readouterr().out
    assert "worse than the source model: -" in said
    assert "s of one video. To check other scenes" in said
    assert holds(out) == "source"
    page = (out / "index.html").read_text()
    assert f"({Report.read(out).verdict.points} points of mIoU), so the folder holds the source model." in page
    assert "not checked" not in page
    assert "data:video/mp4" in page

    assert main(["review", "adapted", "--keep", "adapted"]) == 0
    assert "but as requested the folder holds it" in (out / "index.html").read_text()
    review(monkeypatch, ["adapted"], siding_with=1, count=0)
    assert holds(out) == "adapted"

    report = Report.read(out)  # as a version with another estimator has written it
    report.model_copy(update={"review": replace(report.review, gain=-9.0, margin=1.0)}).write(out)
    review(monkeypatch, ["adapted"], siding_with=1, count=0)
    assert (holds(out), Report.read(out).review) == ("adapted", report.review)


def test_answers_that_have_taught_do_not_judge_the_next_model(out, place, monkeypatch):
    review(monkeypatch, ["adapted"], siding_with=0)
    assert Report.read(out).verdict.checked
    make_small(monkeypatch)
    assert main(["adapt", str(place / "drive.mp4"), *ADAPT]) == 0
    assert any(answer.taught for answer in read_answers(out / "answers.json"))
    assert not Report.read(out).verdict.checked
    assert "may flatter the adapted model" in (out / "index.html").read_text()  # there is one held-out clip


def test_two_models_on_other_footage_reach_mlflow(out, tmp_path, monkeypatch, capsys):
    """`tiny-random` has 11 classes, into which the 19 of the adapted model are merged."""
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path}/reviews.db")
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    write_pan(Path("other.mp4"), 12)
    review(monkeypatch, ["adapted", "other.mp4", "--beside", "tiny-random", "--frames", "2"], siding_with=0)
    assert "adapted is better than tiny-random: +" in capsys.readouterr().out
    assert len(Predictions.load(Path("review/predictions.npz")).classes) == 11
    assert (len(read_answers(Path("review/answers.json"))), Report.read(out).review) == (40, None)
    adapted, tiny = (fingerprint(cf.load_model(name)) for name in ("adapted", "tiny-random"))
    assert find_review(adapted, tiny)["gain"] == -find_review(tiny, adapted)["gain"] > 0
    assert find_review(adapted, adapted) is None


@pytest.mark.parametrize("has_pictures", [True, False])
def test_a_review_of_other_footage_goes_on_after_a_move(out, monkeypatch, capsys, has_pictures):
    def words(folder, video="other.mp4"):
        return ["adapted", f"{folder}/{video}", "--frames", "2", "--out", f"{folder}/review"]

    Path("before").mkdir()
    write_pan(Path("before/other.mp4"), 12)
    review(monkeypatch, words("before"), siding_with=0, count=5)
    if not has_pictures:
        stored, file = Predictions.load(Path("before/review/predictions.npz")), Path("before/review/answers.json")
        replace(stored, former_id=stored.id_by_paths).save(Path("before/review/predictions.npz"))
        change = {"picture": None, "review": stored.id_by_paths}
        write_answers(file, [each.model_copy(update=change) for each in read_answers(file)])
    Path("before").rename("after")
    video = Path("after/other.mp4").rename("after/renamed.mp4")
    capsys.readouterr()
    review(monkeypatch, words("after", video.name), siding_with=0, count=0)
    assert "answers:       5 on 2 frames" in capsys.readouterr().out
    write_video(video, pan(1))
    review(monkeypatch, words("after", video.name), siding_with=0, count=0)
    said = capsys.readouterr().out
    assert "5 answers are not counted, and stay in answers.json: 5 because they were given on other pictures" in said
    assert "answers:       0 on 2 frames" in said


def test_ctrl_c_on_a_cluster_loses_no_answer(out):
    command = [sys.executable, "-m", "crossfade.cli.main", "review", "adapted"]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, text=True, env=os.environ | {"SLURM_JOB_ID": "1"},
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # shells ignore it in background jobs
    ) as process:  # fmt: skip
        try:
            address = process.stdout.readline().split()[-1]
            port = address.split(":")[2].split("/")[0]
            assert f"ssh -N -L {port}:127.0.0.1:{port} " in process.stdout.readline()
            ask(f"{address}answer", {"answers": 0, "point": 0, "label": 0})
        finally:
            process.send_signal(signal.SIGINT)
        assert "the same command continues this review" in process.stdout.read()
    assert process.returncode == 0
    assert [answer.label for answer in read_answers(out / "answers.json")] == ["road"]


def test_the_browser_is_opened_without_the_token_in_its_command(out, monkeypatch):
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
    review(monkeypatch, ["adapted"], siding_with=0, count=2)
    ((file, redirect, rights_of_others),) = opened
    assert ("url=http://127.0.0.1:" in redirect, rights_of_others) == (True, 0)
    assert (file.parent.parent, file.parent.name.startswith(".")) == (home, False)  # where a snap can read it
    assert not [*home.glob("crossfade-*")]


def test_outputs_of_one_name_are_one_class(place):
    model = replace(cf.load_model("tiny-random"), classes=("road", "sky", *["road"] * 9))
    predictions = predict_both(("a", "b"), (model, model), [Moment(str(place / "drive.mp4"), 0.0)], 12.0, "cpu")
    assert (predictions.classes, predictions.labels.max() <= 1) == (("road", "sky"), True)


def test_mistakes_in_the_command_are_explained(out, place, capsys):
    video = str(place / "drive.mp4")
    for words, sentence in (
        (["street-lite0"], "crossfade review MODEL VIDEO --beside MODEL"),
        (["adapted", "--out", "elsewhere"], "leave out --out"),
        (["adapted", "--frames", "3"], "--frames counts frames of the videos"),
        (["adapted", video, "--frames", "9999"], "at most 200"),
        (["adapted", video, "--keep", "source"], "--keep chooses between"),
        (["adapted", video, "--out", "adapted"], "is not the folder of an earlier review"),
        (["adapted", "absent.mp4"], "there is nothing at absent.mp4"),
    ):
        assert main(["review", *words]) == 2
        assert sentence in capsys.readouterr().err
    assert main(["review", "adapted", "--beside", "adapted/models/adapted"]) == 0
    assert "there is nothing to ask" in capsys.readouterr().out
