"""Frames of several sizes in one prediction: each is segmented as it would be alone."""

from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
from helpers.recordings import joined
from helpers.toy_network import ToyFrame, toy_video
from helpers.toy_video import SPACE

import crossfade as cf
from crossfade.inference.predict import Request, predict_video
from crossfade.media.video.reader import open_frames
from crossfade.models.checkpoint_io import Model
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

SIZES = [(48, 64)] * 2 + [(128, 48)] * 2 + [(96, 128)] * 3


@pytest.fixture(scope="module")
def model():
    torch.manual_seed(0)
    network = VideoNetwork(ToyFrame(len(SPACE.classes)), NoMemory()).eval()
    return Model(network, (48, 64), SPACE.name, SPACE.classes, SPACE.colors, {})


@pytest.fixture(scope="module")
def photos():
    random = np.random.default_rng(0)
    return [cv2.resize(random.integers(0, 256, (6, 6, 3), np.uint8), size[::-1]) for size in SIZES]


@pytest.mark.parametrize("runtime", ["torch", "onnx"])
def test_a_folder_of_photos_of_several_sizes(runtime, model, photos, tmp_path):
    for k, photo in enumerate(photos):
        cv2.imwrite(str(tmp_path / f"{k}.png"), photo[..., ::-1])
    summary = predict_video(Request(tmp_path, model, tmp_path / "out.mp4", tmp_path / "ids", runtime=runtime), False)
    for k, photo in enumerate(photos):
        assert np.array_equal(cv2.imread(str(tmp_path / f"ids/{k}.png"), 0), cf.predict(model, photo).labels)
    overlay = [*open_frames(tmp_path / "out.mp4")]
    assert [frame.shape[:2] for frame in overlay] == [(96, 128)] * 7
    assert overlay[2][:, :40].max() < 16 < overlay[2][:, 48:80].mean()
    assert summary.runtime == runtime
    assert any("PyTorch segmented 2 of the frames" in note for note in summary.notes) == (runtime == "onnx")


def test_a_network_with_a_memory_begins_again_at_a_new_shape(model, photos):
    remembering = replace(model, network=toy_video().eval())
    together, alone = ([*cf.predict(remembering, frames, steady=True)] for frames in (photos[:4], photos[2:4]))
    for result, expected in zip(together[2:], alone, strict=True):
        assert np.array_equal(result.confidence, expected.confidence)


def test_a_video_that_grows_gets_labels_of_each_size(model, tmp_path):
    (tmp_path / "a.ts").write_bytes(joined((2, (24, 32)), (9, (96, 128))))
    results = cf.predict(model, tmp_path / "a.ts", steady=True, out=tmp_path / "out.mp4")
    assert [result.labels.shape for result in results] == [(24, 32)] * 2 + [(96, 128)] * 9
    assert open_frames(tmp_path / "out.mp4").size == (96, 128)
