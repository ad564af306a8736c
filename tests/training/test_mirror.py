"""A training whose machine is lost continues on another one, which has only the mirror of its checkpoints."""

import json

import pytest
from helpers import toy_training

from crossfade.core.errors import UserError
from crossfade.pipeline import fit as pipeline
from crossfade.pipeline.unrecorded_results import remove_recorded
from crossfade.pipeline.workspace import Workspace
from crossfade.training import mirror
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.trainer import Trainer


class LostError(Exception):
    """The machine is gone."""


def train(folder):
    trainer = Trainer(TrainingConfig(steps=4, batch=2), Runtime(device="cpu", checkpoint_every=1))
    run = toy_training.toy_run(Workspace(folder), trainer.config)
    model = pipeline.train(run, trainer, toy_training.toy_method(), toy_training.ToyPair())
    return (model / "model.safetensors").read_bytes()


@pytest.fixture
def steps(monkeypatch):
    """The steps that are done; the third one ends the training the first time."""
    done = []

    def after(_, step):
        done.append(step)
        if done == [0, 1, 2]:
            raise LostError

    monkeypatch.setattr(toy_training.ToyMethod, "after_step", after)
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    return done


@pytest.mark.parametrize("scheme", ["", "file://"])
def test_another_machine_repeats_only_what_was_not_saved(tmp_path, monkeypatch, steps, scheme):
    monkeypatch.setenv(mirror.MIRROR_VARIABLE, f"{scheme}{tmp_path}/mirror")
    with pytest.raises(LostError):
        train(tmp_path / "first")
    assert len([*(tmp_path / "mirror").iterdir()]) == 2
    result = train(tmp_path / "second")
    assert steps == [0, 1, 2, 2, 3]
    assert not [*(tmp_path / "mirror").iterdir()]  # the training is finished
    monkeypatch.delenv(mirror.MIRROR_VARIABLE)
    assert result == train(tmp_path / "alone")


def test_copies_are_kept_until_dvc_has_recorded_the_model(tmp_path, monkeypatch, steps):
    steps.append(-1)  # this training is not lost
    monkeypatch.setenv(mirror.MIRROR_VARIABLE, str(tmp_path / "mirror"))
    monkeypatch.setenv("DVC_STAGE", "pretrain@toy")
    (tmp_path / "dvc.yaml").touch()
    train(tmp_path)
    assert [*(tmp_path / "mirror").glob("step-*")]
    out = {"path": "artifacts/pretrained/toy/seed-0/tiny", "md5": "0"}
    (tmp_path / "dvc.lock").write_text(json.dumps({"stages": {"pretrain@toy": {"outs": [out]}}}))
    remove_recorded(Workspace(tmp_path))
    assert not [*(tmp_path / "mirror").iterdir()]


def test_a_mirror_that_cannot_be_read_is_one_sentence(tmp_path, monkeypatch, steps):
    monkeypatch.setenv(mirror.MIRROR_VARIABLE, "nowhere://x")
    with pytest.raises(UserError, match="CROSSFADE_MIRROR=nowhere://x cannot be read"):
        train(tmp_path)


def test_a_mirror_that_fails_later_costs_one_warning(tmp_path, monkeypatch, steps, caplog):
    steps.append(-1)  # this training is not lost
    monkeypatch.setenv(mirror.MIRROR_VARIABLE, str(tmp_path / "mirror"))
    monkeypatch.setattr(mirror, "POLL_SECONDS", 0.01)
    monkeypatch.setattr(mirror._Mirror, "_upload", lambda self: self._files.ls(f"{self._root}/gone"))
    assert train(tmp_path)
    assert [record.message.split(":")[0] for record in caplog.records if "mirror" in record.message] == [
        f"checkpoints cannot be copied to {tmp_path}/mirror right now"
    ]
