"""Who decides a pixel of a pseudo-label: the teacher, or a student with a detail branch."""

from types import SimpleNamespace

import numpy as np
import pytest
import torch
from helpers.toy_video import scene, video_on_disk

from crossfade.data.colors import Colors
from crossfade.data.dataset import frame_to_tensor
from crossfade.data.views import Zoomed, zoomed_labels
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.models.frozen.features import FeatureCache
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.count import Vote
from crossfade.teachers.vote.disputes import Dispute, Disputes
from crossfade.teachers.vote.predictions import Prediction, Predictor, StoredPredictions
from crossfade.teachers.vote.student import Student

RED, GREEN, BLUE, NEVER = range(4)
NAMES = TAUGHT, REFINED, PRETRAINED = "teacher", "refined_teacher", "source_model"
CONFIG = VoteConfig(candidates=NAMES)
PIXELS = 700, 700, 120, 0
AGREED = Disputes(areas=dict.fromkeys(NAMES, PIXELS))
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


def predictor(student, teacher, domain, follows_hints=True):
    def predict(seen, place, hints=None):
        if hints is not None and follows_hints:
            return hints / hints.sum(0)
        return sure(student(place[1], isinstance(seen, Zoomed)))

    asked = SimpleNamespace(
        predict=lambda seen, place: sure(teacher(place[1], isinstance(seen, Zoomed))),
        changed_by_answers=lambda seen, place: None,
    )
    students = {PRETRAINED: SimpleNamespace(predict=predict)}
    return Predictor({name: CANDIDATES[name](students, PIXELS) for name in NAMES}, asked, domain, domain.size)


def judged(student, teacher, domain, labeled=None, **more):
    places = [(domain.videos[0], k) for k in range(4)]
    return Vote.of(
        CONFIG, predictor(student, teacher, domain, **more).predict, places, AGREED, PIXELS, domain.size, labeled
    )


def voted(vote, student, taught, domain, k=0, answered=None):
    """The labels of a frame; `vote` may be just the candidates' scores."""
    vote = Vote(CONFIG, vote, PIXELS, domain.size) if isinstance(vote, dict) else vote
    predicted = predictor(student, None, domain).predict(place := (domain.videos[0], k), scores=taught)
    return vote.labels(predicted._replace(answered=answered), place)


@pytest.fixture
def domain(tmp_path):
    return video_on_disk(tmp_path / "target", labeled=False)


@pytest.mark.parametrize(("student", "teacher"), [(right, blind), (blind, right), (right, guessing), (guessing, right)])
def test_whoever_misses_a_class_or_contradicts_itself_is_outvoted(domain, student, teacher):
    vote = judged(student, teacher, domain)
    assert (voted(vote, student, sure(teacher(2)), domain, 2) != scene(2)).sum() <= CORNERS
    assert ("the source model 100" if student is right else "the teacher 100") in vote.notes()[0]


@pytest.mark.parametrize(("student", "teacher"), [(right, too_large), (too_large, right)])
def test_labels_decide_between_two_steady_candidates(domain, tmp_path, student, teacher):
    assert {PRETRAINED, TAUGHT} <= judged(student, teacher, domain).weights.keys()
    vote = judged(student, teacher, domain, video_on_disk(tmp_path / "labeled", frames=2))
    assert (voted(vote, student, sure(teacher(5)), domain, 5) != scene(5)).sum() <= CORNERS
    assert "on your labeled frames" in vote.notes()[0]


def test_steady_borders_do_not_hide_a_guessing_teacher_and_only_labels_speak_for_them(domain, tmp_path):
    assert judged(right, guessing, domain, follows_hints=False).weights.keys() == {PRETRAINED}
    scores = judged(right, guessing, domain, video_on_disk(tmp_path / "labeled", frames=2), follows_hints=False).scores
    assert scores[PRETRAINED] > scores[REFINED] > scores[TAUGHT]


