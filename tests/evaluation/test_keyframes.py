"""Accuracy and speed of key frames: by their interval, and by the distance from one."""

import json
import math
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from helpers.toy_video import ColorReader, reader, video_on_disk
from sklearn.metrics import jaccard_score

from benchmarks.speed import key_frames as benchmark
from crossfade.core.errors import UserError
from crossfade.data.dataset import frames_in_order
from crossfade.data.label_space import IGNORE
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.evaluation.config import EvaluationConfig, EvaluationDomain
from crossfade.evaluation.evaluator import evaluate
from crossfade.evaluation.keyframes import accuracy_by_distance, with_distances
from crossfade.inference.enlarging import labels_at
from crossfade.inference.runner import frame_logits
from crossfade.models.temporal.davss import DAVSS, DAVSSModuleConfig
from crossfade.models.video_network import VideoNetwork

pytestmark = pytest.mark.slow

DISTANCES = (0, 1, 3, 7)


def swapping():
    """A network that repeats its last prediction with green and blue swapped: right on key frames only."""
    network = reader(fusion=True).eval()
    swap = torch.eye(4)[[0, 2, 1, 3]]
    network.temporal.sf_layer.weight.data = torch.cat([torch.zeros(4, 4), swap], 1)[..., None, None]
    return network


@pytest.mark.parametrize("labeled", [range(8), (2, 5)])
def test_every_labeled_frame_is_scored_at_every_distance_from_a_fresh_start(tmp_path, labeled):
    domain = video_on_disk(tmp_path)
    (video,) = domain.videos
    frames = tuple(Frame(f.image, f.label if k in labeled else None, f.time) for k, f in enumerate(video.frames))
    sparse = Video(video.name, video.split, video.size, frames)
    domain = type(domain)(
        Manifest("toy", "toy", tmp_path, (sparse,)), domain.optical_flow, domain.label_space, (32, 48), ("val",)
    )
    network = swapping()
    curve = accuracy_by_distance(network, domain, DISTANCES)

    seen = list(frames_in_order(domain, sparse))
    for distance in DISTANCES:
        predictions, labels = [], []
        for end in (end for end in labeled if end >= distance):
            stream = network.stream()
            for k in range(end - distance, end + 1):
                optical_flow = seen[k].optical_flow if k > end - distance else None
                prediction = labels_at(frame_logits(stream, seen[k].frame, optical_flow, "cpu"), (32, 48), False)
            known = seen[end].label.view(-1) != IGNORE
            predictions.append(prediction.view(-1)[known])
            labels.append(seen[end].label.view(-1)[known])
        naive = jaccard_score(torch.cat(labels), torch.cat(predictions), average="macro") if labels else math.nan
        assert curve[distance] == pytest.approx(naive, nan_ok=True)
    assert list(curve) == list(DISTANCES)
    assert curve[0] == 1.0
    assert curve[1] < 0.8
    assert math.isnan(curve[7]) == (7 not in labeled)


def test_distances_beyond_the_interval_are_rejected(tmp_path):
    frame = ColorReader()
    network = VideoNetwork(frame, DAVSS(DAVSSModuleConfig(interval=3, threshold=0.0, width=0.1), frame, 4)).eval()
    domain = video_on_disk(tmp_path)
    curve = accuracy_by_distance(network, domain, (0, 2))
    assert curve[0] == 1.0
    assert curve[2] < 1.0  # the threshold, which makes every frame a key frame, is disabled
    assert network.temporal.schedule.threshold == 0.0
    with pytest.raises(UserError, match="never 7 frames away"):
        accuracy_by_distance(network, domain, DISTANCES)


def test_classes_that_are_not_scored_are_left_out_of_the_curve(tmp_path):
    """Red is right at every distance, so that the mean over the others is lower."""
    network, domain = swapping(), video_on_disk(tmp_path)
    every = accuracy_by_distance(network, domain, (1,))[1]
    without = replace(domain, label_space=replace(domain.label_space, unscored=("Red",)))
    assert accuracy_by_distance(network, without, (1,))[1] < every
    published = EvaluationDomain(**vars(without), scoring=EvaluationConfig(every_class=True))
    assert accuracy_by_distance(network, published, (1,))[1] == every


