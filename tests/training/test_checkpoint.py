"""Checkpoints are whole or absent; a damaged one falls back to the one before."""

import errno
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from helpers import toy_training
from helpers.toy_video import CLASSES, reader
from pydantic import BaseModel

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, atomic_path
from crossfade.core.versions import options_of
from crossfade.methods import build_method, method_config
from crossfade.training import checkpoint as module
from crossfade.training.checkpoint import Checkpoints, remove_checkpoints
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.frozen_weights import MIN_VALUES, FrozenWeights
from crossfade.training.trainer import Trainer

ALONE = SimpleNamespace(device="cpu", gather=lambda steps: steps)


def state(value=1.0):
    return {"network": {"w": torch.full((3,), value)}}


def of(folder, rate=0.1, rank=0, processes=1):
    return Checkpoints(folder, {"seed": 0, "training": {"optimizer": {"lr": rate}}}, rank, processes)


def steps(checkpoints):
    return [int(path.name.split("-")[1]) for path in checkpoints.files()]


def test_newest_is_found_and_old_ones_are_pruned(tmp_path):
    for step in (1, 2, 10):
        of(tmp_path).save(step, state())
    assert steps(of(tmp_path)) == [2, 10]
    assert of(tmp_path).newest()[0] == 10
    assert of(tmp_path / "nothing").newest() is None


@pytest.mark.parametrize("damage", [lambda b: b[:-5], lambda b: b[:200] + b"x" + b[201:], lambda b: b""])
def test_a_damaged_one_falls_back(tmp_path, damage):
    of(tmp_path).save(1, state())
    path = of(tmp_path).save(2, state())
    path.write_bytes(damage(path.read_bytes()))
    assert of(tmp_path).newest()[0] == 1


def test_all_damaged_is_an_error(tmp_path):
    of(tmp_path).save(1, state()).write_bytes(b"nothing")
    with pytest.raises(UserError, match="damaged"):
        of(tmp_path).newest()


def test_another_configuration_begins_afresh_and_neither_disturbs_the_other(tmp_path, caplog):
    first, second = of(tmp_path, 0.1), of(tmp_path, 0.2)
    for step in (400, 500):
        first.save(step, state())
    assert second.newest_common(ALONE) is None
    assert "(training.optimizer.lr was 0.1 and is 0.2): starting from the beginning" in caplog.text
    for step in (100, 200, 300):
        second.save(step, state())
        assert second.newest()[0] == step
    assert second.newest(at_most=299)[0] == 200
    assert second.newest(at_most=199) is None
    assert first.newest()[0] == 500
    remove_checkpoints(tmp_path, second.fingerprint)
    assert (steps(first), steps(second)) == ([400, 500], [])
    remove_checkpoints(tmp_path, first.fingerprint)
    assert not tmp_path.exists()


def test_another_number_of_processes_goes_on_from_the_newest_of_each(tmp_path):
    for rank in range(4):
        of(tmp_path, rank=rank, processes=4).save(5, state(rank))
    assert of(tmp_path).newest()[1]["network"]["w"][0] == 0
    for rank in range(2):
        for step in (6, 7):
            of(tmp_path, rank=rank, processes=2).save(step, state(10 + rank))
    found = [of(tmp_path, rank=rank, processes=4).newest() for rank in range(4)]
    assert [(step, int(state["network"]["w"][0])) for step, state in found] == [(7, 10), (7, 11), (7, 10), (7, 11)]
    assert len([*tmp_path.iterdir()]) == 4  # those of processes that there are no more are pruned too


def test_a_checkpoint_of_a_version_that_trains_differently_is_not_resumed(tmp_path, caplog, monkeypatch):
    of(tmp_path).save(3, state())
    assert of(tmp_path).newest_common(ALONE)[0] == 3
    monkeypatch.setattr(module, "TRAINED_BY", "training 1000")
    assert of(tmp_path).newest_common(ALONE) is None
    assert "trains differently: starting again" in caplog.text
    of(tmp_path).save(1, state())
    assert of(tmp_path).newest_common(ALONE)[0] == 1


class Earlier(BaseModel):
    lr: float = 0.1
    inner: tuple[int, ...] = (1, 2)


class Later(Earlier):
    momentum: float = 0.9