def test_a_teacher_that_has_only_memorized_the_labeled_frames_is_outvoted(domain, tmp_path):
    def memorizing(k, zoomed=False):
        return (right if k < 2 else guessing)(k, zoomed)

    vote = judged(right, memorizing, domain, video_on_disk(tmp_path / "labeled", frames=2))
    assert vote.weights.keys() == {PRETRAINED}


def test_a_labeled_frame_keeps_its_labels_and_the_vote_fills_their_gaps(domain, tmp_path):
    labeled = video_on_disk(tmp_path / "labeled", frames=2)
    labels = voted(judged(blind, blind, domain, labeled), blind, sure(blind(1)), labeled, 1)
    assert np.array_equal(labels, scene(1))


def test_a_teacher_with_two_thirds_of_the_vote_corrects_what_a_student_invents(domain):
    vote = Vote(CONFIG, {TAUGHT: 0.822, REFINED: 0.822, PRETRAINED: 0.8}, PIXELS, domain.size)
    assert vote.weights[PRETRAINED] == pytest.approx(1 / 3, abs=0.01)
    assert voted(vote, right, sure(blind(0)), domain)[20, 8] == GREEN


@pytest.mark.parametrize("names", [(TAUGHT, PRETRAINED), NAMES, (TAUGHT, PRETRAINED, "restyled", "recolored")])
def test_more_candidates_give_their_side_no_more_of_the_vote(domain, names):
    weights = Vote(CONFIG, dict.fromkeys(names, 0.8), PIXELS, domain.size).weights
    assert (weights.keys(), sum(weights.values())) == ({*names}, pytest.approx(1))
    assert weights[TAUGHT] + weights.get(REFINED, 0) == pytest.approx(0.5)


@pytest.mark.parametrize("voter", [TAUGHT, REFINED])
def test_a_doubt_of_the_teacher_neither_becomes_an_object_nor_leaves_a_gap(domain, voter):
    doubting = sure(blind(0)).lerp(sure(right(0)), 0.43)
    labels = voted({voter: 0.8}, blind, doubting, domain)
    assert labels[20, 8] == GREEN


def test_answers_and_classes_that_the_source_lacks_are_the_teachers(domain):
    answered, taught = torch.zeros(32, 48), blind(0)
    answered[18:], taught[:6, 30:] = 1, NEVER
    labels = voted({PRETRAINED: 0.9}, right, sure(taught), domain, answered=answered)
    assert (labels[16, 8], labels[20, 8], labels[2, 40]) == (BLUE, GREEN, NEVER)


@pytest.mark.parametrize("merging", [None, {"classes": 7, "merged": [[0, 5], [1], [2, 4], [3]]}])
def test_the_branch_draws_what_the_head_is_told_and_otherwise_what_the_network_predicts(domain, merging):
    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    network = build_video_network(VideoNetworkConfig(frame=frame, merging=merging), 4).eval()
    detailed, place, blue = find_detailed(network.frame), (domain.videos[0], 0), sure(np.full(domain.size, BLUE))
    student = Student(network, FeatureCache(detailed.coarse, None), Colors(np.full(3, 99.0), 20.0))
    assert student.predict(domain, place, blue)[BLUE].min() > 0.9
    torch.nn.init.normal_(detailed.detail.classifier.weight, std=10.0)
    for matched, image in enumerate([domain.image(*place), student.colors.given_to(domain.image(*place))]):
        own = network.frame(frame_to_tensor(image, domain.size)[1]).logits[0].softmax(0)
        torch.testing.assert_close(student.predict(domain, place, matched=bool(matched)), own, atol=1e-3, rtol=0)


def test_a_far_worse_candidate_does_not_vote():
    assert Vote(VoteConfig(), {TAUGHT: 0.5, PRETRAINED: 0.8}, PIXELS, (2, 2)).weights == {PRETRAINED: 1}


