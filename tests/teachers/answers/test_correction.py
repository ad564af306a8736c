"""How answers correct a foundation teacher: at once in closed form, and lastingly in its head."""

import shutil
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from helpers.small_adaptation import TEACHER
from helpers.tiny_sam import ColorFinder
from helpers.toy_video import SPACE, scene, video_on_disk

from crossfade.core.errors import UserError
from crossfade.data.dataset import resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.media.thumbnails import thumbnail, to_text
from crossfade.models.checkpoint_io import load_model
from crossfade.teachers.answers.correction import Corrected, Corrector
from crossfade.teachers.answers.file import Answer, write_answers
from crossfade.teachers.answers.marks import mask_to_text
from crossfade.teachers.answers.questions import Questions
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.rules import Rules
from crossfade.teachers.teach import teacher_code

pytestmark = pytest.mark.slow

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
    network = FoundationTeacher.load(CONFIG, context, folder).network
    return Corrector(Outlines(network, ColorFinder(None, None, None)), data.target, data.frames)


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
    network = corrector.outlines.network
    own = network.logits(network.embed(data.target, data.frames[9])).argmax(0)
    assert torch.equal(corrector.solve([]).scores(corrector.frame(data.frames[9])).argmax(0), own)
    assert FoundationTeacher.load(CONFIG, context, folder).unknown == (BLUE, 3)


def test_answers_correct_what_looks_alike_in_other_frames(fitted, corrector):
    data, frame = fitted[0], corrector.frame(fitted[0].frames[9])
    points = [on_the_block(data, k) for k in range(3)]
    points += [LabeledPoint(data.frames[0], 0.05, y, label, ((0.95, y),)) for y, label in ((0.1, RED), (0.9, GREEN))]
    assert shares(corrector.solve([]).scores(frame), 9)[BLUE] == 0
    assert min(shares(corrector.solve(points).scores(frame), 9)) > 0.7


def test_one_short_line_overrules_a_teacher_that_is_sure(fitted, corrector):
    place = fitted[0].frames[0]
    line = LabeledPoint(place, 0.8, 0.1, GREEN, ((0.9, 0.1),))
    before, after = (corrector.solve(each).scores(corrector.frame(place)).argmax(0)[1, 20] for each in ([], [line]))
    assert (before, after) == (RED, GREEN)


def test_one_wrong_answer_does_no_harm(fitted, corrector):
    frame, wrong = corrector.frame(fitted[0].frames[9]), LabeledPoint(fitted[0].frames[0], 0.9, 0.1, GREEN)
    assert shares(corrector.solve([wrong]).scores(frame), 9)[RED] > 0.98


def the_block(data, k, label=BLUE):
    return replace(on_the_block(data, k, label), region=mask_to_text(resize_labels(scene(k), (256, 256)) == BLUE))


@pytest.mark.parametrize("label", [BLUE, len(SPACE.classes)])
def test_one_answer_names_a_region_and_all_that_look_like_it(fitted, corrector, label):
    labels = Corrected(corrector, [the_block(fitted[0], 0, label)]).labels(fitted[0].frames[8], (32, 48))
    assert (labels == np.where(scene(8) == BLUE, label, scene(8))).mean() > 0.98


@pytest.mark.parametrize("mark", [on_the_block, the_block])
def test_a_wrong_answer_that_is_painted_over_leaves_no_trace(fitted, corrector, mark):
    wrong, right = mark(fitted[0], 0, RED), mark(fitted[0], 0)
    both, alone = (corrector.solve(each).scores(corrector.frame(right.place)) for each in ([wrong, right], [right]))
    assert torch.equal(both, alone)


def test_a_slip_is_shown_but_not_learned(fitted, corrector):
    corrected = Corrected(corrector, [the_block(fitted[0], k, BLUE if k else RED) for k in range(4)])
    assert [corrected.labels(fitted[0].frames[0], (32, 48), wary)[16, 9] for wary in (False, True)] == [RED, BLUE]


def test_lines_teach_a_part_that_no_region_outlines(fitted, corrector, monkeypatch):
    monkeypatch.setattr(ColorFinder, "groups", ((0,), (1, 2)))
    data = fitted[0]
    points = [on_the_block(data, k) for k in range(3)]
    outlines = replace(corrector.outlines, rules=Rules(region_similarity=-1))  # as if it looked like its region
    corrected = Corrected(Corrector(outlines, data.target, data.frames), points)
    assert corrected.outlines.parts == {BLUE}
    assert (corrected.labels(data.frames[8], (32, 48))[scene(8) == BLUE] == BLUE).mean() > 0.6


def test_cannot_tell_changes_no_prediction_and_lowers_the_worth_of_asking_about_the_like(
    fitted, corrector, monkeypatch
):
    data = fitted[0]
    before, after = Corrected(corrector, []), Corrected(corrector, [the_block(data, 0, IGNORE)])
    assert np.array_equal(before.labels(data.frames[0]), after.labels(data.frames[0]))
    monkeypatch.setattr(ColorFinder, "groups", ((BLUE,),))
    questions = Questions(corrector, data.frames, lambda k: corrector.outlines.regions(data.target, data.frames[k]))
    assert (questions.best(before)[0].region, questions.best(after)[0].region) == (0, None)
    assert questions.best(after)[8].worth < 0.8 * questions.best(before)[8].worth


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


def test_the_version_of_a_teacher_follows_its_answers_but_not_who_has_learned_them(tmp_path):
    config, versions = CONFIG.model_copy(update={"answers": "answers.json"}), []
    with pytest.raises(UserError, match="`answers` are missing"):
        teacher_code(config, tmp_path)
    picture = to_text(thumbnail(np.zeros((8, 8, 3), np.uint8)))
    for change in ({}, {"taught": True, "picture": picture}, {"label": "Red"}):
        write_answers(tmp_path / "answers.json", [Answer(**{"video": "a", "x": 0, "y": 0, "label": "Blue"} | change)])
        versions.append(teacher_code(config, tmp_path))
    assert versions[0] == versions[1] != versions[2]