def test_an_option_that_did_not_exist_restarts_a_training_only_if_it_is_set(tmp_path):
    def training(config):
        return Checkpoints(tmp_path, {"seed": 0, "training": options_of(config)})

    earlier = training(Earlier())
    earlier.save(3, state())
    later = training(Later())
    assert later.newest()[0] == 3
    later.save(4, state())
    later.save(5, state())
    assert [*map(steps, (earlier, later, training(Later())))] == [[4, 5]] * 3
    for other in (Later(momentum=0.5), Later(lr=0.2), Earlier(inner=(1,))):
        assert training(other).newest() is None


def test_weights_that_are_not_finite_are_not_written(tmp_path):
    of(tmp_path).save(1, state())
    with pytest.raises(UserError, match="no checkpoint of step 2 is written, because 1 of 1 tensors"):
        of(tmp_path).save(2, state(float("nan")))
    assert of(tmp_path).newest()[0] == 1


def test_a_full_disk_is_a_sentence_and_leaves_the_old_one(tmp_path, monkeypatch):
    of(tmp_path).save(1, state())

    def full(self, data):
        with self.open("wb") as file:
            file.write(data[: len(data) // 2])
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(Path, "write_bytes", full)
    with pytest.raises(UserError, match="no space left"):
        of(tmp_path).save(2, state())
    assert [*tmp_path.iterdir()] == of(tmp_path).files()
    assert of(tmp_path).newest()[0] == 1


@pytest.mark.parametrize("write", [atomic_path, atomic_folder])
def test_a_place_that_cannot_be_written_to_is_a_sentence(write, tmp_path):
    (tmp_path / "file").write_text("kept")
    for path in (tmp_path / "file" / "deep" / "out.json", Path("/proc/nothing/out.json"), tmp_path / ("n" * 300)):
        with pytest.raises(UserError, match=r"cannot write .*: choose a writable location"), write(path) as temporary:
            (temporary if write is atomic_path else temporary / "a").write_text("lost")
    assert (tmp_path / "file").read_text() == "kept"
    with pytest.raises(FileNotFoundError), write(tmp_path / "out"):  # of something else: not ours to explain
        (tmp_path / "elsewhere" / "missing").read_text()


def test_frozen_weights_are_left_out_unless_they_have_changed(tmp_path):
    def train(initial=1.0):
        method = toy_training.toy_method()
        for name in ("fixed", "prepared"):
            method.network.register_parameter(name, torch.nn.Parameter(torch.full((MIN_VALUES,), initial), False))
        method.prepare, method.after_step = lambda *_: method.network.prepared.add_(1), lambda step: None
        trainer = Trainer(TrainingConfig(steps=3, batch=2), Runtime(device="cpu", checkpoint_every=2))
        return trainer.fit(method, toy_training.ToyPair(), checkpoints=tmp_path), method.network.state_dict()

    _, whole = train()
    newest = max(tmp_path.glob("*.ckpt"))
    assert whole.keys() - module.load_checkpoint(newest)["network"].keys() == {"fixed"}
    newest.unlink()
    torch.testing.assert_close(train(), (2, whole), rtol=0, atol=0)
    with pytest.raises(UserError, match=r"other frozen weights \(the first: fixed\)"):
        train(initial=2.0)


def test_format_1_brings_its_frozen_weights(tmp_path):
    saved, built = (torch.nn.Linear(MIN_VALUES, 1).requires_grad_(False) for _ in range(2))
    path = of(tmp_path).save(1, {"network": saved.state_dict()})
    path.write_bytes(b"crossfade checkpoint 1\n" + path.read_bytes().partition(b"\n")[2])
    FrozenWeights(built).load(of(tmp_path).newest()[1], tmp_path)
    assert torch.equal(built.weight, saved.weight)


@pytest.mark.parametrize(("deploy", "saved"), [("student", False), ("teacher", True)])
def test_an_ema_is_saved_only_if_it_is_used(deploy, saved):
    teacher = {"kind": "pseudo_labels", "name": "any", "deploy": deploy}
    method = build_method(method_config({"name": "self_training", "teacher": teacher}), reader(), CLASSES)
    assert ("frame.colors" in method.state_dict()["teacher"]) == saved
    method.load_state_dict(method.state_dict())
