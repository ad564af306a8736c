"""How much disk the features of a teacher take, and what happens if there is less."""

import shutil

import pytest
import torch
from helpers.small_adaptation import TEACHER
from helpers.tiny_sam import tiny_sam
from helpers.tiny_siglip import tiny_siglip
from helpers.toy_video import SPACE, video_on_disk

from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.teachers import encoded
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import Labeler, fit_teacher

pytestmark = pytest.mark.slow

FRAME = 256 * 12 * 18 * 2
"""The bytes of the features of one frame."""


@pytest.fixture(params=["without names", "with names"])
def fit(request, tmp_path, monkeypatch):
    """Fits a teacher to 3 frames of a source and 4 of a target; returns its weights and how many frames it encoded."""
    source, target = video_on_disk(tmp_path / "source"), video_on_disk(tmp_path / "target", 12, labeled=False)
    places = [(target.videos[0], k) for k in (8, 9, 10, 11)]  # which the source lacks
    monkeypatch.setattr("crossfade.teachers.teach.varied_frames", lambda *_: places)
    names = str(tiny_siglip()) if request.param == "with names" else None
    context = TeacherContext(SPACE, tmp_path, tmp_path / "cache", torch.device("cpu"))
    calls, encode = [], FrozenViT.encode
    monkeypatch.setattr(FrozenViT, "encode", lambda *given: calls.append(1) or encode(*given))

    def fitted(patches=48_000):
        calls.clear()
        head = TEACHER["head"] | {"patches": patches}
        config = FoundationOptions(**TEACHER | {"size": (192, 288), "names": names, "head": head})
        fit_teacher(config, source, target, None, context, tmp_path / "teacher", 0)
        return (tmp_path / "teacher/model.safetensors").read_bytes(), len(calls)

    return fitted


def sizes(tmp_path):
    return [file.stat().st_size for file in tmp_path.glob("cache/features/*")]


def test_of_source_frames_with_few_used_patches_only_these_are_cached(fit, tmp_path, monkeypatch):
    weights, _ = fit(60)
    assert sum(size > FRAME for size in sizes(tmp_path)) == 4
    assert fit(60) == (weights, 0)
    shutil.rmtree(tmp_path / "cache")
    monkeypatch.setattr(encoded, "MIN_USED_SHARE", 0)
    assert fit(60) == (weights, 7)
    assert sum(size > FRAME for size in sizes(tmp_path)) == 7


def test_further_frames_get_the_same_labels_without_growing_the_cache(tmp_path):
    source, target = video_on_disk(tmp_path / "source"), video_on_disk(tmp_path / "target", 12, labeled=False)
    context = TeacherContext(SPACE, tmp_path, tmp_path / "cache", torch.device("cpu"))

    def labeled(every, places):
        options = {"frames": 2, "label_every": every, "propagate": 0, "regions": str(tiny_sam())}
        config, folder = FoundationOptions(**TEACHER | options), tmp_path / str(every)
        fit_teacher(config, source, target, None, context, tmp_path / "teacher", 0)
        before = len(sizes(tmp_path))
        Labeler.load(config, tmp_path / "teacher", None, context).label(target, folder, places)
        return {int(file.stem): file.read_bytes() for file in folder.glob("0*.png")}, len(sizes(tmp_path)) > before

    labels, has_grown = labeled(5, None)
    assert labels.keys() == {1, 6, 11} | {k for _, k in varied_frames(target, 2)}
    assert not has_grown
    assert labeled(None, [(target.videos[0], k) for k in sorted(labels)]) == (labels, True)
