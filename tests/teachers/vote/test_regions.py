"""What a thing is: the vote on a drawn look-alike that the source lacks, and on a true thing that is missed."""

from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from helpers.toy_video import COLORS, SPACE, scene, video_on_disk

from crossfade.core.files import write_png
from crossfade.data.views import zoomed_labels
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.vote.count import Vote
from crossfade.teachers.vote.doubts import open_doubts
from crossfade.teachers.vote.predictions import Prediction
from crossfade.teachers.vote.regions import RegionJudge

GREEN, BLUE, YELLOW = 1, 2, 3
NAMES = "teacher", "source_model"
THING, INSIDE, POINT = np.s_[18:28, 30:42], (22, 36), (0.75, 0.7)
"""A second block, which only the target shows, and a pixel and a point of it."""
ON_BACKGROUND = "wall", "background", "block", "other block"


def with_thing(k, label=BLUE):
    ids = scene(k)
    ids[THING] = label
    return ids


def by_color(domain, places):
    def embed(place):
        return torch.from_numpy((domain.image(*place)[::2, ::2] == COLORS[:, None, None]).all(3)).float()

    return SimpleNamespace(of=embed)


def vote_on(folder, color, teacher, student, answer=None, classes=SPACE.classes, embeddings=by_color, **options):
    """The student is perfectly consistent, and the teacher's borders move by a pixel with the scale."""
    source, target = video_on_disk(folder / "source"), video_on_disk(folder / "target", 4, labeled=False)
    target = replace(target, label_space=replace(SPACE, classes=classes))
    places = [(target.videos[0], k) for k in range(4)]
    for k in range(4):
        write_png(folder / f"target/video/{k}.png", COLORS[with_thing(k, color)])

    def predict(place, zoomed):
        masks = teacher(place[1]), student(place[1])
        masks = (np.roll(zoomed_labels(masks[0]), 1, 1), zoomed_labels(masks[1])) if zoomed else masks
        sure = [(0.96 * torch.eye(4) + 0.01)[:, ids.astype(int)] for ids in masks]
        return Prediction(dict(zip(NAMES, sure, strict=True)))

    answers = [] if answer is None else [LabeledPoint(places[0], *POINT, answer)]
    disputes = RegionJudge(target, places, predict, NAMES, embeddings).disputes(source, 8, answers)
    vote = Vote.of(VoteConfig(candidates=NAMES, **options), predict, places, disputes, (700, 700, 120, 0), target.size)
    assert vote.factors["source_model"]["scale_consistency"] > vote.factors["teacher"]["scale_consistency"]
    labels = {ids[INSIDE] for ids in vote.label_all(predict, target, places)}
    return SimpleNamespace(vote=vote, labels=labels, disputes=disputes, doubts=open_doubts(disputes, vote))


def test_a_look_alike_is_outvoted_although_its_candidate_is_the_most_consistent(tmp_path):
    assert vote_on(tmp_path, YELLOW, scene, with_thing).labels == {GREEN}


def test_a_candidate_that_consistently_misses_a_true_thing_is_outvoted(tmp_path):
    assert vote_on(tmp_path, BLUE, with_thing, scene).labels == {BLUE}


def test_conflicting_evidence_is_a_doubt_with_one_example_of_each_kind_of_thing(tmp_path):
    (doubt,) = vote_on(tmp_path, YELLOW, scene, with_thing).doubts
    assert np.array_equal(doubt.mask(with_thing(doubt.frame)), with_thing(0) != scene(0))


def test_evidence_that_agrees_leaves_no_doubt(tmp_path):
    found = vote_on(tmp_path, YELLOW, with_thing, scene)
    assert (found.labels, found.doubts) == ({GREEN}, [])


@pytest.mark.parametrize(("color", "answer"), [(YELLOW, BLUE), (BLUE, GREEN)])
def test_one_answer_overrules_the_likeness_in_all_frames(tmp_path, color, answer):
    found = vote_on(tmp_path, color, scene, with_thing, answer)
    assert (found.labels, found.doubts) == ({answer}, [])


def test_a_class_that_one_candidate_never_finds_has_no_evidence_and_stays_in_doubt(tmp_path):
    found = vote_on(tmp_path, BLUE, lambda k: np.minimum(scene(k), GREEN), with_thing)
    assert {each["region_score"] for each in found.vote.factors.values()} == {1}
    assert (found.labels, [each.label for each in found.doubts]) == ({BLUE}, [BLUE])


def test_a_look_alike_on_which_all_agree_goes_to_the_background_and_is_shown(tmp_path):
    found = vote_on(tmp_path, YELLOW, with_thing, with_thing, classes=ON_BACKGROUND)
    assert (found.labels, [each.label for each in found.doubts]) == ({GREEN}, [BLUE])
    assert {each["region_score"] for each in found.vote.factors.values()} == {1}


def test_a_look_alike_that_is_rejected_costs_its_finder_no_votes(tmp_path):
    found = vote_on(tmp_path, YELLOW, scene, with_thing, classes=ON_BACKGROUND)
    assert (found.labels, found.vote.weights) == ({GREEN}, {"source_model": 1})
    assert [each.label for each in found.doubts] == [BLUE]


@pytest.mark.parametrize(
    "options",
    [
        {"color": BLUE},
        {"answer": BLUE},
        {"false_likeness": -9},
        {"classes": ("wall", "floor", "block", "other block")},
    ],
    ids=["like its class", "confirmed", "turned off", "no background"],
)
def test_a_region_on_which_all_agree_stays(tmp_path, options):
    options = {"color": YELLOW, "classes": ON_BACKGROUND} | options
    found = vote_on(tmp_path, teacher=with_thing, student=with_thing, **options)
    assert (found.labels, found.doubts) == ({BLUE}, [])


def test_a_rare_region_that_is_unlike_its_class_counts_as_an_unusual_object(tmp_path):
    disputes = vote_on(tmp_path, YELLOW, with_thing, with_thing, classes=ON_BACKGROUND).disputes
    assert disputes.rejected(0.45)
    disputes.areas = {name: [10 * area for area in areas] for name, areas in disputes.areas.items()}
    assert not disputes.rejected(0.45)


def test_nothing_is_rejected_by_an_encoder_that_cannot_tell_the_class_in_the_source(tmp_path):
    def by_chance(domain, places):
        def embed(place):
            return torch.randn(8, *domain.size, generator=torch.Generator().manual_seed(place[1]))[:, ::2, ::2]

        return SimpleNamespace(of=embed)

    found = vote_on(tmp_path, BLUE, with_thing, with_thing, classes=ON_BACKGROUND, embeddings=by_chance)
    assert found.disputes.source_likeness[BLUE] < 0
    assert not found.disputes.rejected(0.45)
    assert found.disputes.model_copy(update={"source_likeness": {BLUE: 1.0}}).rejected(0.45)


def test_the_background_has_no_regions(tmp_path):
    assert not vote_on(tmp_path, YELLOW, scene, with_thing, classes=("a", "b", "background", "c")).disputes.regions
