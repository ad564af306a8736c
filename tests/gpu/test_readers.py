"""Frames are decoded once and stay on the device; neither that nor reading ahead changes a batch."""

import multiprocessing
import threading
import zipfile
from collections import Counter
from contextlib import closing, nullcontext
from itertools import islice
from types import SimpleNamespace

import pytest
import torch
from helpers.toy_training import ToyPair, toy_method
from helpers.toy_video import video_on_disk

from crossfade.data import store
from crossfade.data.batches import BatchReader
from crossfade.data.clip import joined
from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.sampler import StepSampler, collate
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domain_batches import DomainBatches
from crossfade.training.trainer import Trainer


def names(clips, count):
    return [clip.names for clip in islice(clips, count)]


@pytest.mark.parametrize("threads", [0, 2])
@pytest.mark.parametrize("held", [0, 3, 8])
def test_what_fits_is_decoded_once_and_the_rest_streams_into_the_same_batches(tmp_path, monkeypatch, threads, held):
    dataset, order = ClipDataset(video_on_disk(tmp_path), labels=True), StepSampler(8, 2, seed=1)
    expected = [collate([dataset[k] for k in indices]) for indices in islice(order, 24)]
    monkeypatch.setattr(store, "HOST_BYTES", held * dataset.parts(0).frames[0].read().nbytes)
    decoded, image = [], Domain.image
    monkeypatch.setattr(Domain, "image", lambda domain, video, k: decoded.append(k) or image(domain, video, k))
    with closing(BatchReader(dataset, torch.device("cpu"), threads)) as reader:
        for plain, found in zip(expected, map(joined, reader.batches(order)), strict=False):
            assert torch.equal(found.frames, plain.frames)
            assert torch.equal(found.labels, plain.labels)
    assert [*Counter(decoded).values()].count(1) == held
    assert not any(thread.name.startswith("reader") for thread in threading.enumerate())


def test_a_gpu_holds_frames_by_its_memory_and_gets_them_from_pinned_memory(tmp_path, monkeypatch):
    pinned = []
    monkeypatch.setattr(torch.cuda, "get_device_properties", lambda _: SimpleNamespace(total_memory=32 * 2**30))
    monkeypatch.setattr(torch.cuda, "device", nullcontext)
    monkeypatch.setattr(torch.Tensor, "pin_memory", lambda tensor: pinned.append(tensor.dtype) or tensor)
    monkeypatch.setattr("crossfade.data.batches.moved", lambda tensor, device: tensor)
    gpu = torch.device("cuda")
    assert store.room_on(gpu) == 2 * 2**30
    with closing(BatchReader(ClipDataset(video_on_disk(tmp_path)), gpu, 1)) as reader:
        assert len([*islice(reader.batches(StepSampler(8, 2, seed=1)), 12)]) == 12
    assert pinned.count(torch.uint8) == 8


def test_several_threads_decode_ahead_for_a_gpu_unasked(tmp_path, monkeypatch):
    together, image = threading.Barrier(2, timeout=20), Domain.image
    monkeypatch.setattr(Domain, "image", lambda *given: (together.wait(), image(*given))[1])
    monkeypatch.setattr("crossfade.training.domain_batches.available_cores", lambda: 2)
    gpu = SimpleNamespace(device=torch.device("meta"), process_index=0, num_processes=1)
    with closing(DomainBatches(ClipDataset(video_on_disk(tmp_path)), TrainingConfig(batch=8), 0, 0, gpu, 0)) as side:
        assert next(side.whole(0)).frames.is_meta


def test_a_read_of_optical_flow_survives_another_that_ends_meanwhile(tmp_path, monkeypatch):
    dataset, read = ClipDataset(video_on_disk(tmp_path), (-1, 0), [(1, 0)]), zipfile.ZipFile.read

    def overtaken(file, name):
        monkeypatch.setattr(zipfile.ZipFile, "read", read)
        dataset[1]
        return read(file, name)

    monkeypatch.setattr(zipfile.ZipFile, "read", overtaken)
    assert dataset[0].optical_flow[1, 0].valid.any()


@pytest.mark.slow
def test_threads_serve_all_phases_of_a_training_in_the_right_order_without_any_process(monkeypatch):
    others = {child.pid for child in multiprocessing.active_children()}

    def train(workers):
        method, read, processes = toy_method(), [], set()
        step = type(method).step

        def note(*clips):
            read.extend(clips)
            processes.update(child.pid for child in multiprocessing.active_children())

        with monkeypatch.context() as patch:
            for phase in ("prepare", "finish"):
                patch.setattr(type(method), phase, lambda _, source, __: note(*names(source, 2)))
            patch.setattr(type(method), "step", lambda *a, **k: (note(a[3].names), step(*a, **k))[1])
            runtime = Runtime(device="cpu", workers=workers)
            Trainer(TrainingConfig(steps=4, batch=2), runtime).fit(method, ToyPair())
        return read, processes - others

    (expected, none), (read, processes) = train(0), train(1)
    assert (none, processes, len(read)) == (set(), set(), 8)
    assert read == expected
