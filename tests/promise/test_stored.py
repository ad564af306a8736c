"""What users stored opens: files of release 0.1.0 (see store.py), and of commit f3f8df7, an earlier version."""

import json
import shutil
import sqlite3
import subprocess
import tarfile
from contextlib import chdir, closing
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

import crossfade as cf
from crossfade.cli.main import main
from crossfade.data.manifest import Manifest
from crossfade.media.optical_flow.archive import OpticalFlowArchive
from crossfade.pipeline.config.project import update_project

pytestmark = pytest.mark.medium

HERE = Path(__file__).parent


def unpacked(name, folder):
    with tarfile.open(HERE / f"{name}.tar.xz") as archive:
        archive.extractall(folder, filter="data")
    return folder


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    folder = unpacked("release-0.1.0", tmp_path_factory.mktemp("release"))
    project = folder / "project"
    with closing(sqlite3.connect(project / "mlflow.db")) as runs, runs:
        for table, column in (("runs", "artifact_uri"), ("experiments", "artifact_location")):
            runs.execute(f"UPDATE {table} SET {column} = replace({column}, 'PROJECT', ?)", (str(project),))
    subprocess.run(["git", "init", "-q"], cwd=project, check=True)
    checkout = ["dvc", "checkout", "-q", "--with-deps", "evaluate@street-stcl-0"]
    subprocess.run(checkout, cwd=project, check=True)
    shutil.copytree(project, folder / "outdated")
    with chdir(project):
        assert main(["update"]) == 0
    return folder


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return unpacked("earlier", tmp_path_factory.mktemp("earlier"))


@pytest.fixture
def project(release, monkeypatch):
    monkeypatch.chdir(release / "project")
    return json.loads((release / "expected.json").read_text())


def test_frames_and_optical_flow_are_the_same(project):
    pair = cf.DomainPair.open(cf.Workspace("."), "street")
    for side, colors in project["data"].items():
        domain = getattr(pair, side)
        read = [domain.image(video, k).mean() for video in domain.videos for k in range(len(video.frames))]
        assert read == pytest.approx(colors, abs=1e-3)
    for file, size in project["optical_flow"].items():
        with OpticalFlowArchive(Path(file)) as archive:
            assert np.abs(archive.read(1, 0)[0]).mean() == pytest.approx(size, abs=1e-5)


def test_a_model_scores_as_it_did(project):
    stored = json.loads(Path("artifacts/metrics/street/stcl/seed-0.json").read_text())
    pair = cf.DomainPair.open(cf.Workspace("."), "street")
    result = cf.evaluate(cf.load_model("street/stcl/seed-0"), pair.evaluation, device="cpu")
    assert result.metrics["miou"] == pytest.approx(stored["miou"], abs=1e-4)
    assert result.metrics["iou"] == pytest.approx(stored["iou"], abs=1e-3)


def test_a_program_trains_and_scores_with_the_data(project, tmp_path):
    model, pair = cf.load_model("tiny-random"), cf.DomainPair.open(cf.Workspace("."), "street")
    method = cf.build_method("self_training", model.network, pair.classes, source_weight=1.0, batch_norm={"batches": 1})
    trainer = cf.Trainer(cf.TrainingConfig(steps=1, batch=2), cf.Runtime(device="cpu"))
    assert trainer.fit(method, pair, seed=0) == 0
    after = cf.evaluate(method.deployed(), pair.evaluation, device="cpu")
    assert set(after.metrics["iou"]) == set(pair.classes)
    after.save(tmp_path / "scores")
    assert [*(tmp_path / "scores").glob("*.csv")]


def test_shards_are_used(project, capsys):
    assert main(["shards", "street", "shards", "--workers", "1"]) == 0
    lines = [line for line in capsys.readouterr().out.splitlines() if " videos in " in line]
    assert len(lines) == 2
    assert all(line.endswith(" 0 of them new") for line in lines)


def repro(*words):
    command = ["python", "-m", "dvc", "repro", *words]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_an_outdated_project_stops_until_its_update_and_then_repeats_nothing(release, monkeypatch, capsys):
    monkeypatch.chdir(release / "outdated")
    assert "run `crossfade update`" in (stopped := repro("--force", "versions").stderr)
    assert "Traceback" not in stopped
    assert main(["train", "--pair", "street", "--recipe", "stcl"]) == 2
    assert "run `crossfade update`" in capsys.readouterr().err
    assert main(["update"]) == 0
    said = capsys.readouterr().out.splitlines()[-1]
    assert said.startswith("updated ")
    assert "kept" not in said
    done = repro("evaluate@street-stcl-0")
    assert done.returncode == 0, done.stderr
    assert [line for line in done.stdout.splitlines() if line.startswith("Running stage")] == [
        "Running stage 'versions':"
    ]


def test_an_interrupted_training_goes_on_and_is_recorded_among_the_earlier_runs(project, monkeypatch, caplog):
    monkeypatch.delenv("CROSSFADE_TRACKING")
    shutil.copy("longer.yaml", "params.yaml")
    assert main(["update"]) == 0
    assert main(["train", "--pair", "street", "--recipe", "longer", "--device", "cpu", "--workers", "1"]) == 0
    assert "resumed at step 4 of 6" in caplog.text
    weights = load_file("artifacts/models/street/longer/seed-0/model.safetensors")
    found = [float(np.abs(weights[name].astype(float)).mean()) for name in sorted(weights)]
    assert found == pytest.approx(project["weights"], abs=1e-4)
    query = "SELECT DISTINCT metrics.key FROM metrics JOIN runs USING (run_uuid) WHERE runs.name = ?"
    with closing(sqlite3.connect("mlflow.db")) as runs:
        before, now = (
            {key for (key,) in runs.execute(query, (name,))} for name in ("pretrain tiny seed-0", "longer seed-0")
        )
    assert before
    assert before <= now


def test_every_experiment_reads_after_an_update(release, earlier, tmp_path):
    files = [*(release / "experiments").glob("*.yaml"), *(earlier / "experiments").glob("*.yaml")]
    assert len(files) == 29 + 11
    for file in files:
        shutil.copy(file, tmp_path / "params.yaml")
        with pytest.raises(cf.UserError, match="run `crossfade update`"):
            cf.read_params(tmp_path / "params.yaml")
        update_project(tmp_path)
        params = cf.read_params(tmp_path / "params.yaml")
        assert params.pairs
        assert params.recipes


def test_data_of_the_earlier_version_open(earlier):
    manifest = Manifest.load(earlier / "data/street_camera")
    assert [manifest.image(frame.image).shape for frame in manifest.videos[0].frames] == [(32, 48, 3)] * 3
    stored = [earlier / "motion/street_camera/train/0000.motion", earlier / "data/street_camera/train/0000.truth"]
    first, second = (OpticalFlowArchive(file).read(1, 0) for file in stored)
    assert np.array_equal(first[0], second[0])
    assert 0 < np.abs(first[0]).mean() < 5
