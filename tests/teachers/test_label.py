"""Which frames a teacher labels, and how optical flow carries its labels to others."""

import threading
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from helpers.toy_video import SPACE, reader, scene, video_on_disk

from crossfade.core.device import takes_threads
from crossfade.inference.averaging import ONCE
from crossfade.labels.classes.class_list import ClassList
from crossfade.teachers import label, refine
from crossfade.teachers.config import RefinementConfig
from crossfade.teachers.label import propagate_labels, read_pseudo_labels, write_pseudo_labels
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.select import varied_frames

PLAIN = RefinementConfig(spatial_prior=0.0, islands=0.0)


@pytest.fixture
def target(tmp_path):
    space = replace(SPACE, tables={SPACE.name: {k: k for k in range(4)}})
    return replace(video_on_disk(tmp_path / "target", frames=12, labeled=False), label_space=space)


def propagated(target, keys, reach, folder):
    """{frame: its labels}, after the frames `keys` were labeled perfectly."""
    network, (video,) = reader().eval(), target.videos
    labeled = write_pseudo_labels(
        ModelTeacher(network, ONCE), network, target, [(video, k) for k in keys], PLAIN, folder
    )
    written = propagate_labels(labeled, reach, folder)
    result = read_pseudo_labels(target, folder)
    found = {k: result.label_of(result.videos[0], k) for k, frame in enumerate(result.videos[0].frames) if frame.label}
    assert written == len(found) - len(keys)
    return found


def test_labels_follow_the_motion_and_leave_out_what_came_into_view(target, tmp_path):
    found = propagated(target, (3, 5), 2, tmp_path / "labels")
    assert list(found) == [1, 2, 3, 4, 5, 6, 7]
    for k, labels in found.items():
        known = labels != 255
        assert (labels[known] == scene(k)[known]).all()
        assert (labels == 2).sum() == (scene(k) == 2).sum()
        assert known.all() == (k in (3, 5))


def test_without_a_reach_each_frame_gets_the_labels_of_the_nearest_one(target, tmp_path):
    found = propagated(target, (2, 8), None, tmp_path / "labels")
    assert list(found) == [*range(12)]
    for k, labels in found.items():
        assert (labels[labels != 255] == scene(k)[labels != 255]).all()
    assert (found[3] == 255).sum() < (found[5] == 255).sum() > (found[6] == 255).sum()


def test_labels_stay_where_optical_flow_is_missing_or_mostly_invalid(target, tmp_path, monkeypatch):
    assert list(propagated(replace(target, optical_flow=None), (3,), 2, tmp_path / "none")) == [3]
    assert list(propagated(target, (3,), 0, tmp_path / "off")) == [3]
    monkeypatch.setattr(label, "MIN_TRACKED_SHARE", 0.98)  # each step loses 24 of 1536 pixels
    assert list(propagated(target, (3,), 3, tmp_path / "invalid")) == [2, 3, 4]


@pytest.mark.parametrize(("device", "alone"), [("mps", True), ("cuda", False)])
def test_only_one_thread_refines_labels_on_apples_gpu(target, tmp_path, monkeypatch, two_threads, device, alone):
    threads, (video,) = set(), target.videos

    def watched(labels, *_):
        threads.add(threading.current_thread())
        return labels

    monkeypatch.setattr(refine, "takes_threads", lambda _: takes_threads(torch.device(device)))
    monkeypatch.setattr(refine, "without_islands", watched)
    write_pseudo_labels(ModelTeacher(reader().eval(), ONCE), None, target, [(video, 0), (video, 1)], PLAIN, tmp_path)
    assert (threads == {threading.current_thread()}) == alone


def test_a_short_scene_is_chosen_although_evenly_spaced_frames_miss_it(target):
    for k, color in ((0, 255), (1, 0)):
        cv2.imwrite(str(target.manifest.root / f"video/{k}.png"), np.full((*target.size, 3), color, np.uint8))
    chosen = [k for _, k in varied_frames(target, 3)]
    assert chosen[:2] == [0, 1]
    assert 4 <= chosen[2] <= 9  # a typical one of the others


def test_copies_of_a_frame_are_chosen_once_and_few_frames_all(target):
    assert len(varied_frames(target, 12)) == 12
    assert varied_frames(target, 3, labeled=True) == []
    for k in range(12):
        cv2.imwrite(str(target.manifest.root / f"video/{k}.png"), np.zeros((*target.size, 3), np.uint8))
    assert len(varied_frames(target, 3)) == 1


@pytest.mark.parametrize(
    ("name", "ids"), [("own", (1, 2, 3, 4)), ("own", (3, 2, 1, 0)), ("fruit", (0, 1, 2, 3)), ("a.txt", (0, 50, 60, 70))]
)
def test_pseudo_labels_keep_their_classes_whatever_ids_and_name_a_class_list_has(name, ids, target, tmp_path):
    listed = ClassList(classes=[{"name": title, "id": k} for title, k in zip(SPACE.classes, ids, strict=True)])
    found = propagated(replace(target, label_space=listed.label_space(name)), (3,), 1, tmp_path / "labels")
    assert list(found) == [2, 3, 4]
    for k, labels in found.items():
        assert (labels == scene(k))[labels != 255].all()
