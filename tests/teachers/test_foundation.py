"""A head on a frozen encoder: what it learns, which classes it has, and the cache of the features."""

import subprocess
import sys
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from helpers.small_adaptation import TEACHER
from helpers.toy_video import SPACE, scene, video_on_disk

from crossfade.core.errors import UserError
from crossfade.data.extra_source import ExtraSource
from crossfade.data.label_space import OWN, load_label_space
from crossfade.datasets.street import towns
from crossfade.labels.classes.class_list import ClassList
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.features import FeatureCache
from crossfade.teachers import foundation, sources
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.select import varied_frames

pytestmark = pytest.mark.slow

TINY = VideoNetworkConfig(frame=FrameModelConfig(kind="frozen_vit", encoder="test_vit", pretrained=False))


def fitted(tmp_path, source, target, few=None, log=lambda *_: None, space=SPACE, points=(), **options):
    config = FoundationOptions(**TEACHER | options)
    context = TeacherContext(space, tmp_path, tmp_path / "cache", torch.device("cpu"))
    data = TeacherData(source, target, varied_frames(target, config.frames), few, points)
    FoundationTeacher.fit(config, data, context, tmp_path / "teacher", 0, log)
    return FoundationTeacher.load(config, context, tmp_path / "teacher")


def own(*names):
    return ClassList(classes=[{"name": name} for name in names]).label_space(OWN)


@pytest.fixture
def source(tmp_path):
    return video_on_disk(tmp_path / "source")


@pytest.fixture
def target(tmp_path):
    return video_on_disk(tmp_path / "target", frames=12, labeled=False)


@pytest.mark.parametrize("side", ["source", "labeled frames"])
def test_the_head_learns_any_classes_from_labels(tmp_path, source, target, side):
    """Even random features tell colors apart."""
    logged = {}
    head = {"source_steps": 40, "target_steps": 10, "batch": 64}
    domains = (source, target, None) if side == "source" else (None, target, source)
    teacher = fitted(tmp_path, *domains, lambda values, _: logged.update(values), size=(128, 192), head=head)
    probabilities = teacher.predict(target, (target.videos[0], 11))
    torch.testing.assert_close(probabilities.sum(0), torch.ones(target.size))
    assert (probabilities.argmax(0).numpy() == scene(11)).mean() > 0.9
    assert {"loss/source", "loss/target"} <= logged.keys()
    assert not (tmp_path / "cache/streets").exists()


def test_labeled_points_overrule_what_the_source_has_taught(tmp_path, source, target, monkeypatch):
    place, options = (target.videos[0], 11), {"size": (128, 192)}
    truth = scene(11)
    old, new = np.bincount(truth.ravel(), minlength=3).argsort()[::-1][:2]
    rows, columns = np.nonzero(cv2.erode((truth == old).astype(np.uint8), np.ones((5, 5))))
    height, width = truth.shape
    points = [
        LabeledPoint(place, x / width, y / height, int(new)) for y, x in zip(rows[::9], columns[::9], strict=True)
    ]
    options["head"] = {"source_steps": 40, "target_steps": 40, "batch": 64}
    monkeypatch.setattr("crossfade.teachers.answers.correction.ANSWER_WEIGHT", 10)
    teacher = fitted(tmp_path, source, target, points=points, **options)
    assert (teacher.predict(target, place).argmax(0).numpy()[rows, columns] == new).mean() > 0.9


def test_a_class_that_one_frame_alone_shows_is_learned(tmp_path, source, target):
    cv2.imwrite(str(source.manifest.root / "video/0-label.png"), np.full(source.size, 3, np.uint8))
    assert fitted(tmp_path, source, target, source_frames=1).unknown == ()


def test_a_teacher_without_anything_to_learn_from_is_refused(tmp_path, target):
    with pytest.raises(UserError, match="no labeled frames to learn the classes Red, Green, Blue, Never from"):
        fitted(tmp_path, None, target)


@pytest.fixture
def street_head(tmp_path, monkeypatch):
    """A tiny model for the classes of the towns, as if it came with crossfade."""
    network = build_video_network(TINY, 19).eval()
    save_model(tmp_path / "street", network, TINY, load_label_space("cityscapes19"), (48, 64))
    monkeypatch.setitem(towns.HEADS, "test_vit", str(tmp_path / "street"))
    monkeypatch.setattr(foundation, "save_head", save_model)  # its encoder cannot be downloaded
    monkeypatch.setattr(towns, "SIZE", (48, 64))
    return network


