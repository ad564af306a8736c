"""`adapt`, `init` and the clone have one plan, and `dvc repro` trains the weights of `adapt`."""

import os
import re
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest
import torch
from helpers.quick_adaptation import pan, write_video
from helpers.small_adaptation import change_plans, make_small
from helpers.tiny_sam import tiny_sam
from helpers.tiny_siglip import tiny_siglip
from helpers.toy_lines import draw_lines, write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.datasets.folder.index import find_files, footage_of
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.source_folder import source_config
from crossfade.models.weight_files import module_hash
from crossfade.pipeline import train
from crossfade.pipeline.adaptation import init_experiment
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.adaptation.plan import make_plan
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.engines.warm import warm_python
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = [pytest.mark.slow, pytest.mark.long]

SHAPE = (72, 96)
ADAPT = ["adapt", "footage", "--source", "sim", "--out", "result", "--device", "cpu", "--workers", "1"]
INIT = ["init", "mine", "--source", "sim", "--target", "footage"]


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_source(Path("sim"), SHAPE)
    Path("sim/classes.txt").write_text("background\nwire\n")


def film(kind):
    if kind == "stills":
        for k in range(8):
            write_png(Path(f"footage/{k}.png"), draw_lines(20 + k, SHAPE, light=0.8)[0])
    else:
        write_video("footage/a.mp4" if kind == "video" else "footage/a", pan(1, 24))


def training(params, name):
    """What the stages read for a recipe, without the names of entries."""
    recipe = params.recipe(name)
    return {
        "seeds": params.seeds,
        "teachers": params.teachers,
        "network": params.network_of(name).model_dump(exclude={"pretraining"}),
        "pretraining": None if recipe.own_network else params.pretraining_of(recipe.network),
        "recipe": recipe.model_dump(exclude={"network", "training", "start"}),
        # The memory has a schedule of its own, and reads whole frames.
        "training": params.training_of(name).batch if name == "memory" else params.training_of(name),
    }


def whole(params, name):
    """The same with data and continued recipes. A project has the ids of the source's `table` in its label space."""
    pair = params.pairs["own"]
    target = params.data_sets[pair.target]
    return training(params, name) | {
        "pair": pair.model_dump(exclude={"target"}),
        "classes": params.label_spaces,
        "source": params.data_sets[pair.source].model_dump(exclude={"table"}),
        "target": footage_of(target, find_files(target)) if target.kind == "folder" else target.located(),
        "flow": [params.optical_flow[each] for each in pair.data_sets],
        "continued": [training(params, name) for name in params.continued],
    }


def plan_of_adapt(monkeypatch, *words):
    monkeypatch.setattr("crossfade.pipeline.in_process.prepare_pair", Mock(side_effect=KeyboardInterrupt))
    main([*ADAPT, *words])
    return read_params(Path("result/params.yaml"))


@pytest.mark.parametrize(
    ("kind", "classes", "words", "lean"),
    [
        ("stills", "background wire", "", False),
        ("stills", "road tree", "--budget gpu --source rendered-streets", True),
        ("stills", "background wire", "--labels few", True),
        ("video", "background wire", "--distill", True),
        ("video", "road tree", "--labels few", False),
        ("video", "background wire", "--budget gpu --memory", False),
        ("frames", "soil tree weed", "", True),
        ("video", "background wire", "--budget gpu --distill", False),
    ],
)
def test_the_plans_are_equal(kind, classes, words, lean, monkeypatch):
    film(kind)
    Path("sim/classes.txt").write_text(classes.replace(" ", "\n"))
    write_png(Path("few/3.png" if kind == "stills" else "few/a_3.png"), draw_lines(0, SHAPE)[1])
    assert main([*INIT, *words.split(), *["--lean"] * lean]) == 0
    project, result = read_params(Path("mine/params.yaml")), plan_of_adapt(monkeypatch, *words.split())
    for name in result.recipes:
        differing = {key for key, value in whole(project, name).items() if value != whole(result, name)[key]}
        assert differing == (set() if lean or kind == "stills" else {"flow"})  # STCL also reads two frames back
    adapted, control = map(project.training_of, ("adapted", project.recipes["adapted"].control))
    assert control.steps == adapted.steps == result.network_of("adapted").pretraining.training.steps / 2
    assert (control.batch, control.crop, control.seed_offset) == (adapted.batch, adapted.crop, 1000)
    assert [*project.recipes] == [*result.recipes, *["stcl"] * (not lean)]
    assert [*result.recipes] == ["control", "adapted"]


@pytest.mark.parametrize("kind", ["stills", "video", "frames", "splits"])
def test_labels_for_scores_and_splits_change_only_the_targets_frames(kind, monkeypatch):
    if kind == "splits":
        write_video("footage/train", pan(1, 24))
        write_video("footage/val", pan(2, 24))
    else:
        film(kind)
    name = {"stills": "3", "video": "a_3", "frames": "a/003", "splits": "val/003"}[kind]
    write_png(Path(f"scored/{name}.png"), draw_lines(0, SHAPE)[1])
    assert main([*INIT, "--target-labels", "scored", "--lean"]) == 0
    plans = read_params(Path("mine/params.yaml")), plan_of_adapt(monkeypatch)
    project, result = (whole(each, "adapted") for each in plans)
    assert [key for key in project if project[key] != result[key]] == ["target"]


