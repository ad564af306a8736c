"""Frames that are too large for a network are read in windows."""

import numpy as np
import pytest
import torch
from helpers.toy_video import COLORS, SPACE, ColorReader, reader, scene, video_on_disk
from torch import nn

import crossfade as cf
from crossfade.inference.bounded import BoundedStream
from crossfade.inference.predict import Request, predict_video
from crossfade.inference.runner import frame_logits, open_stream
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import detail_branch
from crossfade.models.frame.base import FrameOutput
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frame.windows import spans
from crossfade.models.frozen.features import FeatureCache

TINY = {"encoder": "test_vit", "pretrained": False, "channels": 16}


@pytest.fixture
def seen(monkeypatch):
    """The sizes that the toy network gets, whose window is 128 pixels."""
    sizes, encode = [], ColorReader.encode
    monkeypatch.setattr(ColorReader, "window", 128)
    monkeypatch.setattr(ColorReader, "encode", lambda *given: sizes.append(given[1].shape[-2:]) or encode(*given))
    return sizes


@pytest.mark.parametrize("length", [31, 1024, 1025, 2160, 3841, 20_000])
def test_windows_decide_each_pixel_once_and_stay_small(length):
    found = spans(length, 1024)
    assert [k for span in found for k in range(length)[span.decides]] == [*range(length)]
    assert max(span.reads.stop - span.reads.start for span in found) <= 1024 + 32


@pytest.mark.parametrize("stride", [1, 8])
@pytest.mark.parametrize("size", [(100, 128), (203, 331)])
def test_the_logits_are_those_of_the_whole_frame(seen, monkeypatch, size, stride):
    decode, pool = ColorReader.decode, nn.AvgPool2d(stride, ceil_mode=True)
    monkeypatch.setattr(ColorReader, "decode", lambda *given: FrameOutput(pool(decode(*given).logits), {}, None))
    frame = torch.rand(1, 3, *size)
    found = BoundedStream(reader()).step(frame, None)
    assert (len(seen) > 1) == (size != (100, 128))
    torch.testing.assert_close(found, reader().stream().step(frame, None))


def test_predict_and_evaluate_never_give_the_network_a_whole_large_frame(seen, tmp_path):
    size = (256, 384)
    model = Model(reader(fusion=True), size, SPACE.name, SPACE.classes, COLORS, {})
    labels = [frame.labels for frame in cf.predict(model, [COLORS[scene(k, size)] for k in range(2)], device="cpu")]
    assert np.mean(labels[1] == scene(1, size)) > 0.999
    assert cf.evaluate(model.network, video_on_disk(tmp_path, 2, size), device="cpu").metrics["miou"] > 0.99
    assert max(map(max, seen)) <= 160


@pytest.mark.parametrize("temporal", ["none", {"kind": "memory", "patches": True}], ids=["photo", "with a memory"])
def test_the_detail_branch_has_windows_of_its_own_that_change_nothing(monkeypatch, temporal):
    config = VideoNetworkConfig(frame={"kind": "detailed_vit", "shrink": 4, **TINY}, temporal=temporal)
    network, frame, read = build_video_network(config, 3).eval(), torch.rand(1, 3, 650, 730), []
    nn.init.normal_(network.frame.detail.classifier.weight)
    whole = frame_logits(open_stream(network), frame, None, "cpu")
    monkeypatch.setattr(detail_branch, "WINDOW", 544)
    network.frame.detail.stem.register_forward_pre_hook(lambda _, given: read.append(max(given[0].shape)))
    torch.testing.assert_close(frame_logits(open_stream(network), frame, None, "cpu"), whole)
    assert (len(read), max(read) < 544) == (4, True)
    assert network.frame.window == 4 * network.frame.coarse.window


def test_a_head_learns_from_the_features_of_the_windows_that_it_predicts_in(monkeypatch):
    monkeypatch.setattr(FrozenViT, "window", 128)
    network = build_video_network(VideoNetworkConfig(frame={"kind": "frozen_vit", **TINY}), 3).eval()
    frame = (255 * torch.rand(1, 3, 192, 256)).round() / 255
    features = FeatureCache(network.frame, None).of_frame(frame).float()
    logits = network.frame.decode({network.frame.stride: features}).logits
    torch.testing.assert_close(logits, BoundedStream(network).step(frame, None), atol=2e-3, rtol=0)


@pytest.mark.parametrize(("size", "is_said"), [((32, 48), True), ((64, 96), False)])
def test_video_that_is_shrunk_much_gets_a_note(tmp_path, size, is_said):
    with VideoWriter(tmp_path / "large.mp4", 12.0) as writer:
        writer.add(COLORS[scene(0, (128, 192))])
    model = Model(reader(), size, SPACE.name, SPACE.classes, COLORS, {})
    notes = predict_video(Request(tmp_path / "large.mp4", model, labels=tmp_path / "ids", device="cpu"), False).notes
    assert any("give a larger --size, up to 128 192" in note for note in notes) == is_said
