"""A training that DVC has not recorded keeps its last checkpoint, and no longer."""

import shutil

import pytest
import torch
from helpers import toy_training

from crossfade.core.files import sha256
from crossfade.pipeline import fit as pipeline
from crossfade.pipeline.unrecorded_results import keep_until_recorded, remove_recorded
from crossfade.pipeline.workspace import Workspace
from crossfade.training.checkpoint import Checkpoints
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.trainer import Trainer

pytestmark = pytest.mark.slow

LOCK = """schema: '2.0'
stages:
  adapt@street-stcl-0:
    cmd: python -m stages.adapt
    outs:
    - path: artifacts/models/street/stcl/seed-0
      hash: md5
      md5: {hash}.dir
"""


@pytest.fixture(autouse=True)
def project(tmp_path):
    """Checkpoints are kept only where DVC can record a model."""
    (tmp_path / "dvc.yaml").touch()


@pytest.fixture
def trained(tmp_path):
    """The workspace, and the checkpoints of a finished training and of another one with other numbers."""
    place = Workspace(tmp_path)
    folder = place.checkpoints("adapt", "street", "stcl", "seed-0")
    both = [Checkpoints(folder, {"seed": seed}) for seed in (0, 1)]
    for checkpoints in both:
        checkpoints.save(300, {"network": {"w": torch.ones(1)}})
    return place, *both


def finish(place, checkpoints):
    keep_until_recorded(place, checkpoints.folder, checkpoints.fingerprint, place.model("street", "stcl", 0))


@pytest.mark.parametrize("before", [None, "old"])
def test_the_last_checkpoint_is_kept_until_the_lock_file_lists_the_new_model(trained, monkeypatch, before):
    place, finished, other = trained
    monkeypatch.setenv("DVC_STAGE", "adapt@street-stcl-0")
    if before:
        (place.root / "dvc.lock").write_text(LOCK.format(hash=before))
    finish(place, finished)
    remove_recorded(place)
    assert finished.newest()[0] == 300
    assert not other.files()
    (place.root / "dvc.lock").write_text(LOCK.format(hash="new")[:-20])  # DVC is writing it
    remove_recorded(place)
    assert finished.files()
    (place.root / "dvc.lock").write_text(LOCK.format(hash="new"))
    other.save(100, {"network": {"w": torch.ones(1)}})  # a training with other numbers has begun
    remove_recorded(place)
    assert not finished.files()
    assert other.files()


def test_another_stage_may_remove_what_is_recorded_at_the_same_time(trained, monkeypatch):
    place, finished, other = trained
    monkeypatch.setenv("DVC_STAGE", "adapt@street-stcl-0")
    finish(place, finished)
    removed = finished.folder / f"finished-{other.fingerprint}.json"
    removed.symlink_to("nowhere")  # listed like a file that is deleted before it is read
    (place.root / "dvc.lock").write_text(LOCK.format(hash="new"))
    remove_recorded(place)
    assert not finished.files()


def test_without_dvc_nothing_is_kept(trained, monkeypatch):
    place, finished, _ = trained
    monkeypatch.delenv("DVC_STAGE", raising=False)
    finish(place, finished)
    assert not finished.folder.exists()


def test_a_kill_before_dvc_has_recorded_a_model_repeats_no_step(tmp_path, monkeypatch):
    monkeypatch.setenv("DVC_STAGE", "pretrain@toy")
    steps, place = [], Workspace(tmp_path)
    monkeypatch.setattr(toy_training.ToyMethod, "after_step", lambda self, step: steps.append(step))
    trainer = Trainer(TrainingConfig(steps=3, batch=2), Runtime(device="cpu"))
    run, model = toy_training.toy_run(place, trainer.config), place.pretrained("toy", "tiny", 0)

    def train():
        pipeline.train(run, trainer, toy_training.toy_method(), toy_training.ToyPair())
        return sha256(model / "model.safetensors")

    first = train()
    shutil.rmtree(model)  # DVC does so before it starts a stage
    remove_recorded(place)
    assert train() == first
    assert steps == [0, 1, 2]
    lock = LOCK.replace("artifacts/models/street/stcl/seed-0", model.relative_to(tmp_path).as_posix())
    (tmp_path / "dvc.lock").write_text(lock.format(hash="new"))
    remove_recorded(place)
    assert train() == first  # asked for again, it is done again
    assert steps == [0, 1, 2] * 2
