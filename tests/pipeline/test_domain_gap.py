"""Category features of a toy network: their vectors, classes and groups, and the domain gap between them."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import cv2
import numpy as np
import pytest
import torch
from helpers.toy_video import COLORS, reader, video_on_disk

from crossfade.data.dataset import Domain
from crossfade.pipeline import evaluate
from crossfade.pipeline.evaluate import category_features, measure_gap, measure_gaps
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow


def test_vectors_are_mean_embeddings_of_a_class_in_a_frame(tmp_path):
    found = category_features(reader().eval(), video_on_disk(tmp_path), labels=True)
    assert found.vectors.shape == (24, 3)  # eight frames, three classes, RGB as the embedding
    assert found.classes.tolist() == [0, 1, 2] * 8
    assert found.vectors == pytest.approx(COLORS[found.classes] / 255, abs=1e-4)
    assert found.groups[::3].tolist() == [0, 0, 1, 1, 2, 3, 3, 4]  # stretches of frames of the one video


def test_target_labels_are_never_read(tmp_path, monkeypatch):
    domain = video_on_disk(tmp_path)
    monkeypatch.setattr(Domain, "label", lambda *_: pytest.fail("a label was read"))
    found = category_features(reader(wrong=(0, 3, 2, 1)).eval(), domain, labels=False, frames=4)
    assert found.classes.tolist() == [0, 2, 3] * 4


def test_unlabeled_frames_are_skipped_where_labels_are_used(tmp_path):
    domain = video_on_disk(tmp_path)
    (video,) = domain.videos
    frames = tuple(replace(f, label=f.label if k == 5 else None) for k, f in enumerate(video.frames))
    domain = replace(domain, manifest=replace(domain.manifest, videos=(replace(video, frames=frames),)))
    assert len(category_features(reader().eval(), domain, labels=True).classes) == 3
    nothing = replace(video, frames=tuple(replace(f, label=None) for f in frames))
    domain = replace(domain, manifest=replace(domain.manifest, videos=(nothing,)))
    assert len(category_features(reader().eval(), domain, labels=True).classes) == 0


def test_classes_of_few_pixels_have_no_vector(tmp_path):
    domain = video_on_disk(tmp_path)
    enough, few = (
        category_features(reader().eval(), replace(domain, size=size), labels=True) for size in ((8, 12), (2, 3))
    )
    assert 2 in enough.classes
    assert 2 not in few.classes


def test_gap_is_small_to_the_same_domain_and_two_to_a_brighter_one(tmp_path):
    domain = video_on_disk(tmp_path, frames=16, size=(32, 64))
    short = replace(domain.videos[0], frames=domain.videos[0].frames[:2])
    few = replace(domain, manifest=replace(domain.manifest, videos=(short,)))
    gap, arrays = measure_gap({"after": reader().eval()}, few, few, torch.device("cpu"))
    assert gap == {"after": None}  # two frames of each domain: too few
    videos = tuple(
        replace(domain.videos[0], name=str(k), frames=domain.videos[0].frames[k::5], split="val") for k in range(5)
    )
    both = replace(domain, manifest=replace(domain.manifest, videos=videos))
    gap, arrays = measure_gap({"after": reader().eval()}, both, both, torch.device("cpu"))
    assert gap["after"] < 0.7
    assert arrays["after_source_vectors"].dtype == np.float16
    assert arrays["after_target_classes"].tolist() == [0, 1, 2] * 16
    for path in (tmp_path / "video" / f"{k}.png" for k in range(16)):
        cv2.imwrite(str(path), cv2.imread(str(path)) // 8 * 7)  # a little darker, still recognized
    other = video_on_disk(tmp_path / "bright", frames=16, size=(32, 64))
    bright = replace(both, manifest=replace(both.manifest, root=other.manifest.root))
    gap, _ = measure_gap({"after": reader().eval()}, bright, both, torch.device("cpu"))
    assert gap["after"] == 2.0


def test_a_frame_model_is_measured_for_all_recipes_at_once(tmp_path, monkeypatch):
    domain, workspace = video_on_disk(tmp_path), Workspace(tmp_path)
    workspace.side("toy", "target").parent.mkdir(parents=True)
    workspace.side("toy", "target").write_text("{}")
    config = SimpleNamespace(model_dump_json=lambda: "{}")
    pair = SimpleNamespace(
        workspace=workspace, name="toy", sides=("target",), config=config, source=domain, evaluation=domain
    )
    monkeypatch.setattr(evaluate, "measure_gap", measure := Mock(wraps=measure_gap))

    def gaps(*weights):
        networks = [reader().eval() for _ in weights]
        for network, weight in zip(networks, weights, strict=True):
            network.frame.register_buffer("learned", torch.tensor(weight))
        models = (SimpleNamespace(network=each, config=SimpleNamespace(frame=config)) for each in networks)
        return measure_gaps(pair, *models, torch.device("cpu"))

    (gap, arrays), (again, same) = gaps(0, 1), gaps(0, 1)
    assert measure.call_count == 2
    assert gap == again
    assert [*gap] == ["before", "after"]
    assert {"before_source_vectors", "after_target_classes"} < arrays.keys() == same.keys()
    assert all((arrays[name] == same[name]).all() for name in arrays)
    next(workspace.checkpoints("domain_gap").iterdir()).write_bytes(b"damaged")
    gaps(0, 1)
    gaps(0, 2)
    assert measure.call_count == 4


@pytest.mark.parametrize(("size", "frames"), [((32, 64), 20), ((480, 640), 16)])
def test_large_frames_are_fewer(tmp_path, size, frames):
    domain = video_on_disk(tmp_path, frames=20, size=(32, 64)).at(size)
    _, arrays = measure_gap({"after": reader().eval()}, domain, domain, torch.device("cpu"))
    assert (arrays["after_source_classes"] == 0).sum() == (arrays["after_target_classes"] == 0).sum() == frames
