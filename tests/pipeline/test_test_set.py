"""From a folder of labeled pictures to the verdict, the best model and MLflow's table."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import mlflow
import pytest
from helpers.browser import open_browser
from helpers.local_mlflow import mlflow_server
from helpers.quick_adaptation import pan, write_video
from helpers.slow_project import settings
from helpers.small_adaptation import change_plans, make_small
from helpers.toy_lines import draw_lines, write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.best import read_verdict, verdict_text
from crossfade.pipeline.workspace import Workspace

pytestmark = [pytest.mark.slow, pytest.mark.long]

SHAPE = (72, 96)
ADAPT = ["adapt", "footage", "--source", "sim", "--steps", "4", "--device", "cpu", "--workers", "1"]
DEMO = Path(__file__).parents[2] / "demo/project"
PLAIN = {"names": None, "regions": None}


def write_data():
    write_source(Path("sim"), SHAPE)
    Path("sim/classes.txt").write_text("background\nwire\n")
    write_video("footage/a.mp4", pan(1, 48))
    write_test_set(range(5))


def write_test_set(numbers):
    for k in numbers:
        image, ids = draw_lines(40 + k, SHAPE, light=0.8)
        write_png(Path(f"test/images/{k}x.png"), image)
        write_png(Path(f"test/labels/{k}x.png"), ids)


def call(project, *command):
    variables = settings(CROSSFADE_TRACKING="on", CROSSFADE_WORKERS="1")
    done = subprocess.run(command, cwd=project, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    return done.stdout


def trainings(project):
    return {file: file.read_bytes() for file in Path(project, "artifacts").glob("[mp]*/**/run.json")}


@pytest.fixture
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch, whole=True)
    change_plans(monkeypatch, {"always": {"teacher": PLAIN}})
    write_data()


@pytest.mark.usefixtures("here")
def test_adapt_asks_for_labels_and_then_gives_the_verdict_without_training_again(capsys):
    assert main([*ADAPT, "--out", "result"]) == 0
    assert "cannot know whether adapting has helped" in capsys.readouterr().out
    assert "differ most: a.mp4 at" in Path("result/artifacts/reports/own/index.html").read_text()
    assert [*Path("result/artifacts/reports/own/to_label/images").glob("*.jpg")]
    before = trainings("result")
    assert main(["adapt", "footage", "--out", "result", "--test", "test"]) == 0
    assert trainings("result") == before
    assert verdict_text(Workspace("result"), "own") in capsys.readouterr().out
    best = read_verdict(Workspace("result"), "own")["best"]
    held, named = (cf.load_model(each) for each in ("result", f"result/artifacts/models/own/{best}/seed-0"))
    assert module_hash(held.network) == module_hash(named.network)


@pytest.mark.usefixtures("here")
def test_a_given_model_is_the_control_and_scores_on_the_way_change_nothing(monkeypatch, capsys):
    assert main([*ADAPT, "--out", "first"]) == 0
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    assert main([*ADAPT, "--out", "tracked", "--test", "test"]) == 0
    weights = [Path(each, "models/adapted/model.safetensors").read_bytes() for each in ("first", "tracked")]
    assert weights[0] == weights[1]
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    capsys.readouterr()
    words = ["--model", "first/models/source", "--source", "sim", "--steps", "2", "--test", "test", "--out", "second"]
    assert main(["adapt", "footage", *words]) == 0
    assert re.search(r"adapted has an mIoU of .*, and source model .*90 % interval", capsys.readouterr().out)


@pytest.mark.usefixtures("here")
def test_evaluate_leaves_out_what_the_model_has_learned(capsys):
    for folder, frames in (("few", [3]), ("all", [3, 7, 20, 33])):
        for k in frames:
            write_png(Path(f"{folder}/a_{k}.png"), draw_lines(k, SHAPE)[1])
    assert main([*ADAPT, "--labels", "few", "--out", "result"]) == 0
    words = ["evaluate", "result", "--frames", "footage/a.mp4", "--table", "sim/classes.txt", "--json", "out.json"]
    assert main([*words, "--labels", "all"]) == 0
    assert "left out 2 of the 4 labels, first all/a_3.png" in capsys.readouterr().out
    assert json.loads(Path("out.json").read_text())["frames"] == 2
    assert main([*words, "--labels", "few"]) == 2
    assert main(["evaluate", "result", "--frames", "sim"]) == 2


@pytest.mark.usefixtures("here")
def test_a_copy_of_a_result_with_its_data_trains_nothing(monkeypatch, tmp_path_factory):
    write_png(Path("few/a_3.png"), draw_lines(3, SHAPE)[1])
    words = [*ADAPT, "--labels", "few", "--test", "test", "--out", "result"]
    assert main(words) == 0
    before = trainings("result")
    monkeypatch.chdir(shutil.copytree(".", tmp_path_factory.mktemp("elsewhere") / "copy"))
    assert main(words) == 0
    assert trainings("result") == before


@pytest.fixture(scope="module")
def finished(tmp_path_factory):
    """A project that `dvc repro` has run, and what that has printed."""
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder := tmp_path_factory.mktemp("finished"))
        make_small(patch)
        steps = {"training": {"steps": 4}}
        change_plans(patch, {"always": {"teacher": PLAIN}, "recipes": {"source": {"adapted": steps}}})
        write_data()
        assert main(["init", "mine", "--lean", "--source", "sim", "--target", "footage", "--test", "test"]) == 0
    return folder / "mine", call(folder / "mine", "dvc", "repro")


def test_the_pipeline_ends_with_the_verdict_and_its_best_model_is_exported(finished):
    project, printed = finished
    assert verdict_text(Workspace(project), "own") in printed.partition("compare@own")[2]
    assert "fps" not in printed
    assert "live fps" in call(project, "crossfade", "compare", "--speed")
    call(project, "crossfade", "export", "own/best", "--out", "../best.onnx")
    assert "taking own/best" in call(project, "crossfade", "promote", "own")
    assert mlflow.MlflowClient(f"sqlite:///{project}/mlflow.db").get_registered_model("own").aliases["best"] == 1


def test_mlflow_has_a_row_for_each_recipe_and_ranks_their_models(finished):
    client = mlflow.MlflowClient(f"sqlite:///{finished[0]}/mlflow.db")
    experiment = client.get_experiment_by_name("own")
    runs = client.search_runs([experiment.experiment_id])
    top = {run.info.run_name: run for run in runs if "mlflow.parentRunId" not in run.data.tags}
    assert {*top} == {"control seed-0", "adapted seed-0", "shared steps"}
    assert len({run.data.tags["mlflow.runColor"] for run in top.values()}) == 3
    assert "90 % interval" in experiment.tags["mlflow.note.content"]
    assert len(client.get_metric_history(top["adapted seed-0"].info.run_id, "mIoU_while_training")) == 4
    models = client.search_logged_models([experiment.experiment_id], "metrics.mIoU >= 0")
    assert {model.params["recipe"] for model in models} == {"control", "adapted"}


@pytest.mark.parametrize("pair", ["own", "belt"])
def test_the_printed_link_shows_each_recipes_miou_and_gain(pair, request, tmp_path):
    if pair == "belt" and not (DEMO / "artifacts/reports/belt").is_dir():
        # The demo trains for too long to run in a test; the pair "own" always covers the same page.
        pytest.skip("make demo has not run")
    project, printed = (
        request.getfixturevalue("finished") if pair == "own" else (DEMO, call(DEMO, "crossfade", "compare"))
    )
    database = f"sqlite:///{project}/mlflow.db"
    client = mlflow.MlflowClient(database)
    runs = client.search_runs([client.get_experiment_by_name(pair).experiment_id], "tags.stage = 'adapt'")
    with open_browser() as browser, mlflow_server(tmp_path, database) as port:
        page = browser.new_page(viewport={"width": 1600, "height": 900})
        page.goto(re.search(r"runs: +(\S+)", printed)[1].replace(":5000", f":{port}"))
        page.get_by_text("adapted seed-0").first.wait_for(timeout=120_000)
        rows = sorted(runs, key=lambda run: -run.data.metrics["mIoU"])
        assert len(rows) >= 2
        for k, run in enumerate(rows):
            cells = page.locator(f"[row-index='{k}'] .ag-cell")
            cells.filter(has_text=run.info.run_name).wait_for()
            assert {f"{run.data.metrics[name]:g}" for name in ("mIoU", "gain")} <= {*cells.all_inner_texts()}


def test_a_changed_test_set_trains_nothing_again(finished, monkeypatch):
    project, _ = finished
    monkeypatch.chdir(project.parent)
    write_test_set([5])
    before = trainings(project)
    assert "from 6 frames" in call(project, "dvc", "repro")
    assert trainings(project) == before
