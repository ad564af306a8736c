"""The default student learns labeled frames last, so a new round of them repeats only its fine-tuning."""

import os
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import yaml
from helpers.small_adaptation import TEACHER, make_small, part
from helpers.toy_lines import CLASSES, draw_lines, write_pan, write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.models.weight_files import module_hash
from crossfade.pipeline import label, train
from crossfade.pipeline.adaptation import init_experiment, pick
from crossfade.pipeline.adaptation.plan import make_plan
from crossfade.pipeline.adaptation.report import Report
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.engines.warm import warm_python
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.overview import labeled_places
from crossfade.training.config import Runtime
from crossfade.training.domains import WithFewLabels
from crossfade.training.tracking.provenance import read_run
from crossfade.training.trainer import Trainer

pytestmark = [pytest.mark.slow, pytest.mark.long]

SHAPE = (72, 96)
ADAPT = ["adapt", "footage", "--source", "sim", "--device", "cpu", "--workers", "1", "--steps", "4"]
ROUND = ["fine-tune own adapted seed 0"]


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    Path("footage").mkdir()
    write_pan(Path("footage/a.mp4"), SHAPE, 72)
    write_source(Path("sim"), SHAPE)
    Path("sim/classes.txt").write_text("\n".join(CLASSES))


@pytest.fixture
def trained(monkeypatch):
    """The titles of the trainings so far."""
    titles, fit = [], Trainer.fit

    def counting(trainer, *given, **named):
        titles.append(trainer.runtime.title)
        return fit(trainer, *given, **named)

    monkeypatch.setattr(Trainer, "fit", counting)
    return titles


def paint(folder, k):
    write_png(Path(f"{folder}/a_{k}.png"), draw_lines(k, SHAPE, 6)[1])


def adapt(*more, out="result"):
    assert main([*ADAPT, "--out", out, *more]) == 0
    return module_hash(cf.load_model(f"{out}/models/adapted").network)


def test_a_round_repeats_the_fine_tuning_alone_and_gives_the_model_of_a_new_folder(trained):
    models = [adapt()]
    teacher = part("result", "teacher").joinpath("run.json").read_bytes()
    for folder, k in (("first", 3), ("second", 20)):
        paint(folder, k)
        paint("both", k)
        trained.clear()
        models.append(adapt("--labels", folder))
        assert trained == ROUND
    assert part("result", "teacher").joinpath("run.json").read_bytes() == teacher
    assert len({*models}) == 3
    assert Report.read(Path("result")).kept == "adapted"
    assert read_run(Path("result"))["parameters"]["fine_tuning"] == {"steps": 2, "frames": 2}
    shutil.rmtree(Workspace("result").without_labels("own", "adapted", 0))
    trained.clear()
    assert (adapt(), trained) == (models[2], [])
    assert adapt("--labels", "both", out="new") == models[2]
    assert adapt("--labels", "none") == models[0]


def test_a_stopped_fine_tuning_leaves_the_finished_model_in_its_place(monkeypatch):
    paint("few", 3)
    finished, fit = adapt("--labels", "few"), Trainer.fit

    def stopped(trainer, *given, **named):
        if trainer.runtime.title in ROUND:
            raise KeyboardInterrupt
        return fit(trainer, *given, **named)

    monkeypatch.setattr(Trainer, "fit", stopped)
    shutil.rmtree(Workspace("result").without_labels("own", "adapted", 0))
    paint("few", 20)
    assert main([*ADAPT, "--out", "result", "--labels", "few"]) != 0
    assert module_hash(cf.load_model(part("result", "adapted")).network) == finished


def test_the_report_and_the_next_pick_know_the_labeled_frames(monkeypatch):
    for k in (picked := (5, 30, 70)):
        paint("few", k)
    adapt("--labels", "few")
    assert not Report.read(Path("result")).findings.unseen  # the only held-out clip has the last label
    asked, predict = [], pick.ModelTeacher.predict
    monkeypatch.setattr(pick.ModelTeacher, "predict", lambda *given: asked.append(given[0]) or predict(*given))
    frames = pick.write_picked(Path("result"), 8, Path("picked"), "cpu")
    assert np.abs(np.subtract.outer([each.index for each in frames], picked)).min() >= 5
    assert {module_hash(each.network) for each in asked} == {
        module_hash(cf.load_model(part("result", "adapted")).network)
    }