@pytest.fixture
def dvc(monkeypatch):
    """A function that runs `dvc repro` in a folder and returns the stages that ran, in small adaptations."""
    make_small(monkeypatch, whole=True)
    change_plans(monkeypatch, {"always": {"teacher": {"names": str(tiny_siglip()), "regions": str(tiny_sam())}}})
    variables = os.environ | {"CROSSFADE_DEVICE": "cpu", "CROSSFADE_WORKERS": "1", "CROSSFADE_TRACKING": "off"}
    variables["OMP_NUM_THREADS"] = str(torch.get_num_threads())
    with warm_python(variables) as warm:
        variables["PATH"] = os.pathsep.join(map(str, (warm or "", Path(sys.executable).parent, variables["PATH"])))

        def reproduce(folder, *targets):
            said = subprocess.check_output(["dvc", "repro", *targets], cwd=folder, env=variables, text=True)
            return re.findall(r"Running stage '(.*?)'", said)

        yield reproduce


def test_dvc_trains_the_weights_of_adapt(dvc, monkeypatch):
    film("stills")
    monkeypatch.setattr(init_experiment, "make_plan", lambda given: make_plan(replace(given, steps=3)))
    write_png(Path("few/3.png"), 1 - draw_lines(23, SHAPE)[1])
    Path("few/classes.txt").write_text("wire\nbackground\n")
    assert main([*ADAPT, "--labels", "few", "--steps", "3"]) == main([*INIT, "--labels", "few", "--lean"]) == 0
    dvc("mine", "adapt@own-adapted-0")
    folders = "result/models/adapted", "mine/artifacts/models/own/adapted/seed-0", "result/models/source"
    adapted, reproduced, control = (module_hash(cf.load_model(each).network) for each in folders)
    assert adapted == reproduced != control


def test_a_result_is_a_finished_project_with_its_runs_in_mlflow(dvc, monkeypatch, empty_database):
    from mlflow import MlflowClient

    film("video")
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    Path("result/.work").mkdir(parents=True)
    shutil.copy(empty_database, "result/mlflow.db")
    assert main([*ADAPT, "--steps", "2", "--distill", "--memory"]) == 0
    assert dvc("result") == ["versions"]
    client = MlflowClient(f"sqlite:///{Path('result/mlflow.db').absolute()}")
    runs = {run.info.run_name for run in client.search_runs([client.get_experiment_by_name("own").experiment_id])}
    assert {f"{name} seed-0" for name in ("control", "adapted", "distilled", "memory")} < runs
    assert not Path("mlflow.db").exists()
    planned = dvc("result", "--dry", "--force")
    assert [stage for stage in planned if stage.startswith(("continue", "label"))] == [
        "label@own-dinov2-dinov2_small-0",
        "continue@own-distilled-0",
        "continue@own-memory-0",
    ]
    assert sum(len(file.read_text().splitlines()) for file in Path("result").glob("*/*.py")) <= 600


def test_the_clone_has_the_plan_for_its_classes_and_its_size():
    clone = check_params(experiment_text("street_dinov2"))
    pair = clone.pairs["street"]
    Path("sim/classes.txt").write_text("\n".join(pair.space.classes))
    start = Start(pair.space, None, None, "dinov2-tuned", pair.size)
    given = Given(start, FootageConfig(videos="a.mp4"), pair.size, source_config([Path("sim")]), streets=True)
    plan = make_plan(replace(given, source_labels=[np.zeros(pair.size, np.uint8)]))
    planned, own = training(check_params(plan.text, plan.paths), "adapted"), training(clone, "adapted")
    assert [key for key in own if own[key] != planned[key]] in ([], ["teachers"])  # its source is streets already
    assert own["teachers"]["dinov2"].vote == planned["teachers"]["dinov2"].vote
    assert check_params(experiment_text("street")).recipes.items() <= clone.recipes.items()


def test_labels_that_join_the_images_later_are_scored_in_place():
    film("stills")
    assert main(INIT) == 0
    write_png(Path("footage/labels/3.png"), draw_lines(0, SHAPE)[1])
    target = read_params(Path("mine/params.yaml")).data_sets["target"]
    assert footage_of(target, find_files(target)) is None


@pytest.mark.parametrize(("device", "budget"), [("cpu", "laptop"), ("cuda", "gpu")])
def test_init_chooses_the_budget_of_its_machine_and_says_so(device, budget, monkeypatch, capsys):
    film("stills")
    monkeypatch.setattr("crossfade.core.device.choose_device", lambda: torch.device(device))
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda _: (40 * 10**9,) * 2)
    monkeypatch.setattr("crossfade.models.frozen.precision.Precision.fastest", lambda _: None)
    assert main(INIT) == 0
    assert f"the budget {budget} suits this machine's {device}" in capsys.readouterr().out
    assert ("dinov2_base" in read_params(Path("mine/params.yaml")).networks) == (budget == "gpu")


@pytest.mark.parametrize("budget", ["laptop", "gpu"])
def test_a_gpu_with_the_budget_of_a_laptop_gets_a_warning(budget, monkeypatch, caplog, capsys):
    film("stills")
    assert main([*INIT, "--budget", budget]) == 0
    assert ("give --budget gpu" in capsys.readouterr().out) == (budget == "laptop")
    monkeypatch.chdir("mine")
    for name in ("indexed_pair", "Run", "train_run"):
        monkeypatch.setattr(train, name, Mock())
    monkeypatch.setattr(train, "choose_device", torch.device)
    for device in ("cpu", "cuda"):
        train.pretrain(Workspace(), read_params(), "own", "dinov2_small", 0, Runtime(device=device))
        assert caplog.text.count("was planned for a laptop") == (device == "cuda" and budget == "laptop")
