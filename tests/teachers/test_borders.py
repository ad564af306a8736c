"""Who decides a pixel of a pseudo-label: the teacher, or a student with a detail branch."""

from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from helpers.toy_video import scene, video_on_disk

from crossfade.data.dataset import Domain, frame_to_tensor
from crossfade.frozen.features import FeatureCache
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.teachers.borders import Borders, Student, domain_overlap

RED, GREEN, BLUE, NEVER = range(4)


def sure(ids):
    return torch.eye(4)[:, np.asarray(ids, int)]


def is_mirrored(domain, place):
    return not np.array_equal(domain.image(*place), Domain.image(domain, *place))


def as_seen(domain, place, ids):
    return sure(ids).flip(2) if is_mirrored(domain, place) else sure(ids)


def saying(labels_of):
    """A teacher or a student that gives these labels to frame k, mirrored if the frame is."""

    def predict(domain, place, correct=torch.clone):
        return sure(correct(as_seen(domain, place, labels_of(place[1]))).argmax(0))

    return SimpleNamespace(predict=predict, coarse=lambda domain: domain, embed=lambda domain, place: torch.ones(1, 1))


def blunt(k):
    """A third of the blue block."""
    return np.where((scene(k) == BLUE) & (np.arange(32)[:, None] >= 14), GREEN, scene(k))


def compared(student, teacher, source, target=None):
    target = target or source
    return Borders.of(student, teacher, source, target, [(target.videos[0], k) for k in range(4)])


@pytest.fixture
def domain(tmp_path):
    return video_on_disk(tmp_path)


def test_the_student_draws_what_the_teacher_cannot_and_the_teacher_decides_the_rest(domain):
    scores = torch.tensor([[0.9, 0.9, 0.33, torch.nan], [0.9, 0.9, 0.8, torch.nan]])
    borders, place = Borders(saying(scene), domain, *scores, torch.ones(4)), (domain.videos[0], 0)
    taught = blunt(0)
    taught[:4, 30:], taught[12, 6] = GREEN, NEVER
    expected = scene(0)
    expected[:4, 30:], expected[12, 6] = GREEN, NEVER  # the source has no such class, so the student has no say
    assert np.array_equal(borders.labels(sure(taught), place), expected)
    assert borders.notes == [
        "The pretrained student draws these classes in the pseudo-labels, because its IoU on the source is higher than "
        "the teacher's: Blue (80 against 33)."
    ]


@pytest.mark.parametrize(
    ("overlap", "own_iou", "decides"),
    [
        (0.1, 0.83, "teacher"),
        (1.0, 0.83, "student"),
        (1.0, 0.75, "teacher"),
        (0.0, 0.86, "teacher"),
        (0.5, 0.86, "student"),  # neither this lead nor this overlap would do alone
    ],
)
def test_a_small_lead_on_the_source_decides_only_in_a_target_that_is_like_it(domain, overlap, own_iou, decides):
    scores = torch.tensor([[0.9, 0.9, 0.8, torch.nan], [0.89, 0.89, own_iou, torch.nan]])
    borders = Borders(saying(scene), domain, *scores, torch.ones(4), overlap)
    labels = borders.labels(sure(blunt(0)), (domain.videos[0], 0))
    assert np.array_equal(labels, {"teacher": blunt(0), "student": scene(0)}[decides])
    assert any("looks much like the source" in note for note in borders.notes) == (overlap == 1)


@pytest.mark.parametrize(("student", "teacher"), [(scene, blunt), (blunt, scene)])
def test_a_hard_class_that_either_finds_is_kept_even_if_the_student_knows_the_source_by_heart(domain, student, teacher):
    scores = torch.tensor([[0.9, 0.9, 0.5, torch.nan], [0.99, 0.99, 0.99, torch.nan]])
    labels = Borders(saying(student), domain, *scores, torch.ones(4)).labels(sure(teacher(0)), (domain.videos[0], 0))
    assert np.array_equal(labels, scene(0))


@pytest.mark.parametrize("merging", [None, {"classes": 7, "merged": [[0, 5], [1], [2, 4], [3]]}])
def test_the_branch_draws_what_the_head_is_told_and_otherwise_what_the_network_predicts(domain, merging):
    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    network = build_video_network(VideoNetworkConfig(frame=frame, merging=merging), 4).eval()
    detailed, place = find_detailed(network.frame), (domain.videos[0], 0)
    student = Student(network, FeatureCache(detailed.coarse, None))
    told = student.predict(domain, place, lambda head: sure(np.full(head.shape[1:], BLUE)))
    assert told[BLUE].min() > 0.9
    torch.nn.init.normal_(detailed.detail.classifier.weight, std=10.0)
    logits = network.frame(frame_to_tensor(domain.image(*place), domain.size)[1]).logits
    torch.testing.assert_close(student.predict(domain, place), logits[0].softmax(0), atol=1e-3, rtol=0)


