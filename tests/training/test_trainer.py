"""Killed at any moment and started again, a training gives the weights of an uninterrupted one, bit for bit."""

import os
import random
import signal
import socket
import time
from itertools import islice
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from helpers import toy_training
from helpers.toy_video import CLASSES, reader, video_on_disk

from crossfade.core.errors import UserError
from crossfade.data.sampler import StepSampler
from crossfade.methods import build_method
from crossfade.methods.base import StepOutput
from crossfade.training import save_points
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.distributed import make_accelerator
from crossfade.training.domains import Domains
from crossfade.training.save_points import SavePoints
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

TESTS = Path(__file__).resolve().parents[1]


def same(a, b):
    assert a.keys() == b.keys()
    for key, value in a.items():
        if isinstance(value, dict):
            same(value, b[key])
        elif isinstance(value, torch.Tensor):
            assert torch.equal(value, b[key]), key


def ended(processes):
    """Wait until they have ended without an error."""
    for process in processes:
        process.join(120)
    assert [process.exitcode for process in processes] == [0] * len(processes)


@pytest.fixture(scope="module")
def whole(tmp_path_factory):
    folder = tmp_path_factory.mktemp("whole")
    toy_training.main(folder / "checkpoints", folder / "out")
    return torch.load(folder / "out.0", weights_only=True)


def test_killed_twice_and_resumed(whole, tmp_path):
    moments = random.Random(5)
    for kill in range(2):
        process = toy_training.start(tmp_path / "c", tmp_path / "out", PAUSE="0.03")
        wanted = (kill + 1) * 2
        deadline = time.monotonic() + 120
        while len(list((tmp_path / "c").rglob("step-*"))) < min(wanted, 2) and time.monotonic() < deadline:
            time.sleep(0.01)
        time.sleep(moments.uniform(0.0, 0.4))
        process.kill()
        process.join()
        assert not (tmp_path / "out.0").exists()
        assert list((tmp_path / "c").rglob("step-*.ckpt"))
    ended([toy_training.start(tmp_path / "c", tmp_path / "out")])
    resumed = torch.load(tmp_path / "out.0", weights_only=True)
    assert 0 < resumed["resumed"] < toy_training.STEPS
    same(whole["network"], resumed["network"])
    same(whole["method"], resumed["method"])


def stopped(folder, monkeypatch, request_=signal.SIGTERM):
    """A training that is asked to stop during step 11."""
    after = toy_training.ToyMethod.after_step
    with monkeypatch.context() as patch:
        patch.setattr(
            toy_training.ToyMethod,
            "after_step",
            lambda self, step: (step == 10 and os.kill(os.getpid(), request_), after(self, step)),
        )
        toy_training.main(folder / "c", folder / "out")


@pytest.mark.parametrize(
    ("request_", "end", "status"), [(signal.SIGTERM, SystemExit, (143,)), (signal.SIGINT, KeyboardInterrupt, ())]
)
def test_a_request_to_stop_saves_the_running_step(whole, tmp_path, monkeypatch, request_, end, status):
    with pytest.raises(end) as ended:
        stopped(tmp_path, monkeypatch, request_)
    assert ended.value.args == status
    toy_training.main(tmp_path / "c", tmp_path / "out")
    resumed = torch.load(tmp_path / "out.0", weights_only=True)
    assert resumed["resumed"] == 11
    same(whole["network"], resumed["network"])


def test_checkpoints_are_frequent_where_they_are_cheap(monkeypatch):
    now, saved, cost = [0.0], [], 0.01
    monkeypatch.setattr(save_points, "time", SimpleNamespace(monotonic=lambda: now[0]))

    def save(step):
        saved.append(step)
        now[0] += cost

    with SavePoints(every=100, accelerator=SimpleNamespace(num_processes=1)) as points:
        for step in (99, 100, 101):
            points.save_if_due(step, False, save)
        points.save_if_due(102, True, save)
        assert saved == [100, 102]
        for step in range(201, 301):
            now[0] += 1.0
            cost = 0.01 if step < 210 else 1.01  # then one in 50 seconds, also at step 300
            points.save_if_due(step, False, save)
        assert saved == [100, 102, 204, 208, 212, 263]


