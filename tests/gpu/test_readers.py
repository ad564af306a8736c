"""Reading ahead changes no batch, and a training starts its worker processes once."""

import multiprocessing
import threading
import zipfile
from contextlib import closing
from itertools import islice
from types import SimpleNamespace

import pytest
import torch
from helpers.toy_training import ToyPair, toy_method
from helpers.toy_video import video_on_disk

from crossfade.core.errors import UserError
from crossfade.data.dataset import ClipDataset
from crossfade.data.sampler import BatchReader, StepSampler, batches
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domain_batches import DomainBatches
from crossfade.training.trainer import Trainer


def names(clips, count):
    return [clip.names for clip in islice(clips, count)]


def test_threads_read_the_same_batches_and_end_with_their_reader():
    dataset, order = ClipDataset(ToyPair().source), StepSampler(12, 2, seed=1)
    with closing(BatchReader(dataset, ahead=3)) as reader:
        assert names(reader.batches(order), 7) == names(batches(dataset, order), 7)
    assert not any(thread.name.startswith("reader") for thread in threading.enumerate())


def test_several_threads_read_a_whole_step_ahead_for_a_gpu(monkeypatch):
    together, finished, read = threading.Barrier(3, timeout=20), threading.Semaphore(0), ClipDataset.__getitem__

    def read_together(dataset, index):
        together.wait()
        finished.release()
        return read(dataset, index)

    monkeypatch.setattr(ClipDataset, "__getitem__", read_together)
    monkeypatch.setattr("crossfade.data.sampler.available_cores", lambda: 3)
    config = TrainingConfig(batch=4, accumulate=2, crop=(8, 8), keep_aspect=True)
    gpu = SimpleNamespace(device=torch.device("meta"), process_index=0, num_processes=1)
    with closing(DomainBatches(ClipDataset(ToyPair().source), config, 0, 0, gpu, workers=0)) as side:
        next(side.whole(0))
        assert all(finished.acquire(timeout=20) for _ in range(1 + 8))


def test_a_read_of_optical_flow_survives_another_that_ends_meanwhile(tmp_path, monkeypatch):
    dataset, read = ClipDataset(video_on_disk(tmp_path), (-1, 0), [(1, 0)]), zipfile.ZipFile.read

    def overtaken(file, name):
        monkeypatch.setattr(zipfile.ZipFile, "read", read)
        dataset[1]
        return read(file, name)

    monkeypatch.setattr(zipfile.ZipFile, "read", overtaken)
    assert dataset[0].optical_flow[1, 0].valid.any()


def test_an_error_of_the_reading_thread_is_raised_to_the_caller(monkeypatch):
    def damaged(*_):
        raise UserError("3.png is damaged")

    monkeypatch.setattr(ClipDataset, "__getitem__", damaged)
    with closing(BatchReader(ClipDataset(ToyPair().source), ahead=3)) as reader, pytest.raises(UserError, match="3"):
        next(reader.batches(StepSampler(12, 2, seed=1)))


@pytest.mark.slow
def test_one_set_of_workers_serves_all_phases_of_a_training_in_the_right_order(monkeypatch):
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
    assert (len(none), len(processes), len(read)) == (0, 1, 8)
    assert read == expected
    assert {child.pid for child in multiprocessing.active_children()} <= others
