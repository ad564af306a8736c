"""The whole graph at its smallest, through DVC and through Prefect; after one, the other finds nothing to do."""

import json
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from contextlib import ExitStack, chdir, closing
from functools import partial
from pathlib import Path

import psutil
import pytest
import yaml
from dvc.repo import Repo
from helpers.small_adaptation import TEACHER
from helpers.warm import warm_path

from crossfade.cli import stages
from crossfade.models.checkpoint_io import load_model

pytestmark = pytest.mark.medium

ROOT = Path(__file__).resolve().parents[1]
BIN = Path(sys.executable).parent

ONE_BATCH = {"batches": 1}
"""To estimate batch-norm statistics from; the default of 20 takes longer than these trainings."""

PARAMS = {
    "seeds": [0],
    "pairs": {"street": {"source": "plain", "target": "camera", "label_space": "camvid11", "size": [48, 64]}},
    "data_sets": {
        name: {"kind": "street", "look": name, "size": [48, 64], "seed": seed, "splits": splits}
        for name, seed, splits in (
            ("plain", 1, {"train": {"videos": 2, "frames": 4}}),
            ("camera", 2, {"train": {"videos": 2, "frames": 4}, "val": {"videos": 1, "frames": 3}}),
        )
    },
    "optical_flow": {"plain": {"estimator": "exact"}, "camera": {"estimator": "dis", "preset": "fast"}},
    "networks": {"tiny": {"kind": "deeplab", "pretrained": False, "channels": 16, "skip_channels": 8}},
    "pretraining": {"method": {"name": "supervised", "domain": "source"}, "training": {"steps": 12, "batch": 2}},
    "adaptation": {"steps": 10, "batch": 2},
    "recipes": {"stcl": {"network": "tiny", "temporal": "fusion", "method": {"name": "stcl", "batch_norm": ONE_BATCH}}},
    "continued": {
        "longer": {"start": "stcl", "network": "tiny", "method": {"name": "self_training", "batch_norm": ONE_BATCH}}
    },
}

SMALLEST = PARAMS | {
    "networks": {"tiny": PARAMS["networks"]["tiny"] | {"encoder": "test_efficientnet"}},
    "pretraining": PARAMS["pretraining"] | {"training": {"steps": 3, "batch": 2}},
    "adaptation": {"steps": 3, "batch": 2},
}
"""For tests that need no time in which to kill a training."""