def test_strokes_are_completed_and_an_erased_part_of_a_mask_is_not(monkeypatch):
    masks = {3: np.full(SHAPE, 255, np.uint8), 20: draw_lines(20, SHAPE, 6)[1]}
    masks[3][:12, :12], masks[3][-4:], masks[20][:18] = 1, 0, 255
    for k, ids in masks.items():
        write_png(Path(f"few/a_{k}.png"), ids)
    learned, fit = {}, Trainer.fit

    def recording(trainer, method, domains, *given):
        if trainer.runtime.title == ROUND[0]:
            learned.update(
                zip(masks, (domains.target.label_of(*each) for each in labeled_places(domains.target)), strict=True)
            )
        return fit(trainer, method, domains, *given)

    monkeypatch.setattr(Trainer, "fit", recording)
    adapt("--labels", "few")
    assert (learned[3] != 255).all()
    assert (learned[3][:4, :4] == 1).all()
    assert (learned[20] == 255).mean() == pytest.approx(0.25, abs=0.02)


@pytest.mark.parametrize("has_wire", [False, True])
def test_a_class_that_the_labels_lack_is_rehearsed_with_a_warning(has_wire, monkeypatch):
    write_png(Path("few/a_3.png"), draw_lines(3, SHAPE, 9)[1] * has_wire)
    monkeypatch.setattr(label, "without_islands", lambda ids, *_: draw_lines(0, ids.shape, 3)[1])  # the pseudo-labels
    sources, fit = [], Trainer.fit
    monkeypatch.setattr(Trainer, "fit", lambda *given: sources.append(given[2].source) or fit(*given))
    init(monkeypatch, "--labels", "few")
    warnings = read_run(train_in_project(monkeypatch, "adapted")).get("warnings", [])
    assert [each.partition(".")[0] for each in warnings] == ["The labeled frames hardly show wire"] * (not has_wire)
    assert isinstance(sources[-1], WithFewLabels) != has_wire


def train_in_project(monkeypatch, recipe):
    with monkeypatch.context() as patch:
        patch.chdir("mine")
        Path("dvc.yaml").unlink(missing_ok=True)  # so that DVC records nothing
        return train_recipe(Workspace(), read_params(), "own", recipe, 0, Runtime(device="cpu", track=False)).absolute()


def edit(change):
    raw = yaml.safe_load(Path("mine/params.yaml").read_text())
    change(raw)
    Path("mine/params.yaml").write_text(yaml.safe_dump(raw, sort_keys=False))


def init(monkeypatch, *words):
    monkeypatch.setattr(init_experiment, "make_plan", lambda given: make_plan(replace(given, steps=4)))
    assert main(["init", "mine", "--source", "sim", "--target", "footage", "--lean", *words]) == 0
    edit(lambda raw: raw["teachers"]["dinov2"].update(TEACHER, names=None, regions=None))


def test_dvc_keeps_all_before_the_fine_tuning(monkeypatch):
    init(monkeypatch)
    variables = os.environ | {"CROSSFADE_DEVICE": "cpu", "CROSSFADE_WORKERS": "1", "CROSSFADE_TRACKING": "off"}
    place = Workspace("mine")
    names, model = ("own", "adapted", 0), place.model("own", "adapted", 0)
    with warm_python(variables) as warm:
        variables["PATH"] = os.pathsep.join(map(str, (warm or "", Path(sys.executable).parent, variables["PATH"])))

        def reproduce():
            subprocess.run(["dvc", "repro", "adapt@own-adapted-0"], cwd="mine", env=variables, check=True)
            return {file: file.read_bytes() for file in Path("mine/artifacts/pretrained").rglob("*.json")}

        before, first = reproduce(), read_run(model)
        edit(lambda raw: raw["data_sets"]["target"].update(train_labels="../few", labels_apart=True))
        for count, k in enumerate((3, 20), 1):
            paint("few", k)
            assert reproduce() == before
            assert read_run(place.without_labels(*names)) == first
            assert cf.load_model(model).description["trained_on"]["target"].endswith(f"labels of {count} frames")


