"""How answers correct a foundation teacher: at once in closed form, and lastingly in its head."""

import shutil
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from helpers.quick_adaptation import write_video
from helpers.small_adaptation import TEACHER
from helpers.toy_video import SPACE, scene, video_on_disk

from crossfade.data.answers import Answer, write_answers
from crossfade.data.clip import IGNORE
from crossfade.data.thumbnails import thumbnail, to_text
from crossfade.errors import UserError
from crossfade.models.checkpoint_io import load_model
from crossfade.teachers.answer_file import read_points
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.correction import Corrector, at_patches
from crossfade.teachers.foundation import FoundationOptions, FoundationTeacher

RED, GREEN, BLUE = range(3)
CONFIG = FoundationOptions(
    **TEACHER | {"size": (128, 192), "head": {"source_steps": 60, "target_steps": 0, "batch": 64}}
)


def ignore(*_):
    return None


@pytest.fixture(scope="module")
def fitted(tmp_path_factory):
    """The data, context and folder of a teacher whose source calls the blue block green."""
    root = tmp_path_factory.mktemp("correction")
    source, target = video_on_disk(root / "source"), video_on_disk(root / "target", frames=12, labeled=False)
    for k in range(8):
        cv2.imwrite(str(root / f"source/video/{k}-label.png"), np.minimum(scene(k), GREEN))
    data = TeacherData(source, target, [(target.videos[0], k) for k in range(12)])
    context = TeacherContext(SPACE, root, root / "cache", torch.device("cpu"))
    FoundationTeacher.fit(CONFIG, data, context, root / "teacher", 0, ignore)
    return data, context, root / "teacher"


@pytest.fixture(scope="module")
def corrector(fitted):
    data, context, folder = fitted
    return Corrector(FoundationTeacher.load(CONFIG, context, folder).network, data.target, data.frames, 0.3)


def on_the_block(data, k, label=BLUE):
    """A stroke down the middle of the block."""
    x = (9 + 2 * k) / 48
    return LabeledPoint(data.frames[k], x, 11 / 32, label, ((x, 21 / 32),))


def shares(scores, k):
    """The share of the red, the green and the blue pixels of frame k that get their class."""
    truth, labels = scene(k), cv2.resize(scores.argmax(0).byte().numpy(), (48, 32), interpolation=cv2.INTER_NEAREST)
    return [(labels[truth == label] == label).mean() for label in (RED, GREEN, BLUE)]


def test_without_answers_the_teacher_is_unchanged(fitted, corrector):
    data, context, folder = fitted
    network = corrector.network
    own = network.logits(network.embed(data.target, data.frames[9])).argmax(0)
    assert torch.equal(corrector.solve([]).scores(corrector.frame(data.frames[9])).argmax(0), own)
    assert FoundationTeacher.load(CONFIG, context, folder).unknown == (BLUE, 3)


def test_answers_correct_what_looks_alike_in_other_frames(fitted, corrector):
    data, frame = fitted[0], corrector.frame(fitted[0].frames[9])
    points = [on_the_block(data, k) for k in range(3)]
    points += [LabeledPoint(data.frames[0], 0.05, y, label, ((0.95, y),)) for y, label in ((0.1, RED), (0.9, GREEN))]
    assert shares(corrector.solve([]).scores(frame), 9)[BLUE] == 0
    assert min(shares(corrector.solve(points).scores(frame), 9)) > 0.7


def test_one_wrong_answer_does_no_harm(fitted, corrector):
    frame, wrong = corrector.frame(fitted[0].frames[9]), LabeledPoint(fitted[0].frames[0], 0.9, 0.1, GREEN)
    assert shares(corrector.solve([wrong]).scores(frame), 9)[RED] > 0.98


def test_a_stroke_covers_each_patch_on_its_way_once(fitted, corrector):
    place = fitted[0].frames[0]
    vectors, _ = corrector.covered(LabeledPoint(place, 0.0, 0.0, RED, ((1.0, 0.0), (1.0, 1.0))))
    grid = corrector.frame(place).vectors
    assert torch.equal(vectors, torch.cat([grid[0, :-1], grid[:, -1]]))


