import gc
import threading
import time
import tracemalloc
from pathlib import Path

import numpy as np
import pytest
import torch
from helpers.toy_training import ToyNetwork
from helpers.toy_video import COLORS, reader, scene

from crossfade.core.threads import prefetched
from crossfade.inference.averaging import AveragedStream, AveragingConfig, WindowedStream
from crossfade.inference.enlarging import label_map, labels_at
from crossfade.inference.runner import frame_logits
from crossfade.inference.stream import estimated_optical_flow, stream
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.base import upsample
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

SIZE = (32, 48)


def still(now: np.ndarray, previous: np.ndarray) -> OpticalFlow:
    assert now.shape == previous.shape == (*SIZE, 3)
    return OpticalFlow(torch.zeros(1, 2, *SIZE), torch.ones(1, 1, *SIZE, dtype=torch.bool))


def pictures(count: int, size: tuple[int, int] = SIZE):
    return (COLORS[np.kron(scene(k % 8), np.ones((size[0] // 32, size[1] // 48), np.uint8))] for k in range(count))


def test_frames_are_predicted_in_order():
    predictions = list(stream(reader(), pictures(8), SIZE))
    assert len(predictions) == 8
    for k, prediction in enumerate(predictions):
        assert np.array_equal(prediction.labels, scene(k))
        assert np.array_equal(prediction.frame, COLORS[scene(k)])
        assert prediction.labels.dtype == np.uint8
        assert prediction.seconds > 0


def test_labels_have_the_size_of_the_frame():
    predictions = list(stream(reader(), pictures(2, (64, 96)), SIZE))
    assert predictions[1].labels.shape == (64, 96)
    assert (predictions[1].labels == np.kron(scene(1), np.ones((2, 2)))).mean() > 0.95


def test_streaming_equals_unrolling():
    network = reader(fusion=True).eval()
    with torch.no_grad():
        network.temporal.sf_layer.weight.normal_()
    frames = torch.stack([torch.from_numpy(p).permute(2, 0, 1).float() / 255 for p in pictures(5)])[None]
    streamed = list(stream(network, pictures(5), SIZE, still))
    for t in range(1, 5):
        pair = frames[:, t - 1 : t + 1]
        with torch.no_grad():
            logits = network.unroll(pair, {(1, 0): still(np.zeros((*SIZE, 3)), np.zeros((*SIZE, 3)))}).logits
        assert np.array_equal(streamed[t].labels, logits.argmax(1)[0].numpy())


def test_windows_have_memories_of_their_own_and_are_averaged_where_they_overlap():
    """As if each window were a video: TMANet's published evaluation."""
    network = reader(fusion=True).eval()
    with torch.no_grad():
        network.temporal.sf_layer.weight.normal_()
    frames = [torch.from_numpy(p).permute(2, 0, 1)[None].float() / 255 for p in pictures(3)]
    windows = {(y, x): network.stream() for y in (0, 12) for x in (0, 16)}  # 20x32 of 32x48, every 12 and 16 pixels
    state, flow = WindowedStream(network, (20, 32), (12, 16)), None
    for frame in frames:
        total, count = torch.zeros(1, 4, *SIZE), torch.zeros(SIZE)
        for (y, x), alone in windows.items():
            place = (..., slice(y, y + 20), slice(x, x + 32))
            part = None if flow is None else OpticalFlow(flow.flow[place], flow.valid[place])
            total[place] += network.enlarged(frame_logits(alone, frame[place], part, "cpu"), (20, 32))
            count[place] += 1
        assert set(count.flatten().tolist()) == {1.0, 2.0, 4.0}
        torch.testing.assert_close(frame_logits(state, frame, flow, "cpu"), total / count)
        flow = still(np.zeros((*SIZE, 3)), np.zeros((*SIZE, 3)))


def test_frames_smaller_than_the_window_are_read_whole():
    frame = torch.rand(1, 3, *SIZE)
    whole = reader().enlarged(frame_logits(reader().stream(), frame, None, "cpu"), SIZE)
    torch.testing.assert_close(
        frame_logits(WindowedStream(reader(), (769, 769), (513, 513)), frame, None, "cpu"), whole
    )


@pytest.mark.parametrize("scales", [(1.0,), (0.75, 1.0, 2.0)])
@pytest.mark.parametrize("flip", [True, False])
def test_the_average_with_mirrored_frames_does_not_depend_on_the_side(flip, scales):
    torch.manual_seed(0)
    network = VideoNetwork(ToyNetwork(), NoMemory()).eval()

    def confidences(frames):
        averaging = AveragingConfig(flip=flip, scales=scales)
        return [found.confidence for found in stream(network, frames, SIZE, confidence=True, averaging=averaging)]

    mirrored = confidences(np.ascontiguousarray(frame[:, ::-1]) for frame in pictures(3))
    pairs = zip(confidences(pictures(3)), mirrored, strict=True)
    assert all(np.allclose(one, other[:, ::-1], atol=1e-5) for one, other in pairs) == flip


def test_each_form_of_a_frame_has_a_stream_of_its_own():
    """With the frame at its size, and optical flow in the pixels of that size."""

    class Recorder:
        network = reader()

        def __init__(self):
            streams.append(self)
            self.seen = []

        def step(self, frame, flow):
            self.seen.append((tuple(frame.shape[-2:]), None if flow is None else float(flow.flow[0, 0].mean())))
            return torch.zeros(1, 4, *frame.shape[-2:])

    streams: list[Recorder] = []
    stream = AveragedStream(Recorder, AveragingConfig(flip=True, scales=(1.0, 2.0)))
    flow = OpticalFlow(torch.ones(1, 2, 64, 96), torch.ones(1, 1, 64, 96, dtype=torch.bool))
    for between in (None, flow):
        torch.testing.assert_close(
            stream.step(torch.rand(1, 3, 64, 96), between).exp(), torch.full((1, 4, 64, 96), 0.25)
        )
    small, large = (64, 96), (128, 192)
    assert [one.seen[0] for one in streams] == [(small, None), (small, None), (large, None), (large, None)]
    assert [one.seen[1] for one in streams] == [(small, 1.0), (small, -1.0), (large, 2.0), (large, -2.0)]


def test_optical_flow_is_estimated_between_consecutive_frames():
    pairs: list[tuple[int, int]] = []

    def optical_flow(now: np.ndarray, previous: np.ndarray) -> OpticalFlow:
        pairs.append((int(now[0, 0, 0]), int(previous[0, 0, 0])))
        return still(now, previous)

    frames = (np.full((*SIZE, 3), k, np.uint8) for k in range(4))
    assert len(list(stream(reader(fusion=True), frames, SIZE, optical_flow))) == 4
    assert pairs == [(1, 0), (2, 1), (3, 2)]


def resident() -> int:
    """Bytes of this process in memory."""
    return int(Path("/proc/self/statm").read_text().split()[1]) * 4096


def peaks(count: int) -> tuple[int, int]:
    """The most Python (and numpy) held, and by how much the process grew, over a stream of `count` frames."""
    gc.collect()
    before = top = resident()
    tracemalloc.start()
    for prediction in stream(reader(fusion=True), pictures(count, (160, 240)), SIZE, still):
        assert prediction.labels.any()
        top = max(top, resident())
    held = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    return held, top - before


@pytest.mark.skipif(not Path("/proc/self/statm").exists(), reason="reads Linux's /proc")
def test_memory_does_not_grow_with_the_video():
    peaks(30)
    short, _ = peaks(30)
    held, grown = peaks(300)
    frame = 160 * 240 * 3
    assert held < short + 10 * frame
    assert grown < 100 * frame  # 300 frames held would be 300


def test_prefetching_is_bounded():
    made: list[int] = []

    def items():
        for k in range(20):
            made.append(k)
            yield k

    ahead = prefetched(items(), 3)
    assert next(ahead) == 0
    time.sleep(0.3)
    assert 3 <= len(made) <= 5
    assert list(ahead) == list(range(1, 20))


def test_decoding_errors_are_raised_to_the_caller():
    def items():
        yield 1
        raise OSError("bad frame")

    ahead = prefetched(items(), 2)
    assert next(ahead) == 1
    with pytest.raises(OSError, match="bad frame"):
        next(ahead)


def test_stopping_early_stops_the_thread():
    before = threading.active_count()
    ahead = prefetched(iter(range(1000)), 2)
    next(ahead)
    assert threading.active_count() == before + 1
    ahead.close()
    assert threading.active_count() == before


@pytest.mark.parametrize("align_corners", [False, True])
@pytest.mark.parametrize("size", [(7, 11), (36, 60), (111, 123), (160, 200)])
def test_labels_at_another_size_are_those_of_the_enlarged_logits(size, align_corners):
    torch.manual_seed(0)
    logits = torch.randn(2, 5, 9, 12).repeat_interleave(2, 2).repeat_interleave(2, 3)
    assert torch.equal(labels_at(logits, size, align_corners), upsample(logits, size, align_corners).argmax(1))
    logits[:, 3] = 9  # everywhere
    assert labels_at(logits, size, align_corners).unique().tolist() == [3]


@pytest.mark.parametrize("classes", [1, 2, 40, 300])
@pytest.mark.parametrize("grid", [(1, 1), (1, 7), (6, 9), (50, 4), (37, 53)])
def test_enlarged_noise_has_the_best_class_everywhere_also_one_that_wins_at_no_corner(classes, grid, monkeypatch):
    monkeypatch.setattr("crossfade.inference.enlarging.MAX_VALUES", 100 * classes)
    torch.manual_seed(0)
    logits, size = torch.randn(1, *grid, classes).permute(0, 3, 1, 2).requires_grad_(), (37, 53)
    labels, full = labels_at(logits, size, False), upsample(logits.detach(), size)
    torch.testing.assert_close(full.gather(1, labels[:, None])[:, 0], full.amax(1))
    assert np.array_equal(label_map(logits, size, False), labels[0].byte())
    assert torch.equal(labels_at(logits.repeat(1, 2, 1, 1), size, False), labels), "the first of equal classes wins"


@pytest.mark.parametrize("validity", [True, False])
def test_optical_flow_is_estimated_twice_only_for_its_validity(monkeypatch, validity):
    """Everything moves by two pixels, so that the last two columns lead out of the other frame."""
    calls = []

    class Known:
        def estimate(self, first, second):
            calls.append((first, second))
            return np.stack([np.full(first.shape[:2], 2.0 if len(calls) == 1 else -2.0), np.zeros(first.shape[:2])])

    monkeypatch.setattr("crossfade.inference.stream.build_estimator", lambda *_: Known())
    frames = np.zeros((2, 8, 12, 3), np.uint8)
    found = estimated_optical_flow(OpticalFlowConfig(), "cpu", validity)(*frames)
    assert len(calls) == (2 if validity else 1)
    assert found.flow[0, :, 0, 0].tolist() == [2.0, 0.0]
    assert found.valid[0, 0, 0].tolist() == [True] * 10 + [not validity] * 2