def test_an_interrupted_fine_tuning_resumes_in_a_stage_that_keeps_no_model(monkeypatch):
    paint("few", 3)
    init(monkeypatch, "--labels", "few")
    train_in_project(monkeypatch, "adapted")
    monkeypatch.chdir("mine")
    Path("dvc.yaml").touch()  # checkpoints are kept only where DVC can record a model
    monkeypatch.setenv("DVC_STAGE", "adapt@own-adapted-0")
    resumed, fit = [], Trainer.fit

    def interrupted(trainer, *given):
        resumed.append(fit(trainer, *given))
        if len(resumed) == 2:
            raise KeyboardInterrupt

    monkeypatch.setattr(Trainer, "fit", interrupted)
    given = Workspace(), read_params(), "own", "adapted", 0, Runtime(device="cpu", track=False)
    with pytest.raises(KeyboardInterrupt):
        train.adapt(*given)
    train.adapt(*given)
    assert resumed == [0, 0, 4, 2]


def test_a_count_of_labels_limits_the_fine_tuning_and_repeats_nothing_else(monkeypatch, trained):
    for k in (3, 20, 40):
        paint("few", k)
    init(monkeypatch, "--labels", "few")
    raw = yaml.safe_load(Path("mine/params.yaml").read_text())
    assert raw["recipes"]["adapted"]["train_labels"] is None
    assert read_run(train_in_project(monkeypatch, "adapted"))["parameters"]["fine_tuning"]["frames"] == 3
    trained.clear()
    edit(lambda raw: raw["recipes"]["adapted"].update(train_labels=2))
    assert read_run(train_in_project(monkeypatch, "adapted"))["parameters"]["fine_tuning"]["frames"] == 2
    assert trained == ["fine-tune own adapted seed 0"]


def test_a_teacher_and_a_recipe_can_read_these_labels_too(monkeypatch, trained):
    paint("few", 3)
    init(monkeypatch, "--labels", "few")
    edit(lambda raw: [each.update(train_labels=1) for each in (raw["teachers"]["dinov2"], raw["recipes"]["control"])])
    teacher, seen = Workspace("mine").teacher("own", "dinov2", 0), set()
    for width in (6, 9):
        write_png(Path("few/a_3.png"), draw_lines(3, SHAPE, width)[1])
        for recipe in ("adapted", "control"):
            folder = train_in_project(monkeypatch, recipe)
        seen |= {module_hash(cf.load_model(each).network) for each in (teacher, folder)}
    assert len(seen) == 4


@pytest.mark.parametrize(
    ("change", "remedy"),
    [
        (lambda raw: raw["data_sets"]["target"].pop("labels_apart"), "add `labels_apart: true` beside them"),
        (lambda raw: raw["recipes"]["adapted"].update(fine_tuning=0), "give a recipe `train_labels: 1`"),
        (lambda raw: None, None),
    ],
)
def test_labels_that_nothing_reads_get_a_warning(change, remedy, monkeypatch, capsys):
    paint("few", 3)
    init(monkeypatch, "--labels", "few")
    edit(change)
    prepare_pair(Workspace(Path("mine").absolute()), read_params(Path("mine/params.yaml")), "own")
    warnings = [line for line in capsys.readouterr().out.splitlines() if line.startswith("warning")]
    assert warnings == [f"warning: no recipe learns from data_sets.target.train_labels: {remedy}"] * bool(remedy)


@pytest.mark.parametrize("method", [{"name": "supervised"}, {"name": "self_training"}])
def test_another_method_is_fine_tuned_too(method, monkeypatch, trained):
    paint("few", 3)
    init(monkeypatch, "--labels", "few")
    training = {"steps": 2, "batch": 2, "optimizer": {"frozen_stride": 0}}
    recipe = {"network": "dinov2_small", "method": method, "training": training, "fine_tuning": 0.5}
    edit(lambda raw: raw["recipes"].update(other=recipe))
    folder = train_in_project(monkeypatch, "other")
    assert trained[-2:] == ["own other seed 0", "fine-tune own other seed 0"]
    assert read_run(folder)["parameters"]["recipe"]["method"]["name"] == method["name"]
