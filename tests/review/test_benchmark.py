"""The simulated person and the tables of `benchmarks.review`."""

from dataclasses import replace

import numpy as np
import pytest
from helpers.toy_review import scene, toy_predictions

from benchmarks import review
from benchmarks.model_pairs import Pair
from crossfade.data.answers import read_answers
from crossfade.data.video.moments import Moment
from crossfade.data.video.reader import open_frames
from crossfade.io.files import write_png
from crossfade.review.session import Review


@pytest.fixture(scope="module")
def pair():
    truth, *predictions = scene((0.2, 0.6, 0.1), classes=11)
    return Pair("toy", *predictions, truth, 11)


@pytest.mark.parametrize("person", [review.careless, review.misled])
def test_one_answer_in_ten_is_wrong(pair, person):
    points = np.indices(pair.truth.shape).reshape(3, 1, -1).T
    wrong = person(pair, points, np.random.default_rng(0)).ravel() != pair.truth.ravel()
    assert wrong.mean() == pytest.approx(0.1, abs=0.01)


def test_both_estimators_find_a_large_gain(pair, capsys):
    given = pair, [review.careless], 5, np.random.default_rng(0)
    found = {"stratified": review.stratified(*given), "plain": review.plain(*given)}
    review.print_rows("estimator", found)
    printed = capsys.readouterr().out
    assert printed.count("| 100 / 100 / 100 | 0 / 0 / 0 | 0 % |") == 2


def test_an_interval_that_misses_once_does_not_hold_always(capsys):
    gains, margins = np.full((4, 300), -7.0), np.ones((4, 300))
    gains[0, 250] = gains[1, 5] = -9.0  # no estimate is shown after six answers
    review.print_rows("true gain", review.by_gain([review.Paths(-7.0, gains, margins)]))
    assert "| 5 to 10 | 1 | 75 % | 75 % | 1.0 / 1.0 / 1.0 |" in capsys.readouterr().out


def test_labels_answer_the_review_of_a_folder_of_frames(tmp_path, monkeypatch):
    monkeypatch.setattr(review, "WRONG", 0.0)
    predictions, truth = toy_predictions(tmp_path, review.CLASSES.classes)
    for k, frame in enumerate(open_frames(tmp_path / "drive.mp4")):
        write_png(tmp_path / f"frames/{k:02d}.png", frame)
    for index, labels in zip((0, 18, 34), truth, strict=True):
        write_png(tmp_path / f"labels/{index:02d}.png", labels)
    moments = tuple(Moment(str(tmp_path / "frames"), round(index / 12, 6)) for index in (0, 18, 34))
    predictions = replace(predictions, moments=moments)
    predictions.save(tmp_path / "predictions.npz")
    review.answer_with_labels(tmp_path, tmp_path / "labels", 12)
    true = [predictions.classes[truth[point]] for point in Review(predictions, tmp_path).points[:12]]
    assert [answer.label for answer in read_answers(tmp_path / "answers.json")] == true