EDITS = [
    ("paths.yaml", "plain: {}", "plain: {}   # rendered"),
    ("crossfade/datasets/renderer/town.py", "\nimport", "\n# a comment\nimport"),
    ("crossfade/methods/stcl.py", "\nimport", "\n# a comment\nimport"),
    ("crossfade/data/label_spaces/camvid11.json", '"classes":', '"classes"  :'),
    ("crossfade/core/errors.py", "class UserError", "class AnotherError(Exception):\n    pass\n\n\nclass UserError"),
    ("crossfade/training/config.py", "    deterministic: bool", "    another: int = 1\n    deterministic: bool"),
    ("crossfade/methods/stcl.py", '    name: Literal["stcl"]', '    another: int = 1\n    name: Literal["stcl"]'),
    ("crossfade/media/optical_flow/config.py", "    spans: tuple", "    another: int = 1\n    spans: tuple"),
    ("crossfade/datasets/street/dataset.py", "    one_town: bool", "    another: int = 1\n    one_town: bool"),
    (
        "crossfade/pipeline/config/schema.py",
        '    source_split: str = "train"',
        '    another: int = 1\n    source_split: str = "train"',
    ),
]
"""Edits that change no result: comments, blanks, another class of messages, new options. (file, old text, new text)"""


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    """The project's tracked and new files, with the smallest parameters."""
    folder = tmp_path_factory.mktemp("clone")
    listed = subprocess.run(
        ["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    for name in listed.stdout.splitlines():
        if (ROOT / name).is_file() and name != "dvc.lock":
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, folder / name)
    subprocess.run(["git", "init", "-q"], cwd=folder, check=True)
    write(folder, PARAMS)
    return folder


def write(folder, params):
    (folder / "params.yaml").write_text(yaml.safe_dump(params, sort_keys=False))


def environment(folder, **settings):
    """Environment variables with which commands use the clone's code."""
    known = {**os.environ, "PYTHONPATH": str(folder), "PATH": f"{BIN}{os.pathsep}{os.environ['PATH']}"}
    known |= {"OMP_NUM_THREADS": "1", "CROSSFADE_WORKERS": "1", "CROSSFADE_DEVICE": "cpu"}
    for name in ("MLFLOW_TRACKING_URI", "CROSSFADE_TRACKING", "PREFECT_HOME"):
        known.pop(name, None)
    return known | settings


def call(folder, *command, status=0, **settings):
    """Run a command in the clone, with the clone's code."""
    variables = environment(folder, **settings)
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == status, f"{' '.join(map(str, command))}\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
    return done.stdout + done.stderr


def kill_repro(folder, when, together=False, command=("dvc", "repro"), **settings):
    """Run `dvc repro`, kill it as soon as `when()` holds, and wait until no process works in the clone.

    Args:
        folder: the clone.
        when: the condition.
        together: whether the running stage is killed in the same moment; otherwise it learns that DVC has ended.
        command: run instead of `dvc repro`.
        settings: environment variables.

    Returns:
        The exit status, negative for a killed process, and what was printed.
    """
    log = folder / "repro.log"
    with log.open("w") as output:
        variables = environment(folder, **settings)
        repro = subprocess.Popen(
            command, cwd=folder, env=variables, stdout=output, stderr=output, start_new_session=True
        )
        while repro.poll() is None and not when():
            time.sleep(0.02)
        if repro.poll() is None:
            os.killpg(repro.pid, signal.SIGKILL) if together else repro.kill()
        repro.wait()
    _, alive = psutil.wait_procs(working_in(folder), timeout=300)
    assert not alive
    return repro.returncode, log.read_text("utf-8")


def working_in(folder):
    """The processes whose current folder is in a folder."""
    every = psutil.process_iter(["cwd"])
    return [process for process in every if (process.info["cwd"] or "").startswith(str(folder))]


def changed(folder):
    """The stages that `dvc repro` would run besides `versions`, which looks for changes."""
    with chdir(folder), Repo() as repo:
        return {stage.addressing for stage in repo.reproduce(dry=True)} - {"versions"}


def ran(printed):
    """The stages that DVC says it runs."""
    return set(re.findall(r"Running stage '(\S+)'", printed))


def runs(folder):
    """Name and status of every MLflow run, and whether it has the score of a model."""
    scored = "SELECT run_uuid FROM latest_metrics WHERE key = 'eval/miou'"
    with closing(sqlite3.connect(folder / "mlflow.db")) as database:
        rows = database.execute(f"SELECT name, status, run_uuid IN ({scored}) FROM runs ORDER BY name").fetchall()
    return [(name, status, bool(known)) for name, status, known in rows if name != "shared steps"]


def test_every_stage_runs_one_command():
    """With several, the output of the first would be lost if a later one failed."""
    every = yaml.safe_load((ROOT / "dvc.yaml").read_text())["stages"].values()
    assert all(isinstance(stage.get("do", stage)["cmd"], str) for stage in every)


@pytest.mark.timeout(1500)
def test_the_whole_graph(clone, request):
    cold = partial(call, clone, "python", "-m")
    write(clone, SMALLEST | {"continued": {}})
    finished = "artifacts/checkpoints/pretrain/*/*/*/finished-*.json"
    kill_repro(clone, lambda: [*clone.glob(finished)])  # DVC has not recorded the model yet
    assert "resumed at step 3 of 3" in cold("dvc", "repro", "evaluate@street-stcl-0")
    metrics = json.loads((clone / "artifacts/metrics/street/stcl/seed-0.json").read_text())
    needed = {"miou", "iou", "pixel_accuracy", "temporal_consistency", "frames_per_second", "checkpoint"}
    assert needed <= metrics.keys()
    assert metrics["temporal_consistency"]["optical_flow"] == "exact"
    run = json.loads((clone / "artifacts/models/street/stcl/seed-0/run.json").read_text())
    scored = json.loads((clone / "artifacts/metrics/street/stcl/seed-0.json").read_text())
    assert scored["code"] == {"trained": run["code"], "scored": run["code"]}
    assert run["mlflow_run"]
    assert run["pretrained"]["mlflow_run"]
    assert run["data"]["target"]["data_set"] == "camera"
    assert load_model(clone / "artifacts/models/street/stcl/seed-0").checkpoint["which"] == "step 3"
    assert not (clone / "artifacts/checkpoints").exists() or not list((clone / "artifacts/checkpoints").rglob("*.ckpt"))

    # One MLflow run a recipe and seed, from adaptation through evaluation; one for the pretraining.
    assert runs(clone) == [("pretrain tiny seed-0", "FINISHED", False), ("stcl seed-0", "FINISHED", True)]

    # Prefect runs exactly what is missing; after that DVC finds nothing to do.
    write(clone, SMALLEST)
    flow = cold("flows.benchmark", "--workers", "2")
    assert ran(flow) == {"versions", "continue@street-longer-0", "evaluate_continued@street-longer-0", "compare@street"}
    assert "Traceback" not in flow
    assert changed(clone) == set()
    adapted = [(f"{name} seed-0", "FINISHED", True) for name in ("longer", "stcl")]
    assert runs(clone) == sorted(
        [*adapted, ("comparison", "FINISHED", False), ("pretrain tiny seed-0", "FINISHED", False)]
    )
    page = (clone / "artifacts/reports/street/index.html").read_text()
    assert "stcl" in page
    assert "http://" not in page.replace("http://www.w3.org", "")

    # A changed number reruns exactly what depends on it.
    edited = json.loads(json.dumps(SMALLEST))
    edited["continued"]["longer"]["method"]["source_weight"] = 0.5
    write(clone, edited)
    assert changed(clone) == {"continue@street-longer-0", "compare@street"}  # the evaluation follows a new model
    write(clone, SMALLEST)

    # So far, DVC has started its stages as it does for a user. From here on, they are spared the imports.
    request.addfinalizer((server := ExitStack()).close)
    python = partial(cold, PATH=server.enter_context(warm_path(environment(clone))))

    # Edits that change no result repeat nothing, in whatever way the project is run.
    for name, old, new in EDITS:
        text = (clone / name).read_text()
        assert old in text, name
        (clone / name).write_text(text.replace(old, new, 1))
    assert ran(python("dvc", "repro")) == {"versions"}
    assert not ran(cold("flows.benchmark", "--workers", "2"))
    models = {file: file.stat().st_mtime_ns for file in clone.glob("artifacts/*/street/**/model.safetensors")}
    assert len(models) == 3
    python("crossfade.cli.main", "train", "--pair", "street", "--recipe", "longer")
    assert models == {file: file.stat().st_mtime_ns for file in models}
    assert changed(clone) == set()

    # What is trained without DVC is up to date for DVC as well.
    edited = json.loads(json.dumps(SMALLEST))
    edited["recipes"]["stcl"]["training"] = {"steps": 2}
    write(clone, edited)
    assert "adapt@street-stcl-0" in changed(clone)
    python("crossfade.cli.main", "train", "--pair", "street", "--recipe", "stcl")
    readers = {"evaluate@street-stcl-0", "continue@street-longer-0", "evaluate_continued@street-longer-0"}
    assert changed(clone) == readers | {"compare@street"}

    # A teacher has stages and a run of its own, between the pretraining and its student.
    edited["teachers"] = {"vit": TEACHER}
    edited["recipes"]["stcl"]["method"]["teacher"] = {"kind": "pseudo_labels", "name": "vit"}
    write(clone, edited)
    taught = {"teach@street-vit-0", "candidates@street-vit-tiny-0", "label@street-vit-tiny-0", "adapt@street-stcl-0"}
    assert ran(python("dvc", "repro", "adapt@street-stcl-0")) == {"versions", *taught}
    assert ("teach vit seed-0", "FINISHED", False) in runs(clone)
    assert changed(clone).isdisjoint(taught)

    # Another vote fits no teacher again.
    edited["teachers"]["vit"]["vote"] = {"time_decay": 0.5}
    write(clone, edited)
    fitted = (file := clone / "artifacts/pretrained/street/seed-0/vit.teacher/run.json").read_text()
    assert ran(python("dvc", "repro", "--single-item", "teach@street-vit-0")) == {"teach@street-vit-0"}
    assert file.read_text() == fitted

    # A raised number repeats what depends on it; the first stage that runs notices it, too.
    numbers = clone / "crossfade/core/versions.py"
    numbers.write_text(re.sub(r"(?m)^RENDERER = \d+", "RENDERER = 1000", numbers.read_text()))
    failed = python("stages.compare", "--pair", "street", status=2, DVC_STAGE="compare@street")
    assert "start again to recompute everything that depends on it" in failed
    assert changed(clone) >= {"download@plain", "download@camera"}


@pytest.mark.parametrize(
    "options, workers, sentence",
    [
        (["--pair", "sreet", "--seed", "0"], "1", "did you mean 'street'"),
        (["--pair", "street", "--seed", "-1"], "1", "'-1' is not a whole number of at least 0"),
        (["--pair", "street", "--seed", "0"], "four", "'four' is not a whole number of at least 0"),
    ],
)
def test_a_mistake_ends_in_one_sentence_before_any_work(clone, monkeypatch, capsys, options, workers, sentence):
    monkeypatch.chdir(clone)
    monkeypatch.setenv("CROSSFADE_WORKERS", workers)
    monkeypatch.setattr(sys, "argv", ["stages.adapt", "--recipe", "stcl", *options])
    with pytest.raises(SystemExit) as end:
        stages.adapt()
    last = capsys.readouterr().err.strip().splitlines()[-1]
    assert (end.value.code, "error: " in last, sentence in last) == (2, True, True)
