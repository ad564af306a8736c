"""Who decides a pixel of a pseudo-label: the teacher, or a student with a detail branch."""

from types import SimpleNamespace

import numpy as np
import pytest
import torch
from helpers.small_adaptation import TEACHER
from helpers.toy_video import SPACE, scene, video_on_disk

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import frame_to_tensor
from crossfade.data.views import Zoomed, zoomed_labels
from crossfade.frozen.features import FeatureCache
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.candidates import PRETRAINED, REDRAWN, TAUGHT, Candidates, Student
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.referee import Referee
from crossfade.teachers.teach import fit_teacher, label_target

RED, GREEN, BLUE, NEVER = range(4)
PIXELS = 700, 700, 120, 0
CORNERS = 4
"""The pixels of the blue block that enlarging the votes may round off."""


def sure(ids):
    return (0.96 * torch.eye(4) + 0.01)[:, np.asarray(ids, int)]


def right(k, zoomed=False):
    return zoomed_labels(scene(k)) if zoomed else scene(k)


def blind(k, zoomed=False):
    return np.minimum(right(k, zoomed), GREEN)


def guessing(k, zoomed=False):
    return np.roll(right(k, zoomed), 4 if zoomed else -4, 1)


def too_large(k, zoomed=False):
    ids = np.maximum(scene(k), scene(k + 4))
    return zoomed_labels(ids) if zoomed else ids


def candidates(student):
    def predict(domain, place, hints=None):
        return sure(student(place[1], isinstance(domain, Zoomed))) if hints is None else hints / hints.sum(0)

    return Candidates({PRETRAINED: SimpleNamespace(predict=predict, coarse=lambda domain: domain)}, PIXELS)


def judged(student, teacher, domain, labeled=None):
    asked = SimpleNamespace(predict=lambda seen, place: sure(teacher(place[1], isinstance(seen, Zoomed))))
    return Referee.of(candidates(student), asked, domain, [(domain.videos[0], k) for k in range(4)], labeled=labeled)


@pytest.fixture
def domain(tmp_path):
    return video_on_disk(tmp_path / "target", labeled=False)


@pytest.mark.parametrize(("student", "teacher"), [(right, blind), (blind, right), (right, guessing), (guessing, right)])
def test_whoever_misses_a_class_or_contradicts_itself_is_outvoted(domain, student, teacher):
    referee = judged(student, teacher, domain)
    assert (referee.labels(sure(teacher(2)), (domain.videos[0], 2)) != scene(2)).sum() <= CORNERS
    assert ("the source model 100" if student is right else "the teacher 100") in referee.note


@pytest.mark.parametrize(("student", "teacher"), [(right, too_large), (too_large, right)])
def test_labels_decide_between_two_steady_candidates(domain, tmp_path, student, teacher):
    assert {PRETRAINED, TAUGHT} <= judged(student, teacher, domain).weights.keys()
    referee = judged(student, teacher, domain, video_on_disk(tmp_path / "labeled", frames=2))
    assert (referee.labels(sure(teacher(5)), (domain.videos[0], 5)) != scene(5)).sum() <= CORNERS
    assert "on your labeled frames" in referee.note


def test_steady_borders_do_not_hide_a_guessing_teacher_and_only_labels_speak_for_them(domain, tmp_path):
    student = SimpleNamespace(
        predict=lambda seen, place, hints=None: sure(right(place[1], isinstance(seen, Zoomed))),
        coarse=lambda domain: domain,
    )
    teacher = SimpleNamespace(predict=lambda seen, place: sure(guessing(place[1], isinstance(seen, Zoomed))))
    given = Candidates({PRETRAINED: student}, PIXELS), teacher, domain, [(domain.videos[0], 0)]
    assert Referee.of(*given).weights.keys() == {PRETRAINED}
    labeled = video_on_disk(tmp_path / "labeled", frames=2)
    scores = Referee.of(*given, labeled=labeled).scores
    assert scores[PRETRAINED] > scores[REDRAWN] > scores[TAUGHT]


def test_a_teacher_that_has_only_memorized_the_labeled_frames_is_outvoted(domain, tmp_path):
    def memorizing(k, zoomed=False):
        return (right if k < 2 else guessing)(k, zoomed)

    referee = judged(right, memorizing, domain, video_on_disk(tmp_path / "labeled", frames=2))
    assert referee.weights.keys() == {PRETRAINED}


