"""The rows of `python -m benchmarks.accuracy`, with tiny networks on a few frames."""

import runpy
import shutil
import sys
from collections import defaultdict
from copy import deepcopy
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest
from helpers.quick_adaptation import make_quick, pan
from helpers.small_adaptation import make_distilled_small, small_model, small_presets

import crossfade as cf
from benchmarks import accuracy, domain_sets
from benchmarks.rows import distilling, forgetting, retraining, trial, zero_shot
from crossfade.cli.main import main as crossfade
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json, write_png
from crossfade.media.images import read_label
from crossfade.models.frozen.features import VARIABLE
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation import settings
from crossfade.pipeline.config.students import ON_GPU, STUDENTS, TUNED
from crossfade.teachers.encoded import build_network

pytestmark = pytest.mark.slow

DATA = ["--domains", "sets", "--camvid", "camvid", "--carla", "camvid", "--work", "work"]


def in_this_process(checkout, *words):
    short = ["--steps", "2", "--size", "64", "96", "--workers", "1"] if words[0] == "adapt" else []
    assert crossfade([*map(str, words), *short]) == 0
    return {"seconds": 1.0, "cpu_seconds": 1.0}


@pytest.fixture(autouse=True)
def sets(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_quick(monkeypatch)
    make_distilled_small(monkeypatch)
    monkeypatch.setattr(trial, "run_crossfade", in_this_process)
    clips = [(f"sets/cctv/images/{name}/", f"sets/cctv/labels/{name}/") for name in "ab"]
    clips += [(f"camvid/train/{name}_", f"camvid/trainannot/{name}_") for name in ("0016E5", "0001TP")]
    for seed, (images, labels) in enumerate([*clips, ("camvid/val/", "camvid/valannot/")]):
        for k, frame in enumerate(pan(seed, 64 if "0016E5" in images else 24)):
            write_png(Path(f"{images}{k:02d}.png"), frame)
            write_png(Path(f"{labels}{k:02d}.png"), (frame[..., 0] > 128).astype(np.uint8))
    Path("sets/cctv/classes.txt").write_text("water\nboat\n")


def measure(words):
    assert accuracy.main([*DATA, *words.split()]) == 0


def result(title):
    return read_json(Path(f"work/{title}-0.json"))


def test_variants_of_the_distilled_model_share_pseudo_labels_and_are_scored_on_other_scenes(monkeypatch, capsys):
    other = distilling.Variant(recipe={"method": {"weight": 0.1}}, network={"channels": 16})
    monkeypatch.setitem(distilling.VARIANTS, "distilled16", other)
    measure("--pairs cctv_half --rows distilled4 --unseen")
    assert "| distilled4, on other_cctv |" in capsys.readouterr().out
    assert [clip.name for clip in Path("work/frames/cctv_half").iterdir()] == ["a"]
    assert result("cctv_half-distilled4-on-other_cctv")["iou"] != result("cctv_half-distilled4")["iou"]
    labels = {file: file.stat().st_mtime_ns for file in Path("work/labels").rglob("*.png")}
    assert len(labels) == result("cctv_half-distilled4")["frames"]
    measure("--pairs cctv_half --rows distilled16")
    assert labels == {file: file.stat().st_mtime_ns for file in Path("work/labels").rglob("*.png")}
    assert result("cctv_half-distilled4")["steps"] == 4 * result("cctv_half-distilled16")["steps"]
    assert cf.load_model("work/models/cctv_half-distilled16-0").config.frame.channels == 16
    first = Path("work/models/cctv_half-distilled-0")
    distilling.train_variant(first, Path("same"), 0, distilling.Variant(), Path("labels"))
    assert module_hash(cf.load_model("same").network) == module_hash(cf.load_model(first / "models/distilled").network)
    distilling.train_variant(first, Path("pasted"), 0, distilling.VARIANTS["distilled_pasted"], Path("labels"))
    assert module_hash(cf.load_model("pasted").network) != module_hash(cf.load_model("same").network)


def test_stored_masks_get_the_scores_of_video_without_a_model():
    for row in ("adapted", "distilled"):
        shutil.copytree("sets/cctv/labels", f"work/masks/cctv-{row}-0")
        write_json(Path(f"work/cctv-{row}-0.json"), {"miou": 80.0, "iou": [90.0, 70.0]})
    for file in sorted(Path("work/masks/cctv-distilled-0").rglob("*.png"))[::2]:
        write_png(file, np.zeros((72, 96), np.uint8))
    measure("--pairs cctv --rows adapted distilled")
    assert result("cctv-adapted")["moving"] == 70
    assert result("cctv-adapted")["tc"] > 90 > 40 > result("cctv-distilled")["tc"]


def test_the_belt_is_rendered_and_adapted_to_under_other_names(monkeypatch):
    monkeypatch.setattr(domain_sets, "BELT", {"belt_sim": (False, 4, 1), "belt_real": (True, 1, 16)})
    assert accuracy.main(["--work", "work", "--pairs", "belt", "--rows", "shuffled", "--student", "dinov2-small"]) == 0
    found, model = result("belt-shuffled-dinov2-small"), cf.load_model("work/models/belt-shuffled-dinov2-small-0")
    assert found["moving"] == pytest.approx(np.mean([iou for iou in found["iou"][1:] if iou is not None]))
    assert model.config.frame.kind == "frozen_vit"
    assert model.classes.index("conveyor") > 0


def test_each_way_to_use_video_trains_another_model_from_the_same_student(monkeypatch):
    monkeypatch.setattr(domain_sets, "BELT", {"belt_sim": (False, 4, 1), "belt_real": (True, 1, 24)})
    ways = ["warped", "stcl", "clips", "aligned"]
    assert accuracy.main(["--work", "work", "--pairs", "belt", "--rows", *ways]) == 0
    models = {way: cf.load_model(f"work/models/belt-{way}-0") for way in ways}
    assert len({module_hash(model.network) for model in models.values()}) == len(ways)
    assert [way for way, model in models.items() if model.network.past] == ["clips"]


def test_the_control_of_the_budget_gpu_gets_all_steps_after_the_pretraining(monkeypatch):
    monkeypatch.setattr(domain_sets, "BELT", {"belt_sim": (False, 4, 1), "belt_real": (True, 1, 16)})
    presets = small_presets()
    presets["adapt"]["gpu"] = {}
    monkeypatch.setattr(settings, "read_presets", lambda: deepcopy(presets))
    small = STUDENTS[TUNED]._replace(recipe=ON_GPU[TUNED].recipe)
    monkeypatch.setitem(ON_GPU, TUNED, small)
    monkeypatch.setattr(retraining, "Trainer", trainers := Mock(wraps=retraining.Trainer))
    assert accuracy.main(["--work", "work", "--pairs", "belt", "--rows", "control", "--budget", "gpu"]) == 0
    training, runtime = trainers.call_args.args
    assert (training.steps, training.batch, runtime.device) == (2 + 2, 8, None)
    assert "miou" in result("belt-control-gpu")


def test_next_week_goes_on_with_the_other_cameras():
    measure("--pairs cctv_half --rows next_week")
    read = Path("work/models/cctv_half-next_week-0/.work/paths.yaml").read_text()
    assert "frames/cctv_half/a" in read
    assert "frames/other_cctv/b" in read


def test_siglip_reads_each_clip_without_an_adaptation(monkeypatch):
    monkeypatch.setattr(
        zero_shot, "build_network", lambda name, trained, *more: build_network("test_vit", False, *more)
    )
    for file in Path("sets/cctv/images").rglob("*.png"):
        if int(file.stem) >= 4:
            file.unlink()
    measure("--pairs cctv --rows siglip")
    assert len([*Path("work/masks/cctv-siglip-0").glob("[ab]/*.png")]) == 4
    assert not Path("work/models").exists()


def test_a_street_model_learns_from_picked_frames_and_has_a_teacher(capsys):
    measure("--pairs street_day --rows teacher picked4 control")
    assert len([*Path("work/labels/street_day-picked4-0").rglob("*.png")]) == 4
    assert len(result("street_day-teacher")["iou"]) == 11
    assert "These rows do not apply to street_day: control." in capsys.readouterr().out


def test_the_masks_of_street_models_are_scored_in_the_classes_of_camvid(monkeypatch):
    def perfect(checkout, *words):
        for label in Path("camvid/trainannot").iterdir():
            write_png(words[-1] / label.name, np.uint8([10, 3])[read_label(label.parent, label.name)])  # sky, wall
        return {"seconds": 1.0}

    monkeypatch.setattr(trial, "run_crossfade", perfect)
    measure("--pairs street_dusk --rows street-lite0")
    assert result("street_dusk-street-lite0")["miou"] == result("street_dusk-street-lite0")["boundary_iou"] == 100


def test_each_part_against_forgetting_changes_the_model(monkeypatch):
    monkeypatch.setattr(cf, "load_model", small_model)
    measure(f"--pairs street_clip --steps 4 --rows {' '.join(forgetting.PARTS)}")
    hashes = {read_json(file)["weights"]["sha256"] for file in Path("work/models").glob("*/model.json")}
    assert len(hashes) == len(forgetting.PARTS)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--pairs car_parts", "the set cars is missing"),
        ("--pairs cctv --rows before", "name it by --before"),
        ("--student lite0", "does not have the row control"),
    ],
)
def test_what_cannot_be_measured_is_refused(words, message):
    with pytest.raises(UserError, match=message):
        measure(words)


