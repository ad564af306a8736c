"""A review through its server: answers, undo, resuming, and what is refused."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from urllib.error import HTTPError

import pytest
from helpers.toy_review import CLASSES, ask, served, toy_predictions

from crossfade.core.errors import UserError
from crossfade.review.estimate import MIN_ANSWERS
from crossfade.review.server import ReviewServer
from crossfade.review.session import Review
from crossfade.teachers.answers.file import mark_taught, read_answers, write_answers

pytestmark = pytest.mark.slow


@pytest.fixture
def toy(tmp_path):
    predictions, truth = toy_predictions(tmp_path)
    review = Review(predictions, tmp_path)
    with served(review) as (server, _):
        yield review, truth, server


def answer(server, state, label):
    return ask(f"{server.address}answer", {"answers": state["answers"], "point": state["point"]["id"], "label": label})


def answer_truly(toy, count):
    review, truth, server = toy
    state = ask(f"{server.address}state")
    for _ in range(count):
        state = answer(server, state, int(truth[review.points[state["point"]["id"]]]))
    return state


def test_true_answers_find_the_better_model_and_survive_a_restart(toy, tmp_path):
    review, truth, _ = toy
    assert answer_truly(toy, MIN_ANSWERS - 1)["estimate"] is None
    estimate = answer_truly(toy, 11)["estimate"]
    assert estimate["sentence"].startswith("<b>new</b> is better than old: +")
    for saved, point in zip(read_answers(review.file), review.points[:30], strict=True):
        assert (saved.label, saved.pixel(truth.shape[1:])) == (CLASSES[truth[point]], point[1:])
        assert saved.frame == round(12 * saved.seconds) == (0, 18, 34)[point.frame]
    resumed = Review(review.predictions, tmp_path)
    assert (resumed.estimate().gain, resumed.open_points()) == (estimate["gain"], review.points[30:])


def test_undo_asks_the_last_point_again_and_a_stale_tab_changes_nothing(toy):
    review, _, server = toy
    first = ask(f"{server.address}state")
    second = answer(server, first, None)
    assert answer(server, first, 2) == second | {"outdated": True}
    assert [each.label for each in read_answers(review.file)] == [None]
    assert ask(f"{server.address}undo", {"answers": 1}) == first
    assert ask(f"{server.address}undo", {"answers": 0}) == first


def test_undo_in_a_stale_tab_keeps_an_answer_that_was_corrected_in_another(toy):
    review, _, server = toy
    stale = answer(server, ask(f"{server.address}state"), 0)
    seen = {key: stale[key] for key in ("answers", "version")}
    answer(server, ask(f"{server.address}undo", seen), 1)
    assert ask(f"{server.address}undo", seen)["outdated"]
    assert not review.undo(seen["version"])
    assert [each.label for each in read_answers(review.file)] == [CLASSES[1]]


def test_two_servers_on_one_folder_store_each_answer_once(toy, tmp_path):
    review, truth, server = toy
    with served(Review(review.predictions, tmp_path)) as (second, _), ThreadPoolExecutor(2) as pool:
        for k in range(5):
            state = {"answers": k, "point": {"id": k}}
            replies = pool.map(answer, (server, second), [state] * 2, [0] * 2)
            assert sorted("outdated" in reply for reply in replies) == [False, True]
    assert not review.answer(review.points[0], 0, None)
    assert [each.pixel(truth.shape[1:]) for each in read_answers(review.file)] == [p[1:] for p in review.points[:5]]


def test_answers_that_taught_or_belong_to_other_models_do_not_judge(toy, tmp_path):
    review, _, _ = toy
    answer_truly(toy, MIN_ANSWERS)
    assert Review(replace(review.predictions, labels=review.predictions.labels[::-1]), tmp_path).answers() == []
    mark_taught(review.file, dict.fromkeys(read_answers(review.file), ""))
    review.undo()
    assert (review.estimate(), review.answers(), len(read_answers(review.file))) == (None, [], MIN_ANSWERS)
    assert review.open_points() == review.points[MIN_ANSWERS:]


def test_a_point_comes_without_anything_that_the_models_predict(toy):
    assert set(ask(f"{toy[2].address}state")["point"]) == {"id", "x", "y", "pictures", "center", "place"}


def test_only_the_review_is_served_and_only_with_the_token(toy):
    review, _, server = toy
    assert server.server_address[0] == "127.0.0.1"
    assert ask(f"{server.address}clips/0/0.jpg").startswith(b"\xff\xd8")
    root, valid = server.address.removesuffix(f"{server.token}/"), {"answers": 0, "point": 0, "label": 0}
    for address, body, status in (
        (root, None, 403),
        (f"{root}state", None, 403),
        (f"{root}{server.token[:-1]}/answer", valid, 403),
        (f"{server.address}answers.json", None, 404),
        (f"{server.address}../drive.mp4", None, 404),
        (f"{server.address}clips/9/0.jpg", None, 404),
        (f"{server.address}answer", valid | {"label": 4}, 400),
        (f"{server.address}answer", [], 400),
    ):
        with pytest.raises(HTTPError) as refused:
            ask(address, body)
        assert refused.value.code == status, address
    assert not review.file.exists()


def test_a_wrong_edit_of_the_answers_and_a_busy_port_are_explained(toy):
    review, _, server = toy
    answer_truly(toy, 1)
    write_answers(review.file, [read_answers(review.file)[0].model_copy(update={"label": "raod"})])
    with pytest.raises(HTTPError) as refused:
        ask(f"{server.address}state")
    assert "'raod'; did you mean 'road'?" in refused.value.read().decode()
    with pytest.raises(UserError, match="choose another --port"):
        ReviewServer(review, server.pictures, server.server_port)
