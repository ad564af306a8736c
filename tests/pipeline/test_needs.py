"""What a project says that it needs, against what it then writes; and what it refuses."""

import re
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
import yaml
from dvc.fs import LocalFileSystem
from dvc.repo import Repo
from helpers.small_adaptation import TEACHER
from helpers.toy_towns import SELF_TRAINING, TOWNS

from crossfade.core import room
from crossfade.core.errors import UserError
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline import durations
from crossfade.pipeline.config.schema import Params, read_params
from crossfade.pipeline.needs import Needs, computes_on_cpu
from crossfade.pipeline.prepare import make_data_set
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.checkpoint import Checkpoints
from crossfade.training.config import Runtime
from stages import needs as stage
from stages.duration import announce_time

pytestmark = pytest.mark.slow

METHOD = SELF_TRAINING | {"teacher": {"kind": "pseudo_labels", "name": "vit"}}
RAW = TOWNS | {
    "networks": {"wide": TOWNS["networks"]["large"] | {"channels": 128}},
    "teachers": {"vit": TEACHER | {"towns": 0, "frames": 2, "size": [96, 192], "names": None, "regions": None}},
    "recipes": {"taught": {"network": "wide", "method": METHOD}},
}


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    Repo.init(no_scm=True).close()
    Path("params.yaml").write_text(yaml.safe_dump(RAW))
    return Workspace()


def test_the_announced_disk_is_what_is_written_and_nothing_afterward(project, monkeypatch):
    params, save, checkpoints = read_params(), Checkpoints.save, []
    for name, config in params.data_sets.items():
        make_data_set(project, name, config)
    said = {what: size for (what, _), size in Needs.of(project, params, Path("cache")).disk.items()}
    monkeypatch.setattr(Checkpoints, "save", lambda *given: checkpoints.append(save(*given).stat().st_size))
    train_recipe(project, params, "town", "taught", 0, Runtime(device="cpu"))

    def size(pattern):
        return sum(file.stat().st_size for file in project.artifacts.rglob(pattern))

    flow, models = size("optical_flow/*/*/*"), size("*.safetensors")
    written = {"optical flow": flow, "models": models, "features": size("features/*"), "DVC's copies": flow + models}
    assert said == pytest.approx(written | {"checkpoints": 3 * checkpoints[0]}, rel=0.15)
    afterward = Needs.of(project, params)
    assert (afterward.disk.total(), afterward.memory) == (0, {})
    shutil.rmtree(project.teacher("town", "vit", 0))  # its features stay
    assert [what for what, _ in +Needs.of(project, params).disk] == ["models"]


def voting(candidates):
    """Parameters with a network that can vote, and a teacher with these candidates."""
    network = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    teacher = RAW["teachers"]["vit"] | {"vote": {"candidates": candidates}}
    return Params.model_validate(RAW | {"networks": {"wide": network}, "teachers": {"vit": teacher}})


@pytest.mark.parametrize("candidates", [["teacher", "source_model"], ["teacher", "restyled", "recolored"]])
def test_the_announced_models_include_the_students_of_the_vote(project, candidates):
    params = voting(candidates)
    for name, config in params.data_sets.items():
        make_data_set(project, name, config)
    said = Needs.of(project, params).disk["models", project.artifacts]
    train_recipe(project, params, "town", "taught", 0, Runtime(device="cpu"))
    written = sum(file.stat().st_size for file in project.artifacts.rglob("*.safetensors"))
    assert said == pytest.approx(written, rel=0.15)


def test_each_student_of_the_vote_takes_the_time_of_a_training(monkeypatch):
    def seconds(*candidates):
        params = voting(["teacher", *candidates])
        return durations.Durations(params, params.pairs["town"], 10, torch.device("cpu")).label("vit", "wide")

    monkeypatch.setattr(durations, "_seconds", lambda work: 0.5)
    one = seconds("restyled") - seconds()
    assert one > 0
    assert seconds("source_model") == seconds()
    assert seconds("restyled", "recolored") - seconds() == pytest.approx(2 * one)


