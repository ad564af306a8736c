"""Speed on a live video: the network, decoding and the estimation of optical flow."""

import json
import logging
import time
from dataclasses import replace

import cv2
import pytest
import torch
from helpers.toy_video import reader, video_on_disk

from crossfade.data.manifest import Manifest
from crossfade.data.shards import write_shards
from crossfade.evaluation import throughput
from crossfade.evaluation.evaluator import evaluate
from crossfade.evaluation.throughput import TIMED_PAIRS, Speed, seconds_of_optical_flow, seconds_to_decode
from crossfade.inference import stream
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.pipeline.evaluate import _record
from crossfade.training.tracking.base import NoTracker

LAST = {"which": "last", "rule": "no selection"}


def with_estimated_flow(root, **config):
    """The toy video with optical flow that counts as estimated with these parameters."""
    domain = video_on_disk(root)
    known = OpticalFlowConfig(**config)
    index = {"estimator": known.estimator, "parameters": known.model_dump(mode="json", exclude={"root", "ahead"})}
    (domain.optical_flow / "index.json").write_text(json.dumps(index))
    return domain


def test_parts_are_added_up():
    assert Speed(0.1, 0.1, 0.3).rates() == {"network": 10, "with_decoding": 5, "with_optical_flow": 2.5, "with_both": 2}
    unknown = Speed(0.1, 0.1, None).rates()
    assert (unknown["with_decoding"], unknown["with_optical_flow"], unknown["with_both"]) == (5, None, None)


def test_optical_flow_counts_only_for_networks_that_use_it(tmp_path):
    domain = with_estimated_flow(tmp_path, estimator="dis")
    fusion = evaluate(reader(fusion=True), domain, checkpoint=LAST).metrics["frames_per_second"]
    assert 0 < fusion["with_both"] < fusion["with_optical_flow"] < fusion["network"]
    assert fusion["with_both"] < fusion["with_decoding"] < fusion["network"]
    assert f"({torch.get_num_threads()} thread" in fusion["device"]
    alone = evaluate(reader(), domain, checkpoint=LAST).metrics["frames_per_second"]
    assert alone["with_optical_flow"] == alone["network"]
    assert alone["with_both"] == alone["with_decoding"] < alone["network"]


def test_timed_optical_flow_is_the_pair_s_in_both_directions(tmp_path, monkeypatch):
    domain = with_estimated_flow(tmp_path, estimator="dis", preset="ultrafast", absolute_tolerance=0.7)
    build, built, calls = stream.build_estimator, [], []

    def slow(config, device):
        built.append(config)
        estimator = build(config, device)
        monkeypatch.setattr(type(estimator), "estimate", watched(type(estimator).estimate))
        return estimator

    def watched(estimate):
        def call(self, first, second):
            calls.append(first.shape)
            time.sleep(0.01)
            return estimate(self, first, second)

        return call

    monkeypatch.setattr(stream, "build_estimator", slow)
    half = replace(domain, size=(16, 24))
    assert seconds_of_optical_flow(reader(fusion=True), half) > 0.02
    assert [(p.estimator, p.chosen_preset, p.absolute_tolerance) for p in built] == [("dis", "ultrafast", 0.7)]
    assert calls == [(16, 24, 3)] * 2 * (TIMED_PAIRS + 1)  # one pair warms up
    assert seconds_of_optical_flow(reader(), half) == 0.0
    assert len(built) == 1


def test_optical_flow_that_cannot_be_estimated_has_no_speed(tmp_path, caplog):
    fusion = reader(fusion=True)
    exact = video_on_disk(tmp_path / "exact")
    speed = evaluate(fusion, exact, checkpoint=LAST).metrics["frames_per_second"]
    assert (speed["with_optical_flow"], speed["with_both"]) == (None, None)
    assert speed["with_decoding"] < speed["network"]
    (exact.optical_flow / "index.json").write_text('{"estimator": "archive", "parameters": {"kind": "flo"}}')
    assert seconds_of_optical_flow(fusion, exact) is None
    assert seconds_of_optical_flow(fusion, video_on_disk(tmp_path / "none", optical_flow=False)) is None
    gone = with_estimated_flow(tmp_path / "raft", estimator="raft", weights="nowhere.pth")
    with caplog.at_level(logging.WARNING):
        assert seconds_of_optical_flow(fusion, gone) is None
    assert "nowhere.pth are missing" in caplog.text


def test_decoding_is_timed_as_frames_are_read_without_shards(tmp_path, monkeypatch):
    domain = video_on_disk(tmp_path, frames=4, size=(128, 192))
    (video,) = domain.videos
    frames = []
    for k, frame in enumerate(video.frames):
        name = f"video/{k}.jpg"
        cv2.imwrite(str(tmp_path / name), cv2.imread(str(tmp_path / frame.image)))
        frames.append(replace(frame, image=name))
    manifest = Manifest("toy", "toy", tmp_path, (replace(video, frames=tuple(frames)),), files={})
    small = replace(domain, manifest=manifest, size=(32, 48))
    list(write_shards(small, tmp_path / "shards"))
    shrunk, image = [], Manifest.image

    def watched(self, ref, shrink=1):
        shrunk.append(shrink)
        return image(self, ref, shrink)

    monkeypatch.setattr(Manifest, "image", watched)
    assert seconds_to_decode(small) > 0
    assert shrunk == [4] * 4  # a JPEG four times as large is decoded at a quarter
    assert seconds_to_decode(replace(small, shards=tmp_path / "shards")) > 0
    assert shrunk == [4] * 8  # a live video has no shards


def test_the_tracker_gets_every_known_number(tmp_path):
    class Record(NoTracker):
        def metrics(self, values, step=0):
            self.logged = dict(values)

    evaluation = evaluate(reader(fusion=True), with_estimated_flow(tmp_path, estimator="dis"), checkpoint=LAST)
    gap = {"domain_gap": {"before": None, "after": 0.5}}
    known = evaluation.metrics["frames_per_second"]
    for speeds in (known, known | {"with_optical_flow": None, "with_both": None}):
        record, metrics = Record(), evaluation.metrics | gap | {"frames_per_second": speeds}
        _record(record, replace(evaluation, metrics=metrics), tmp_path / "pictures")
        assert not [name for name in record.logged if "frames_per_second" in name]
        assert record.logged["eval/miou"] == metrics["miou"]
        assert record.logged["eval/vec8_matrix"] == 1.0
        assert record.logged["eval/domain_gap_after"] == 0.5
        assert "eval/domain_gap_before" not in record.logged
        assert "eval/vc16" not in record.logged


def test_a_slow_estimator_is_timed_on_fewer_pairs(tmp_path, monkeypatch):
    domain, calls = with_estimated_flow(tmp_path, estimator="dis"), []
    monkeypatch.setattr(throughput, "MAX_FLOW_SECONDS", 0.0)
    monkeypatch.setattr(throughput, "estimated_optical_flow", lambda *_: lambda *images: calls.append(images))
    assert seconds_of_optical_flow(reader(fusion=True), domain) >= 0
    assert len(calls) == 2


@pytest.mark.parametrize("few", [1, 3])
def test_a_few_pairs_are_enough(tmp_path, few, monkeypatch):
    monkeypatch.setattr(throughput, "TIMED_PAIRS", few)
    assert seconds_of_optical_flow(reader(fusion=True), with_estimated_flow(tmp_path, estimator="dis")) > 0