def test_cannot_tell_changes_no_prediction_and_lowers_the_worth_of_asking_there(fitted, corrector):
    place = fitted[0].frames[0]
    frame, before, after = corrector.frame(place), *map(corrector.solve, ([], [LabeledPoint(place, 0, 0, IGNORE)]))
    assert torch.equal(before.scores(frame), after.scores(frame))
    patches = at_patches(frame, torch.tensor([0, -1]), torch.tensor([0, -1]))
    ratios = after.worth(*patches) / before.worth(*patches)
    assert ratios[0] < min(0.8, ratios[1])


@pytest.mark.parametrize("has_source_model", [False, True])
def test_the_head_learns_a_new_class_unless_a_source_model_labels_it(fitted, tmp_path, has_source_model):
    data, context, folder = fitted
    shutil.copytree(folder, tmp_path, dirs_exist_ok=True)
    points = [on_the_block(data, k) for k in range(3)]
    points += [LabeledPoint(data.frames[0], 0.05, y, label, ((0.95, y),)) for y, label in ((0.1, RED), (0.9, GREEN))]
    given = replace(data, points=points, source_model=object() if has_source_model else None)
    FoundationTeacher.correct(CONFIG, given, context, tmp_path, 0, ignore)
    teacher = FoundationTeacher.load(CONFIG, context, tmp_path)
    assert teacher.learned_from["Red"].endswith(", and 1 answer")
    assert load_model(tmp_path).network.frame.unknown == ((BLUE, 3) if has_source_model else (3,))
    if not has_source_model:
        assert teacher.learned_from["Blue"] == "3 answers"
        assert min(shares(teacher.predict(data.target, data.frames[9]), 9)) > 0.7


def answer_about(target, k, **changes):
    picture = to_text(thumbnail(target.image(target.videos[0], k)))
    return Answer(
        **{"video": "gone.mp4", "seconds": k / 10, "x": 0.5, "y": 0.5, "label": "Blue", "picture": picture} | changes
    )


def test_the_answers_of_a_file_find_their_frames_by_their_pictures(fitted, tmp_path, caplog):
    target, file = fitted[0].target, tmp_path / "answers.json"
    other = to_text(np.zeros((24, 24), np.uint8))
    usable = [answer_about(target, 3, stroke=[(0.6, 0.5)]), answer_about(target, 7, seconds=99.0)]
    useless = [answer_about(target, 1, **change) for change in ({"label": "Pink"}, {"picture": other}, {"label": None})]
    write_answers(file, usable + useless)
    places = fitted[0].frames
    assert read_points(file, target, tmp_path) == [
        LabeledPoint(places[3], 0.5, 0.5, BLUE, ((0.6, 0.5),)),
        LabeledPoint(places[7], 0.5, 0.5, BLUE),
    ]
    assert "2 answers are not used" in caplog.text
    write_answers(file, useless)
    with pytest.raises(UserError, match=r"has no answer that the teacher can use.*nor their `video` has their frame"):
        read_points(file, target, tmp_path)


def test_a_frame_that_the_target_lacks_is_read_from_its_video_and_a_scored_one_is_not(fitted, tmp_path, caplog):
    whole, file = fitted[0].target, tmp_path / "answers.json"
    (video,) = whole.videos
    kept = replace(video, split="train", frames=video.frames[:2]), replace(video, frames=video.frames[10:])
    target = replace(whole, manifest=replace(whole.manifest, videos=kept), splits=("train",))
    write_video(tmp_path / "frames", [whole.image(video, k) for k in range(12)])
    times = {1: 1, 5: 5, 6: 8, 11: 11}  # the video has another picture at the time of the third
    write_answers(
        file, [answer_about(whole, k, video=str(tmp_path / "frames"), seconds=t / 12) for k, t in times.items()]
    )
    first, second = read_points(file, target, tmp_path / "cache")
    assert first.place == (kept[0], 1)
    assert np.array_equal(target.image(*second.place), whole.image(video, 5))
    assert (
        "1 because neither the target nor their `video` has their frame; 1 because their frame is held out"
        in caplog.text
    )


def test_the_version_of_a_teacher_follows_its_answers_but_not_who_has_learned_them(fitted, tmp_path):
    config, versions = CONFIG.model_copy(update={"answers": "answers.json"}), []
    with pytest.raises(UserError, match="`answers` are missing"):
        FoundationTeacher.version(config, tmp_path)
    for change in ({}, {"taught": True}, {"label": "Red"}):
        write_answers(tmp_path / "answers.json", [answer_about(fitted[0].target, 0, **change)])
        versions.append(FoundationTeacher.version(config, tmp_path))
    assert versions[0] == versions[1] != versions[2]
