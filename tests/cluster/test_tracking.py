"""MLflow with PostgreSQL, and trainings that record at once while the way to the server fails: `make cluster`."""

import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest
from helpers.local_mlflow import mlflow_server, unreliable
from helpers.local_postgres import PROGRAMS, postgres
from helpers.slow_project import settings

from crossfade.pipeline.engines.mlflow_link import link_to_runs

mlflow = pytest.importorskip("mlflow")
pytest.importorskip("psycopg2", reason="needs pip install 'crossfade[servers]'")
pytestmark = [
    pytest.mark.cluster,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not PROGRAMS, reason="needs apt install postgresql"),
]
CHROMIUM = shutil.which("chromium")
TRAININGS, STEPS, AWAY = 4, 100, 30.0

TRAINING = f"""
import sys, time
import numpy as np
from crossfade.training.tracking import mlflow
uri, number = sys.argv[1:]
tracker = mlflow.MlflowTracker(uri, "street", f"stcl seed-{{number}}")
tracker.parameters({{"training": {{"steps": {STEPS}}}, "seed": number}})
tracker.tags({{"pair": "street"}})
for role in ("source", "target"):
    tracker.data_set(f"street_{{role}}", "0" * 64, role, "artifacts/data")  # the same in all trainings
for step in range({STEPS}):
    tracker.metrics({{"loss/total": 1.0 / (step + 1), "eval/miou": int(number) / 10}}, step)
    time.sleep(0.02)
tracker.figure("mixed", np.zeros((8, 8, 3), np.uint8), {STEPS})
tracker.table("per_class", [{{"class": "road", "iou": 0.5}}])
print(tracker.close())
"""


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """The port of an MLflow server with PostgreSQL."""
    with postgres() as database, mlflow_server(tmp_path_factory.mktemp("server"), database) as port:
        yield port


def test_four_trainings_at_once_lose_nothing(server, tmp_path):
    start = time.monotonic()
    with unreliable(server, AWAY) as proxy:
        command = [sys.executable, "-c", TRAINING, f"http://127.0.0.1:{proxy}"]
        trainings = [
            subprocess.Popen(
                [*command, str(k)],
                cwd=tmp_path,
                env=settings(),
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
            )
            for k in range(TRAININGS)
        ]
        printed, errors = zip(*(training.communicate() for training in trainings), strict=True)
        # Those that ended while the server was away have left their entries to the next stage.
        time.sleep(max(0.0, start + AWAY - time.monotonic()))
        subprocess.run([*command, str(TRAININGS)], cwd=tmp_path, env=settings(), check=True)
        assert [training.returncode for training in trainings] == [0] * TRAININGS, errors
        assert not any("is left out" in error for error in errors)
        assert all(re.fullmatch("[0-9a-f]{32}\n", run) for run in printed)
        client = mlflow.MlflowClient(f"http://127.0.0.1:{server}")
        experiment = client.get_experiment_by_name("street").experiment_id
        runs = client.search_runs([experiment], order_by=["metrics.`eval/miou` DESC"])
        assert [run.info.run_name for run in runs] == [f"stcl seed-{k}" for k in reversed(range(TRAININGS + 1))]
        for run in runs:
            assert run.info.status == "FINISHED"
            assert run.data.params["training.steps"] == str(STEPS)
            history = client.get_metric_history(run.info.run_id, "loss/total")
            assert [metric.step for metric in history] == [*range(STEPS)]
            assert {data.dataset.name for data in run.inputs.dataset_inputs} == {"street_source", "street_target"}
            assert {artifact.path for artifact in client.list_artifacts(run.info.run_id)} >= {"per_class.json"}
        assert not [*Path(tmp_path, "artifacts/checkpoints/mlflow").rglob("*.jsonl")]  # nothing is left to send


@pytest.mark.skipif(CHROMIUM is None, reason="needs apt install chromium")
def test_the_published_link_opens_a_table_of_150_runs_ordered_by_miou(server, tmp_path, monkeypatch):
    playwright = pytest.importorskip("playwright.sync_api")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"http://127.0.0.1:{server}")
    client = mlflow.MlflowClient()
    experiment = client.create_experiment("many")
    for k in range(150):
        run = client.create_run(experiment, run_name=f"run-{k:03}").info.run_id
        client.log_metric(run, "eval/miou", k * 37 % 150 / 150)  # in no order
        client.set_terminated(run)
    best = [f"run-{k:03}" for k in sorted(range(150), key=lambda k: -(k * 37 % 150))]
    with playwright.sync_playwright() as program, program.chromium.launch(executable_path=CHROMIUM) as browser:
        page = browser.new_page(viewport={"width": 1400, "height": 900})
        page.set_default_timeout(200_000)
        page.goto(link_to_runs("many"))
        page.get_by_text(best[0]).first.wait_for()
        page.screenshot(path=tmp_path / "runs.png")
        listed = re.findall(r"run-\d{3}", page.inner_text("body"))
    assert [*dict.fromkeys(listed)][:10] == best[:10]