def test_stored_probabilities_give_the_same_vote(domain, tmp_path):
    live, places = predictor(right, guessing, domain), [(domain.videos[0], k) for k in range(4)]
    refiner = SimpleNamespace(map_scores=lambda use, frames: (use(place, None) for place in frames))
    (stored := StoredPredictions(tmp_path / "stored", domain)).write(live, refiner, places, places)
    vote = Vote.of(CONFIG, stored.read, places, AGREED, PIXELS, domain.size)
    assert vote.scores == judged(right, guessing, domain).scores
    assert np.array_equal(*(vote.labels(read(places[2]), places[2]) for read in (stored.read, live.predict)))


def test_what_a_student_sees_in_one_frame_alone_is_outvoted_by_the_next(domain):
    def flickering(k, zoomed=False):
        ids = scene(k)
        ids[24:, 36:] = BLUE if k == 0 else GREEN
        return ids

    vote, places = Vote(CONFIG, {PRETRAINED: 0.9}, PIXELS, domain.size), [(domain.videos[0], k) for k in range(3)]
    labels = vote.label_all(predictor(flickering, right, domain).predict, domain, places)
    assert [ids[27, 41] for ids in labels] == [GREEN] * 3


@pytest.mark.parametrize(
    ("powers", "is_steady", "in_source", "expected"),
    [([1, 0], False, 20, GREEN), ([0], False, 20, BLUE), ([0, 1], True, 20, BLUE), ([0, 1], False, 300, BLUE)],
)
def test_a_doubtful_find_goes_if_it_is_unsteady_and_more_than_in_the_source(
    domain, powers, is_steady, in_source, expected
):
    def predict(place, zoomed=False):
        ids = scene(place[1])
        ids[24:, 36:] = BLUE if is_steady or not zoomed else GREEN
        unsure = sure(right(place[1], zoomed)).lerp(sure(zoomed_labels(ids) if zoomed else ids), 0.65)
        return Prediction({TAUGHT: sure(blind(place[1], zoomed)), PRETRAINED: unsure})

    config, pixels = VoteConfig(candidates=NAMES[::2], prior_powers=powers), (700, 700, in_source, 0)
    places, agreed = [(domain.videos[0], k) for k in range(2)], Disputes(areas=dict.fromkeys(NAMES[::2], PIXELS))
    vote = Vote.of(config, predict, places, agreed, pixels, domain.size)
    labels = vote.labels(predict(places[0]), places[0])
    assert (labels[27, 41], labels[20, 8]) == (expected, BLUE)
    assert ("a bias toward rare classes in the source model" in vote.notes()[-1]) == (expected == GREEN)


@pytest.mark.parametrize(("is_confirmed", "expected"), [(False, GREEN), (True, BLUE)])
def test_calibration_spares_a_region_that_a_person_has_confirmed(domain, is_confirmed, expected):
    place, unsure = (domain.videos[0], 0), sure(blind(0)).lerp(sure(right(0)), 0.65)
    where = {"frame": 0, "point": (8 / 48, 20 / 32), "label": BLUE, "area": 30}
    region = Dispute(candidate=PRETRAINED, missed_by=[TAUGHT], likeness=1.0, answer=True, **where)
    confirmed = {place[0].frames[0].image: [region] * is_confirmed}
    vote = Vote(CONFIG, {PRETRAINED: 0.8}, PIXELS, domain.size, confirmed=confirmed, powers={PRETRAINED: 1.0})
    assert vote.labels(Prediction({TAUGHT: sure(blind(0)), PRETRAINED: unsure}), place)[20, 8] == expected


def test_a_faint_frame_is_read_in_the_colors_of_the_source(domain):
    image = domain.image(domain.videos[0], 0)
    faint, colors = image // 8 + np.uint8([90, 60, 20]), Colors.of(image)
    assert np.abs(colors.given_to(faint).astype(int) - image).max() <= 8
    assert np.ptp(colors.given_to(np.zeros_like(image)), (0, 1)).tolist() == [0, 0, 0]
    student = SimpleNamespace(predict=lambda seen, place, matched: matched)
    assert CANDIDATES["color_matched"]({PRETRAINED: student}, PIXELS).predict(domain, None, None) is True