def test_an_evaluation_shows_frames_at_every_distance_from_a_key_frame(tmp_path):
    frame, domain = ColorReader(), video_on_disk(tmp_path)
    davss = DAVSS(DAVSSModuleConfig(interval=3, width=0.1), frame, 4)
    network = VideoNetwork(frame, davss).eval()
    result = with_distances(evaluate(network, domain), network, domain)
    assert result.metrics["miou_by_distance"]["0"] == 1.0
    assert result.metrics["miou_by_distance"] == pytest.approx(
        {str(distance): miou for distance, miou in accuracy_by_distance(network, domain, range(3)).items()},
        abs=1e-6,
    )
    assert len(result.key_frames) == 4
    for sheet in result.key_frames:
        assert list(sheet.panels) == ["key frame", "1 after", "2 after", "truth"]
        known = sheet.panels["truth"].any(-1)
        assert (sheet.panels["key frame"] == sheet.panels["truth"])[known].all()
        assert not (sheet.panels["2 after"] == sheet.panels["truth"])[known].all()
    result.save(tmp_path / "out")
    assert len(list((tmp_path / "out/key_frames").glob("*.png"))) == 4
    plain = evaluate(reader(), domain)
    assert with_distances(plain, reader(), domain) is plain


def test_accuracy_by_interval(tmp_path):
    torch.manual_seed(0)
    frame = ColorReader()
    network = VideoNetwork(frame, DAVSS(DAVSSModuleConfig(interval=7, width=0.1), frame, 4))
    domain = video_on_disk(tmp_path)
    calls = []
    frame.register_forward_hook(lambda *_: calls.append(1))
    points = []
    for interval in (1, 2, 4):
        calls.clear()
        points += benchmark.accuracy_by_interval(network, domain, [interval])
        assert len(calls) == 8 / interval
    assert [point.interval for point in points] == [1, 2, 4]
    alone = evaluate(reader(), domain, checkpoint={}).metrics
    assert points[0].miou == alone["miou"] == 1.0
    assert points[0].consistency == alone["temporal_consistency"]["value"]
    assert all(point.miou < 1 and point.rate > 0 for point in points[1:])  # its optical flow network is untrained
    assert network.temporal.schedule.interval == 7


def test_the_threshold_is_kept(tmp_path):
    torch.manual_seed(0)
    frame = ColorReader()
    network = VideoNetwork(frame, DAVSS(DAVSSModuleConfig(interval=7, threshold=0.5, width=0.1), frame, 4))
    network.temporal.schedule.threshold = -1.0  # every mismatch exceeds it
    calls = []
    frame.register_forward_hook(lambda *_: calls.append(1))
    benchmark.accuracy_by_interval(network, video_on_disk(tmp_path), [4])
    assert len(calls) == 8


def test_the_command_prints_both_curves(tmp_path, monkeypatch, capsys):
    torch.manual_seed(0)
    frame, domain = ColorReader(), video_on_disk(tmp_path)
    model = SimpleNamespace(network=VideoNetwork(frame, DAVSS(DAVSSModuleConfig(interval=3, width=0.1), frame, 4)))
    monkeypatch.setattr(benchmark.DomainPair, "open", lambda *_: SimpleNamespace(evaluation=domain))
    monkeypatch.setattr(benchmark, "load_model", lambda *_: model)
    file = tmp_path / "curves.json"
    monkeypatch.chdir(Path(__file__).resolve().parents[2])
    monkeypatch.setattr("sys.argv", ["key_frames", "--model", "folder", "--intervals", "1", "--json", str(file)])
    assert benchmark.main() == 0
    printed = capsys.readouterr().out
    assert "| frames since the key frame | mIoU |\n|---:|---:|\n| 0 | 100.0 % |\n| 1 |" in printed
    found = json.loads(file.read_text())
    assert [*found["distances"]] == ["0", "1", "2"]
    assert found["distances"]["0"] == found["intervals"][0]["miou"] == 1.0


def test_a_network_without_key_frames_is_rejected(tmp_path):
    with pytest.raises(UserError, match="give a model whose temporal module is davss"):
        benchmark.accuracy_by_interval(reader(fusion=True), video_on_disk(tmp_path))