def test_domains_overlap_less_the_further_apart_they_are_however_many_frames_each_has():
    torch.manual_seed(0)

    def frames(count, shift):
        return [*torch.nn.functional.normalize(torch.randn(count, 300, 16) + shift, dim=2)]

    same, near, far = (domain_overlap(frames(4, 0.0), frames(12, shift)) for shift in (0.0, 0.4, 3.0))
    assert same > 0.9 > near > 0.1 > far
    assert domain_overlap(frames(1, 0.0), frames(12, 0.0)) == 0


def test_a_student_that_is_lost_in_the_target_has_little_say_however_well_it_draws_the_source(domain):
    target, student = replace(domain), saying(scene)
    student.predict = lambda seen, at, *_: as_seen(seen, at, np.roll(scene(at[1]), 20 * (seen is target), 1))
    teacher = saying(lambda k: np.roll(scene(k), 1, 1))
    place = target.videos[0], 0
    borders = compared(student, teacher, domain, target)
    assert np.array_equal(borders.labels(teacher.predict(target, place), place), np.roll(scene(0), 1, 1))
    (note,) = (note for note in borders.notes if "Blue" in note)
    assert "the teacher is assumed to be right: Blue (100 against" in note


def test_the_teacher_tells_two_classes_apart_that_the_student_recognizes_only_in_part(domain):
    scores = torch.tensor([[0.9, 0.9, 0.33, torch.nan], [0.9, 0.9, 0.8, torch.nan], [1.0, 0.6, 0.6, 1.0]])
    labels = Borders(saying(scene), domain, *scores).labels(sure(blunt(0)), (domain.videos[0], 0))
    assert np.array_equal(labels, blunt(0))


@pytest.mark.parametrize(
    ("own_iou", "transfer", "is_overruled"),
    [
        ([0.9, 0.9, 0.8], [0.8, 0.8, 0.55], True),  # the class itself would do, but not together with its neighbor
        ([0.99, 0.99, 0.47], [1.0, 1.0, 0.7], False),  # its neighbor's lead decides
    ],
)
def test_the_note_on_an_overruled_class_agrees_with_the_labels(domain, own_iou, transfer, is_overruled):
    scores = torch.tensor([[0.9, 0.9, 0.33, torch.nan], [*own_iou, torch.nan], [*transfer, 1.0]])
    borders = Borders(saying(scene), domain, *scores)
    labels = borders.labels(sure(blunt(0)), (domain.videos[0], 0))
    assert np.array_equal(labels, blunt(0) if is_overruled else scene(0))
    assert ["assumed to be right" in note for note in borders.notes] == [is_overruled]


def test_a_teacher_that_hardly_finds_a_class_in_the_source_cannot_erase_it_in_the_target(domain):
    target, teacher = replace(domain), saying(blunt)
    teacher.predict = lambda seen, at: as_seen(seen, at, np.minimum(blunt(at[1]), GREEN if seen is target else BLUE))
    place = target.videos[0], 0
    labels = compared(saying(scene), teacher, domain, target).labels(teacher.predict(target, place), place)
    assert np.array_equal(labels, scene(0))


def test_a_teacher_gains_no_say_by_knowing_the_frames_of_the_source_by_heart(domain):
    target, teacher = replace(domain), saying(blunt)
    teacher.predict = lambda seen, at: as_seen(
        seen, at, blunt(at[1]) if seen is target or is_mirrored(seen, at) else scene(at[1])
    )
    labels = compared(saying(scene), teacher, domain, target).labels(sure(blunt(0)), (target.videos[0], 0))
    assert np.array_equal(labels, scene(0))


def test_what_an_answer_has_changed_is_the_teachers(domain):
    borders, answered = compared(saying(scene), saying(blunt), domain), torch.zeros(32, 48)
    answered[18:] = 1
    labels = borders.labels(sure(blunt(0)), (domain.videos[0], 0), answered)
    assert (labels[16, 8], labels[20, 8]) == (BLUE, GREEN)


def test_a_class_that_the_student_has_not_learned_is_named_and_left_to_the_teacher(domain):
    borders = compared(saying(lambda k: np.minimum(scene(k), GREEN)), saying(scene), domain)
    assert "low IoU even on its own source: Blue (0)" in borders.notes[0]
    assert np.array_equal(borders.labels(sure(scene(3)), (domain.videos[0], 3)), scene(3))
