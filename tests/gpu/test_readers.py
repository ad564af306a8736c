"""Reading ahead changes no batch, and a training starts its worker processes once."""

import multiprocessing
import threading
from contextlib import closing
from itertools import islice

import pytest
from helpers.toy_training import ToyPair, toy_method

from crossfade.data.dataset import ClipDataset
from crossfade.data.sampler import BatchReader, StepSampler, batches
from crossfade.errors import UserError
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.diagnosis import DeployedModelProbe
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow


def names(clips, count):
    return [clip.names for clip in islice(clips, count)]


def test_a_thread_reads_the_same_batches_and_ends_with_its_reader():
    dataset, order = ClipDataset(ToyPair().source), StepSampler(12, 2, seed=1)
    with closing(BatchReader(dataset, ahead=True)) as reader:
        assert names(reader.batches(order), 7) == names(batches(dataset, order), 7)
    assert not any(thread.name.startswith("reader") for thread in threading.enumerate())


def test_an_error_of_the_reading_thread_is_raised_to_the_caller(monkeypatch):
    def damaged(*_):
        raise UserError("3.png is damaged")

    monkeypatch.setattr(ClipDataset, "__getitem__", damaged)
    with closing(BatchReader(ClipDataset(ToyPair().source), ahead=True)) as reader, pytest.raises(UserError, match="3"):
        next(reader.batches(StepSampler(12, 2, seed=1)))


def test_one_set_of_workers_serves_all_phases_of_a_training_in_the_right_order(monkeypatch):
    """The probe reads batches for `finish` in the middle of the training."""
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
            runtime = Runtime(device="cpu", workers=workers, probe=DeployedModelProbe(2, lambda *_: None))
            Trainer(TrainingConfig(steps=4, batch=2), runtime).fit(method, ToyPair())
        return read, processes - others

    (expected, none), (read, processes) = train(0), train(1)
    assert (len(none), len(processes), len(read)) == (0, 1, 12)
    assert read == expected
    assert {child.pid for child in multiprocessing.active_children()} <= others
