"""The flow `predict` with a registered model: a task for each video, of which a bad one fails alone."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import mlflow
import pytest
from helpers.toy_memory import squares
from prefect.logging import disable_run_logger

import crossfade as cf
from crossfade.cli.main import main
from crossfade.cli.predict_plan import Plan
from crossfade.core.files import sha256, write_json
from crossfade.data.label_space import load_label_space
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import save_model
from crossfade.pipeline.engines.threads import Threads
from crossfade.training.tracking.registry import WEIGHTS_TAG, register_model, set_alias

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture
def project(tmp_path, empty_database, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("flows", "tasks", "stages"):
        shutil.copytree(ROOT / name, name, ignore=shutil.ignore_patterns("__pycache__"))
    uri = f"sqlite:///{shutil.copy(empty_database, tmp_path / 'mlflow.db')}"
    monkeypatch.setenv("MLFLOW_TRACKING_URI", uri)
    client, model = mlflow.MlflowClient(uri), cf.load_model("tiny-random")
    run = client.create_run(client.create_experiment("own", str(tmp_path / "store"))).info.run_id
    save_model(Path("model"), model.network, model.config, load_label_space(model.label_space), model.size)
    tags = {WEIGHTS_TAG: sha256(Path("model/model.safetensors"))}
    set_alias("own", "champion", register_model("own", run, Path("model"), (), "model", tags))
    for seed, name in enumerate(("a", "b c")):
        with VideoWriter(Path(f"day/{name}.mp4"), 10.0) as writer:
            for frame in squares(3, seed)[0]:
                writer.add(frame)
    Path("day/bad.mp4").write_bytes(b"no video")


def test_a_bad_video_fails_alone_and_the_command_finds_the_others_done(project, capsys):
    words = ["day", "--model", "models:/own@champion", "--masks", "masks", "--areas", "a.csv"]
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PREFECT_")}
    command = [sys.executable, "-m", "flows.predict", "--workers", "1", *words]
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    cause, count = done.stderr.splitlines()[-2:]
    assert (done.returncode, count) == (1, "error: 2 of 3 inputs are finished"), done.stderr
    assert "2 of 3 stages are done" in done.stderr
    assert cause.startswith("error: day/bad.mp4: day/bad.mp4 holds no video that can be read")
    assert sorted(each.name for each in Path("masks").iterdir()) == ["a", "b c", "classes.json"]
    table = Path("a.csv").read_text()
    assert len(table.splitlines()) == 7
    assert main(["predict", *words]) == 0
    assert "2 of the inputs had been finished" in capsys.readouterr().out
    assert Path("a.csv").read_text() == table


@pytest.mark.parametrize(
    ("gpus", "words", "seen"),
    [
        ("0,1", (), ["0", "1"]),
        ("0,1", ("--device", "cuda"), ["0", "1"]),
        ("0,1", ("--device", "cpu"), ["0,1"] * 2),
        ("0,1", ("--device=cuda:1",), ["0,1"] * 2),
        ("", (), [""] * 2),
    ],
)
def test_tasks_that_would_take_the_first_gpu_get_one_each(gpus, words, seen, tmp_path, monkeypatch):
    from flows import predict as flow

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", gpus)
    monkeypatch.delenv("CROSSFADE_DEVICE", raising=False)
    plan, found = {"inputs": {name: {"path": name, "file": name} for name in "ab"}, "count": 2}, []
    monkeypatch.setattr(Plan, "_step", lambda self, *_: write_json(self._folder / "plan.json", plan))
    monkeypatch.setattr(Threads, "call", lambda _, __, variables: [variables["CUDA_VISIBLE_DEVICES"]])
    monkeypatch.setattr(flow, "run_stages", lambda stages, engine: found.extend(map(next, [*map(engine.run, stages)])))
    with disable_run_logger():
        flow.predict.fn(("day", *words), workers=2)
    assert found == seen