def test_classes_of_a_street_keep_the_shipped_head_and_others_get_an_output(tmp_path, source, target, street_head):
    space = replace(own("sky", "road", "crate", "never"), tables=own("a", "b", "c", "d").tables | SPACE.tables)
    source, target = (replace(domain, label_space=space) for domain in (source, target))
    head = {"source_steps": 0, "target_steps": 0}
    teacher = fitted(tmp_path, source, target, space=space, pretrained=True, towns=2, head=head)
    assert teacher.frame.merged[:3] == [(10,), (0,), (19,)]
    assert teacher.unknown == (3,)  # no label shows it
    assert torch.equal(teacher.frame.inner.classifier.weight[:19], street_head.frame.classifier.weight)
    assert (
        load_model(tmp_path / "teacher").description["trained_on"]["source"]
        == "toy and 2 rendered streets, with labels"
    )


def test_without_labels_classes_that_no_street_has_stay_unknown(tmp_path, target, street_head):
    space = own("sky", "lane marking", "road")
    teacher = fitted(tmp_path, None, replace(target, label_space=space), space=space, pretrained=True, towns=2)
    assert teacher.unknown == (1,)


def test_one_name_of_a_street_class_brings_no_towns(tmp_path, source, target, street_head):
    space = replace(SPACE, classes=("wall", "sofa", "lamp", "door"))
    source, target = (replace(domain, label_space=space) for domain in (source, target))
    assert fitted(tmp_path, source, target, space=space, towns=2).learned_from["wall"] == "your labels"
    assert not [*(tmp_path / "cache").glob("*towns")]


@pytest.mark.parametrize(
    ("options", "threshold", "expected"),
    [({"towns": 2}, -1.0, "your labels and toys"), ({"towns": 2}, 1.1, "your labels"), ({}, -1.0, "your labels")],
)
def test_streets_join_if_they_are_named_and_the_target_looks_like_them(
    tmp_path, source, target, monkeypatch, options, threshold, expected
):
    toys = ExtraSource("toys", 3, lambda space: [(0,), (1,), (2,), ()], lambda *_: source)
    monkeypatch.setattr(towns, "TOWNS", toys)
    monkeypatch.setattr(sources, "MIN_RESEMBLANCE", threshold)
    assert fitted(tmp_path, source, target, **options).learned_from["Red"] == expected


def test_the_head_of_streets_comes_with_their_frames_unless_it_is_refused():
    given = {}, {"towns": 12}, {"towns": 12, "street_head": False}
    assert [FoundationOptions(**each).street_head for each in given] == [False, True, False]
    assert not FoundationOptions().uses_extra_source


def test_teachers_do_not_import_the_renderer():
    code = "import sys, crossfade.teachers.teach; sys.exit('crossfade.datasets.renderer' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_classes_are_those_of_a_street_by_their_usual_names():
    space = own("Sky", "Pavement", "crate")
    assert towns.street_classes(space) == [(10,), (), ()]
    assert towns.street_synonyms(space) == {"sidewalk": "Pavement"}
    assert towns.street_synonyms(own("background", "slag")) == {}


def test_features_are_computed_once_and_again_after_damage(tmp_path, monkeypatch):
    model, calls, encode = build_video_network(TINY, 2).frame.eval(), [], FrozenViT.encode
    monkeypatch.setattr(FrozenViT, "encode", lambda *given: calls.append(1) or encode(*given))
    image = np.random.default_rng(0).integers(0, 255, (32, 48, 3), np.uint8)
    first = FeatureCache(model, tmp_path / "a").of(image)
    monkeypatch.setenv("CROSSFADE_FEATURES", str(tmp_path / "a"))
    assert torch.equal(FeatureCache(model, tmp_path / "b").of(image), first)
    assert (len(calls), first.shape) == (1, (256, 2, 3))
    (file,) = (tmp_path / "a").iterdir()
    file.write_bytes(file.read_bytes()[:-30])
    assert torch.equal(FeatureCache(model, tmp_path / "a").of(image), first)
    assert not torch.equal(FeatureCache(build_video_network(TINY, 2).frame.eval(), tmp_path / "a").of(image), first)
    assert len(calls) == 3
