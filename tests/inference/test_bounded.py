"""Frames that are too large for a network are read in windows."""

import numpy as np
import pytest
import torch
from helpers.toy_video import COLORS, SPACE, ColorReader, reader, scene, video_on_disk
from torch import nn

import crossfade as cf
from crossfade.data.video.writer import VideoWriter
from crossfade.inference.bounded import BoundedStream, spans
from crossfade.inference.predict import Request, predict_video
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import FrameOutput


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


@pytest.mark.parametrize(("size", "is_said"), [((32, 48), True), ((64, 96), False)])
def test_video_that_is_shrunk_much_gets_a_note(tmp_path, size, is_said):
    with VideoWriter(tmp_path / "large.mp4", 12.0) as writer:
        writer.add(COLORS[scene(0, (128, 192))])
    model = Model(reader(), size, SPACE.name, SPACE.classes, COLORS, {})
    notes = predict_video(Request(tmp_path / "large.mp4", model, labels=tmp_path / "ids", device="cpu"), False).notes
    assert any("give a larger --size, up to 128 192" in note for note in notes) == is_said