def test_the_first_long_stage_refuses_what_the_later_ones_cannot_write(project, monkeypatch, capsys):
    disk = SimpleNamespace(free=Needs.of(project, read_params(), stage.folder_of_copies()).disk.total())
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    monkeypatch.setattr(stage, "MIN_ANNOUNCED", 0)
    monkeypatch.setenv("DVC_STAGE", "optical_flow@plain")
    stage.check_needs(project.optical_flow("plain"))
    assert "MB of disk (checkpoints " in capsys.readouterr().out
    disk.free -= 1
    with pytest.raises(UserError, match=r"the project needs about .* more in artifacts, .*CROSSFADE_CHECK_ROOM=off"):
        stage.check_needs(project.optical_flow("plain"))
    monkeypatch.setenv("CROSSFADE_CHECK_ROOM", "off")
    stage.check_needs(project.optical_flow("plain"))


def test_needs_are_announced_again_only_if_they_have_grown(project, monkeypatch, capsys):
    monkeypatch.setattr(stage, "MIN_ANNOUNCED", 0)
    monkeypatch.setenv("DVC_STAGE", "optical_flow@plain")
    for seeds, is_announced in (([0, 1], True), ([0, 1], False), ([0], False), ([0, 1], True)):
        Path("params.yaml").write_text(yaml.safe_dump(RAW | {"seeds": seeds}))
        stage.check_needs(project.optical_flow("plain"))
        assert ("of disk" in capsys.readouterr().out) == is_announced


def announced_minutes(capsys, seeds, steps=100):
    Path("params.yaml").write_text(yaml.safe_dump(RAW | {"seeds": seeds, "adaptation": {"steps": steps, "batch": 2}}))
    announce_time("cpu")
    found = re.search(r"take roughly (\d+) (minutes|hours) on this CPU", capsys.readouterr().out)
    return found and int(found[1]) * (60 if found[2] == "hours" else 1)


def test_the_time_is_announced_once_and_grows_with_the_steps_and_the_seeds(project, monkeypatch, capsys):
    monkeypatch.setattr(durations, "_seconds", lambda work: 0.5)
    monkeypatch.setenv("DVC_STAGE", "pretrain@town-wide-0")
    one = announced_minutes(capsys, [0])
    assert announced_minutes(capsys, [0]) is None
    assert announced_minutes(capsys, [1, 2]) == pytest.approx(2 * one, abs=1)
    longer = announced_minutes(capsys, [3], steps=100_000)
    assert longer == pytest.approx(100_000 * 2 * 2 * durations.PASSES_PER_CROP * 0.5 / 60, rel=0.02)
    monkeypatch.setenv("CROSSFADE_JOB", "1")
    assert announced_minutes(capsys, [4]) is None


def test_steps_behind_a_frozen_encoder_take_less_time(project, monkeypatch):
    def seconds(**options):
        method = {"name": "mean_teacher", "teacher": METHOD["teacher"], **options}
        params = Params.model_validate(RAW | {"recipes": {"taught": {"network": "wide", "method": method}}})
        return durations.Durations(params, params.pairs["town"], 10, torch.device("cpu")).adapt("taught")

    monkeypatch.setattr(durations, "_seconds", lambda work: 0.5)
    monkeypatch.setattr(durations, "frames_per_step", lambda *_: 2)
    learning, frozen = seconds(), seconds(new_head=True)
    assert frozen < learning
    assert seconds(whole_frames=0.75) == pytest.approx(0.75 * frozen + 0.25 * learning)