def test_a_request_after_the_last_step_is_not_forgotten():
    before = signal.getsignal(signal.SIGTERM)
    with pytest.raises(SystemExit) as end, SavePoints(10, SimpleNamespace(num_processes=1)):
        os.kill(os.getpid(), signal.SIGTERM)
    assert end.value.code == 143
    assert signal.getsignal(signal.SIGTERM) == before


def test_only_a_second_interrupt_ends_a_step():
    done = []

    def step():
        with SavePoints(10, SimpleNamespace(num_processes=1)):
            for request in (signal.SIGINT, signal.SIGTERM, signal.SIGINT, signal.SIGTERM):
                os.kill(os.getpid(), request)
                done.append(request)

    with pytest.raises(KeyboardInterrupt):
        step()
    assert done == [signal.SIGINT, signal.SIGTERM]


def test_two_processes_read_the_clips_that_one_reads_in_twice_as_many_passes():
    one = [*islice(StepSampler(12, 2, seed=3), 8)]
    two = [islice(StepSampler(12, 2, seed=3, rank=rank, world=2), 4) for rank in range(2)]
    assert [clips for both in zip(*two, strict=True) for clips in both] == one


def test_a_damaged_checkpoint_costs_only_the_steps_since_the_one_before(whole, tmp_path):
    toy_training.main(tmp_path / "c", tmp_path / "first")
    before, newest = sorted((tmp_path / "c").rglob("step-*.ckpt"))
    newest.write_bytes(newest.read_bytes()[:1000])
    toy_training.main(tmp_path / "c", tmp_path / "out")
    again = torch.load(tmp_path / "out.0", weights_only=True)
    assert again["resumed"] == int(before.name.split("-")[1])
    same(whole["network"], again["network"])


def test_a_finished_method_ends_the_run_and_stays_ended_on_resume(tmp_path, monkeypatch):
    steps = []
    monkeypatch.setattr(toy_training.ToyMethod, "after_step", lambda self, step: steps.append(step))
    monkeypatch.setattr(toy_training.ToyMethod, "finished", property(lambda self: len(steps) >= 3))
    trainer = Trainer(TrainingConfig(steps=9, batch=2), Runtime(device="cpu", figure_every=0, checkpoint_every=100))
    trainer.fit(toy_training.toy_method(), toy_training.ToyPair(), checkpoints=tmp_path)
    assert steps == [0, 1, 2]
    assert trainer.fit(toy_training.toy_method(), toy_training.ToyPair(), checkpoints=tmp_path) == 3
    assert steps == [0, 1, 2]


def two_ranks(folder, out, **environment):
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = str(probe.getsockname()[1])
    common = {
        "WORLD_SIZE": "2",
        "MASTER_ADDR": "127.0.0.1",
        "MASTER_PORT": port,
        "ACCELERATE_USE_CPU": "true",
        **environment,
    }
    ended([toy_training.start(folder, out, RANK=str(r), LOCAL_RANK=str(r), **common) for r in range(2)])
    return [torch.load(f"{out}.{r}", weights_only=True) for r in range(2)]


def test_two_ranks_go_on_from_one_and_agree_also_when_one_was_killed_before_it_saved(tmp_path, monkeypatch):
    with pytest.raises(SystemExit):
        stopped(tmp_path, monkeypatch)
    first, second = two_ranks(tmp_path / "c", tmp_path / "out", ACCUMULATE="1")
    assert (first["resumed"], second["resumed"]) == (11, 11)
    same(first["network"], second["network"])
    alone = toy_training.ToyNetwork()
    assert first["network"].keys() == {f"frame.{name}" for name in alone.state_dict()}
    max((tmp_path / "c").glob("step-*-1-of-2.ckpt")).unlink()
    again = two_ranks(tmp_path / "c", tmp_path / "again", ACCUMULATE="1")
    assert [rank["resumed"] for rank in again] == [56, 56]
    same(first["network"], again[0]["network"])
    same(first["network"], again[1]["network"])