def test_a_labeled_frame_keeps_its_labels_and_the_vote_fills_their_gaps(domain, tmp_path):
    labeled = video_on_disk(tmp_path / "labeled", frames=2)
    labels = judged(blind, blind, domain, labeled).labels(sure(blind(1)), (labeled.videos[0], 1))
    assert np.array_equal(labels, scene(1))


@pytest.mark.parametrize(("student", "teacher", "expected"), [(right, blind, IGNORE), (blind, right, BLUE)])
def test_a_disputed_rare_class_is_never_taught_as_its_surroundings(domain, student, teacher, expected):
    referee = Referee(candidates(student), domain, {PRETRAINED: 0.79, TAUGHT: 0.8})
    labels = referee.labels(sure(teacher(0)), (domain.videos[0], 0))
    assert (labels[20, 8], labels[20, 30]) == (expected, GREEN)


def test_a_teacher_with_two_thirds_of_the_vote_corrects_what_a_student_invents(domain):
    referee = Referee(candidates(right), domain, dict.fromkeys([PRETRAINED, TAUGHT, REDRAWN], 0.8))
    assert referee.labels(sure(blind(0)), (domain.videos[0], 0))[20, 8] == GREEN


@pytest.mark.parametrize("voter", [TAUGHT, REDRAWN])
def test_a_doubt_of_the_teacher_neither_becomes_an_object_nor_leaves_a_gap(domain, voter):
    doubting = sure(blind(0)).lerp(sure(right(0)), 0.43)
    labels = Referee(candidates(blind), domain, {voter: 0.8}).labels(doubting, (domain.videos[0], 0))
    assert labels[20, 8] == GREEN


def test_answers_and_classes_that_the_source_lacks_are_the_teachers(domain):
    answered, taught = torch.zeros(32, 48), blind(0)
    answered[18:], taught[:6, 30:] = 1, NEVER
    labels = Referee(candidates(right), domain, {PRETRAINED: 0.9}).labels(sure(taught), (domain.videos[0], 0), answered)
    assert (labels[16, 8], labels[20, 8], labels[2, 40]) == (BLUE, GREEN, NEVER)


@pytest.mark.parametrize("merging", [None, {"classes": 7, "merged": [[0, 5], [1], [2, 4], [3]]}])
def test_the_branch_draws_what_the_head_is_told_and_otherwise_what_the_network_predicts(domain, merging):
    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    network = build_video_network(VideoNetworkConfig(frame=frame, merging=merging), 4).eval()
    detailed, place, blue = find_detailed(network.frame), (domain.videos[0], 0), sure(np.full(domain.size, BLUE))
    student = Student(network, FeatureCache(detailed.coarse, None))
    assert student.predict(domain, place, blue)[BLUE].min() > 0.9
    torch.nn.init.normal_(detailed.detail.classifier.weight, std=10.0)
    own = network.frame(frame_to_tensor(domain.image(*place), domain.size)[1]).logits[0].softmax(0)
    torch.testing.assert_close(student.predict(domain, place), own, atol=1e-3, rtol=0)


@pytest.mark.parametrize("sureness", [0.1, 1.0])
def test_a_vote_that_leaves_most_pixels_unlabeled_gets_a_warning(domain, tmp_path, sureness):
    def predict(seen, place, hints=None):
        return torch.tensor(0.25).lerp(sure(right(place[1], isinstance(seen, Zoomed))), sureness)

    student = SimpleNamespace(predict=predict, coarse=lambda domain: domain)
    context, config = TeacherContext(SPACE, tmp_path, tmp_path, torch.device("cpu")), FoundationOptions(**TEACHER)
    fit_teacher(config, video_on_disk(tmp_path / "source"), domain, None, context, tmp_path / "teacher", 0)
    voters = Candidates({PRETRAINED: student}, PIXELS)
    summary = label_target(config, tmp_path / "teacher", None, domain, context, tmp_path / "labels", None, voters)
    assert ("The candidates dispute" in summary["notes"][-1]) == (sureness < 1)