def test_a_transformer_that_learns_takes_less_time_where_there_is_bfloat16(monkeypatch):
    def seconds(bf16, precision="fastest", trained_blocks=12):
        monkeypatch.setattr(Precision, "fastest", lambda device: Precision(bf16=bf16))
        network = {"kind": "detailed_vit", "pretrained": False, "trained_blocks": trained_blocks}
        recipe = {"network": "wide", "method": {"name": "supervised"}, "training": {"precision": precision}}
        params = Params.model_validate(RAW | {"networks": {"wide": network}, "recipes": {"taught": recipe}})
        return durations.Durations(params, params.pairs["town"], 10, torch.device("cpu")).adapt("taught")

    monkeypatch.setattr(durations.Durations, "forward", lambda *_: 0.5)
    monkeypatch.setattr(durations, "frames_per_step", lambda *_: 2)
    assert seconds(True) < seconds(False) == seconds(True, "fp32")
    assert seconds(True, trained_blocks=0) == seconds(False, trained_blocks=0)


def test_only_missing_results_take_time(project):
    params, cpu = read_params(), torch.device("cpu")
    for name, config in params.data_sets.items():
        make_data_set(project, name, config)
    assert not [folder for folder, seconds in durations.missing_work(project, params, cpu).items() if not seconds()]
    train_recipe(project, params, "town", "taught", 0, Runtime(device="cpu"))
    assert [*durations.missing_work(project, params, cpu)] == [project.evaluation("town", "taught", 0)]


def test_a_machine_needs_the_memory_of_every_stage_and_a_job_that_of_its_own(project, monkeypatch):
    monkeypatch.setattr(room, "memory_limit", lambda: 10**8)
    monkeypatch.setenv("DVC_STAGE", "optical_flow@plain")
    with pytest.raises(UserError, match=r"seed-0/wide needs at least 5.. MB of memory, and there are only 100 MB"):
        stage.check_needs(project.optical_flow("plain"))
    monkeypatch.setenv("CROSSFADE_JOB", "optical_flow@plain")
    stage.check_needs(project.optical_flow("plain"))
    with pytest.raises(UserError, match="taught/seed-0 needs"):
        stage.check_needs(project.model("town", "taught", 0))


@pytest.mark.parametrize(
    ("kinds", "has_reflinks", "copies"),
    [("reflink,copy", False, True), ("reflink,copy", True, False), ("copy", True, True), ("hardlink", False, False)],
)
def test_copies_count_unless_dvc_links_the_outputs(project, monkeypatch, kinds, has_reflinks, copies):
    def reflink(*_):
        if not has_reflinks:
            raise OSError

    monkeypatch.setattr(LocalFileSystem, "reflink", reflink)
    Path(".dvc/config.local").write_text(f'[cache]\n    type = "{kinds}"\n')
    assert (stage.folder_of_copies() is not None) == copies


def test_activations_refuse_only_their_own_recipe_and_only_on_a_cpu(project, monkeypatch, caplog):
    Path("params.yaml").write_text(yaml.safe_dump(RAW | {"adaptation": {"steps": 1, "batch": 4096}}))
    monkeypatch.setattr(room, "memory_limit", lambda: 10**9)
    monkeypatch.setenv("DVC_STAGE", "any")
    stage.check_needs(project.model("town", "taught", 0), "cuda")
    assert not caplog.text
    stage.check_needs(project.optical_flow("plain"), "cpu")
    assert "taught/seed-0 needs at least" in caplog.text
    with pytest.raises(UserError, match=r"taught/seed-0 needs .* GB .* lower its `batch`"):
        stage.check_needs(project.model("town", "taught", 0), "cpu")


def test_a_gpu_that_is_hidden_from_this_stage_counts_for_the_later_ones(tmp_path, monkeypatch):
    monkeypatch.setattr("torch.accelerator.is_available", lambda: False)
    monkeypatch.setattr("torch.backends.cuda.is_built", lambda: True)
    monkeypatch.setattr("crossfade.pipeline.needs.GPU_DRIVERS", [tmp_path / "driver"])
    assert computes_on_cpu(None)
    (tmp_path / "driver").touch()
    assert (computes_on_cpu(None), computes_on_cpu("cpu")) == (False, True)
