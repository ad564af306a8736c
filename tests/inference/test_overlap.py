"""`predict` works on several frames at once, gives the same labels in the same order, and says what would be faster."""

import threading
import time

import numpy as np
import pytest
import torch
from helpers.toy_memory import remembering_model
from helpers.toy_video import COLORS, SPACE, reader

from crossfade.core.device import takes_threads
from crossfade.core.threads import overlapped
from crossfade.data.dataset import resize_frame
from crossfade.inference import speed_advice, stream
from crossfade.inference.export import export
from crossfade.inference.exported import load_exported
from crossfade.inference.predict import Request, predict_video
from crossfade.inference.stream import Segmenter, live_predictions, segment
from crossfade.media.video.live import Position
from crossfade.media.video.sizes import shrunk
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model

pytestmark = pytest.mark.slow

SIZE = (32, 48)


def toy(fusion=False):
    return Model(reader(fusion=fusion).eval(), SIZE, SPACE.name, SPACE.classes, COLORS, {"steady": True})


def frames(count, size=SIZE):
    return [*np.random.default_rng(0).integers(0, 256, (count, *size, 3), np.uint8)]


def test_results_keep_their_order_if_a_later_one_is_done_first():
    second_is_done = threading.Event()

    def work(k):
        if k == 1:
            second_is_done.set()
        assert second_is_done.wait(60)
        return k

    assert [*overlapped(work, range(6), 2)] == [*range(6)]


@pytest.mark.parametrize("workers", [1, 2, 4])
def test_no_item_waits_for_a_worker(workers):
    taken, threads = [], threading.active_count()
    results = overlapped(str, (taken.append(k) or k for k in range(100)), workers)
    assert next(results) == "0"
    time.sleep(0.1)
    assert len(taken) <= max(2, workers)
    results.close()
    assert threading.active_count() == threads


@pytest.mark.parametrize("runtime", ["torch", "onnx", "openvino"])
@pytest.mark.parametrize("fusion", [False, True])
def test_labels_are_the_same_also_across_a_change_of_shape(runtime, fusion, two_threads):
    video = [*frames(5), *frames(3, (64, 32)), *frames(4)]
    plain, fast = ([*segment(toy(fusion), video, "cpu", runtime=runtime, overlap=on)] for on in (False, True))
    assert [each.runtime for each in fast] == [runtime] * 5 + ["torch"] * 3 + [runtime] * 4
    assert all(np.array_equal(a.labels, b.labels) for a, b in zip(plain, fast, strict=True))
    assert torch.get_num_threads() == 2


def test_the_workers_of_a_slow_network_take_live_frames_in_turn(two_threads):
    class Camera:
        size, drops = SIZE, True

        def __iter__(self):
            for k, frame in enumerate(frames(8)):
                yield frame, Position(k, k / 30, time.monotonic(), 0)

    model = toy()
    model.network.frame.register_forward_hook(lambda *_: time.sleep(0.1))
    found = [each.position for (each,) in live_predictions([Segmenter(model, "cpu", overlap=True)], Camera())]
    assert [position.index for position in found] == [*range(8)]
    assert np.diff([position.received for position in found[3:]]).min() >= 0.03  # taking turns evenly gives 0.05


@pytest.mark.parametrize("shape", [(540, 960), (417, 737), (832, 1001), (832, 1472), (400, 1000), (1081, 1919)])
def test_shrinking_differs_from_that_of_training_by_rounding_alone(shape):
    image, size = frames(1, shape)[0][:, ::-1], (416, 736)
    difference = resize_frame(shrunk(image, size), size).astype(int) - resize_frame(image, size)
    assert np.abs(difference).max() <= 1
    assert abs(difference.mean()) < 0.2


@pytest.mark.parametrize(
    ("count", "options", "is_advised"), [(100, {}, True), (99, {}, False), (100, {"runtime": "torch"}, False)]
)
def test_a_long_video_begins_with_advice(count, options, is_advised, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(speed_advice, "MIN_PARAMETERS_TO_DISTILL", 1)
    with VideoWriter(tmp_path / "drive.mp4", 2) as writer:
        for frame in frames(count):
            writer.add(frame)
    predict_video(Request(tmp_path / "drive.mp4", toy(), tmp_path / "out.mp4", device="cpu", **options))
    assert capsys.readouterr().err.startswith("note: a distilled model is several times as fast") == is_advised


def test_advice_names_what_is_not_installed_and_only_what_applies(tmp_path, monkeypatch):
    export(toy(), "onnx", tmp_path / "float.onnx")
    graph = load_exported(tmp_path / "float.onnx").network
    assert speed_advice.speed_advice(toy(fusion=True).network) is None
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr(speed_advice, "missing_packages", lambda *names: [*names])
    for small in (toy(), toy(fusion=True)):
        assert speed_advice.speed_advice(small.network).endswith("pip install onnx onnxscript onnxruntime")
    monkeypatch.setattr(speed_advice, "MIN_PARAMETERS_TO_DISTILL", 1)
    assert "`crossfade adapt` with --distill" in speed_advice.speed_advice(toy().network)
    assert "--memory" not in speed_advice.speed_advice(toy().network)
    with_memory = remembering_model(patches=True).network
    assert "--memory" not in speed_advice.speed_advice(with_memory)
    assert "--memory" in speed_advice.speed_advice(with_memory.without_memory())
    assert speed_advice.speed_advice(graph) is None
    graph.frame.is_int8 = True
    assert speed_advice.speed_advice(graph).endswith("pip install openvino")
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    assert speed_advice.speed_advice(graph) is None


@pytest.mark.parametrize(("device", "alone"), [("mps", True), ("cuda", False)])
def test_on_apples_gpu_the_network_runs_in_the_thread_that_smooths(monkeypatch, device, alone):
    model, threads = toy(fusion=True), set()
    model.network.temporal.sf_layer.register_forward_hook(lambda *_: threads.add(threading.current_thread()))
    monkeypatch.setattr(stream, "takes_threads", lambda _: takes_threads(torch.device(device)))
    assert len([*segment(model, frames(4), "cpu", overlap=True)]) == 4
    assert (threads == {threading.current_thread()}) == alone