@pytest.mark.parametrize(
    ("command", "title"),
    [
        ("adapt --drives 0001TP --seeds 2 --steps 7", "street_dusk-teacher-on-carla_drive-7steps-2"),
        ("adapt_parts --students whole", "street_clip-no_interpolation-0"),
        ("adapt_labels --variants picked --seed 1", "street_day-picked4-300steps-1"),
        ("baselines", "crops_by_names-siglip-0"),
        ("domains --students lite0 --tune --before earlier", "drive-shuffled-lite0-300steps-tune-2"),
        ("next_week --set davis", "davis_half-next_week-on-other_davis-0"),
    ],
)
def test_a_released_command_runs_its_rows(command, title, monkeypatch, capsys):
    def noted(each, row):
        titles.append(each.title(row))
        return {"miou": 1.0, "iou": []}

    titles, (name, *words) = [], command.split()
    write_json(Path("earlier/cctv-given-lite0-0.json"), {"student": {"miou": 12.3}})
    monkeypatch.setenv(VARIABLE, "features")
    monkeypatch.setattr(accuracy, "result", noted)
    monkeypatch.setattr(accuracy, "find_sets", lambda options: defaultdict(lambda: domain_sets.LabeledSet([], [])))
    monkeypatch.setattr(trial.Trial, "write_sheets", lambda self, rows: None)
    monkeypatch.setattr(sys, "argv", [name, *DATA, *words])
    with pytest.raises(SystemExit, match=r"^0$"):
        runpy.run_module(f"benchmarks.{name}", run_name="__main__")
    assert title in titles
    said = capsys.readouterr()
    assert "python -m benchmarks.accuracy --pairs" in said.err
    assert ("| 12.3 |" in said.out) == ("--before" in words)