def test_a_loss_that_is_not_finite_stops_with_a_sentence(monkeypatch):
    def broken(self, *_, **__):
        weight = next(self.network.parameters())
        return StepOutput({"ce": weight.sum() * float("nan")})

    monkeypatch.setattr(toy_training.ToyMethod, "step", broken)
    trainer = Trainer(TrainingConfig(steps=3, batch=2), Runtime(device="cpu"))
    with pytest.raises(UserError, match=r"not finite at step 3 .*lower the learning rate"):
        trainer.fit(toy_training.toy_method(), toy_training.ToyPair())


@pytest.mark.parametrize(("losses", "diverges"), [((2.0, 1e3, 3.5e14), True), ((5e4, 9e4, 4e4), False)])
def test_a_loss_that_explodes_stops_the_training_and_a_large_one_does_not(losses, diverges, monkeypatch):
    def given(self, step, *_, **__):
        return StepOutput({"ce": 0 * next(self.network.parameters()).sum() + losses[step]})

    monkeypatch.setattr(toy_training.ToyMethod, "step", given)
    trainer = Trainer(TrainingConfig(steps=3, batch=2), Runtime(device="cpu"))
    if diverges:
        with pytest.raises(UserError, match=r"has diverged at step 3 .*lower the learning rate"):
            trainer.fit(toy_training.toy_method(), toy_training.ToyPair())
    else:
        assert trainer.fit(toy_training.toy_method(), toy_training.ToyPair()) == 0


def test_sampling_weights_of_a_method_determine_the_source_clips():
    trainer = Trainer(TrainingConfig(steps=3, batch=2), Runtime(device="cpu"))
    method = toy_training.toy_method()
    seen, step = set(), method.step

    def watched(number, total, source, target, draw=False):
        seen.update(source.names)
        return step(number, total, source, target, draw)

    method.step, method.sampling_weights = watched, lambda source: np.eye(len(source))[7]
    trainer.fit(method, toy_training.ToyPair())
    assert seen == {"train/toy/7"}


def test_an_offset_gives_the_draws_of_another_seed():
    def trained(seed, offset):
        method, config = toy_training.toy_method(), TrainingConfig(steps=2, batch=2, seed_offset=offset)
        Trainer(config, Runtime(device="cpu")).fit(method, toy_training.ToyPair(), seed)
        return method.before.item()

    assert trained(1, 0) != trained(1, 1000) == trained(1001, 0)


def test_class_balance_without_class_frequencies_is_refused(tmp_path):
    domain = video_on_disk(tmp_path)
    method = build_method("supervised", reader(), CLASSES, class_balance=0.5)
    trainer = Trainer(TrainingConfig(steps=1), Runtime(device="cpu", title="toy"))
    with pytest.raises(UserError, match=r"^toy: the method's class_balance requires class frequencies"):
        trainer.fit(method, Domains(domain, domain))


def test_weights_of_clips_are_summed_once(monkeypatch):
    summed, cumsum = [], np.cumsum
    monkeypatch.setattr(np, "cumsum", lambda values: summed.append(1) or cumsum(values))
    drawn = [*islice(StepSampler(4, 3, seed=0, weights=np.array([0.0, 1.0, 0.0, 3.0])), 20)]
    assert {k for step in drawn for k in step} == {1, 3}
    assert len(summed) == 1


@pytest.mark.parametrize("name", ["RANK", "WORLD_SIZE"])
def test_a_rank_that_is_no_number_is_one_sentence(name, monkeypatch):
    monkeypatch.setenv(name, "abc")
    with pytest.raises(UserError, match=f"the environment variable {name} is 'abc', which is not a number"):
        make_accelerator("cpu")
