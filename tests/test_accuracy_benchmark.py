"""The rows of `python -m benchmarks.accuracy`, with tiny networks on a few frames."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from helpers.quick_adaptation import make_quick, pan
from helpers.small_adaptation import part

import crossfade as cf
from benchmarks import accuracy, domain_sets
from benchmarks.ablations import rules
from benchmarks.panel import __main__ as panel
from benchmarks.panel import case, jobs
from benchmarks.rows import distilling, retraining, trial, zero_shot
from crossfade.cli.main import main as crossfade
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json, write_png
from crossfade.media.images import read_label
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.config.presets import merged
from crossfade.teachers.encoded import build_network

pytestmark = [pytest.mark.slow, pytest.mark.long]

DATA = ["--domains", "sets", "--camvid", "camvid", "--carla", "camvid", "--work", "work"]


def in_this_process(checkout, *words):
    short = ["--steps", "2", "--size", "64", "96", "--workers", "1"] if words[0] == "adapt" else []
    assert crossfade([*map(str, words), *short]) == 0
    return {"seconds": 1.0, "cpu_seconds": 1.0}


@pytest.fixture(autouse=True)
def sets(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_quick(monkeypatch)
    monkeypatch.setattr(trial, "run_crossfade", in_this_process)
    clips = [(f"sets/cctv/images/{name}/", f"sets/cctv/labels/{name}/") for name in "ab"]
    clips += [(f"camvid/train/{name}_", f"camvid/trainannot/{name}_") for name in ("0016E5", "0001TP")]
    for seed, (images, labels) in enumerate([*clips, ("camvid/val/", "camvid/valannot/")]):
        for k, frame in enumerate(pan(seed, 64 if "0016E5" in images else 24)):
            write_png(Path(f"{images}{k:02d}.png"), frame)
            write_png(Path(f"{labels}{k:02d}.png"), (frame[..., 0] > 128).astype(np.uint8))
    Path("sets/cctv/classes.txt").write_text("water\nboat\n")


@pytest.fixture
def belt(monkeypatch):
    monkeypatch.setattr(domain_sets, "BELT", {"belt_sim": (False, 4, 1), "belt_real": (True, 1, 24)})
    return ["--work", "work", "--pairs", "belt"]


def measure(words):
    assert accuracy.main([*DATA, *words.split()]) == 0


def result(title):
    return read_json(Path(f"work/{title}-0.json"))


def weights(folder):
    return module_hash(cf.load_model(folder).network)


def test_a_variant_of_the_distilled_model_is_scored_on_other_scenes(monkeypatch, capsys):
    monkeypatch.setitem(distilling.VARIANTS, "distilled_v3_large", {"network": {"channels": 16}})
    measure("--pairs cctv_half --rows distilled_v3_large --unseen")
    assert "| distilled_v3_large, on other_cctv |" in capsys.readouterr().out
    assert [clip.name for clip in Path("work/frames/cctv_half").iterdir()] == ["a"]
    assert [*Path("work/masks/cctv_half-distilled_v3_large-on-other_cctv-0").rglob("*.png")]
    assert cf.load_model("work/models/cctv_half-distilled_v3_large-0").config.frame.channels == 16
    first = Path("work/models/cctv_half-distilled-0")
    for name, changes in {"same": {}, "varied": distilling.VARIANTS["distilled_varied"]}.items():
        retraining.train_edited(first, Path(name), "distilled", {"continued": {"distilled": changes}})
    assert weights("same") == weights(first / "models/distilled") != weights("varied")


def test_the_memory_and_the_clicks_are_added_to_copies_of_the_result(monkeypatch):
    monkeypatch.setattr("benchmarks.rows.table.ANSWERS", 2)
    measure("--pairs cctv_half --rows memory clicks")
    assert "tc" in result("cctv_half-memory")
    assert cf.load_model("work/models/cctv_half-memory-0/models/memory").network.memory is not None
    assert Path("work/models/cctv_half-clicks-0/answers.json").is_file()
    assert not Path("work/models/cctv_half-adapted-0/models/memory").exists()


def test_stored_masks_get_the_scores_of_video_without_a_model():
    for row in ("adapted", "distilled"):
        shutil.copytree("sets/cctv/labels", f"work/masks/cctv-{row}-0")
        write_json(Path(f"work/cctv-{row}-0.json"), {"miou": 80.0, "iou": [90.0, 70.0]})
    for file in sorted(Path("work/masks/cctv-distilled-0").rglob("*.png"))[::2]:
        write_png(file, np.zeros((72, 96), np.uint8))
    measure("--pairs cctv --rows adapted distilled")
    assert result("cctv-adapted")["moving"] == 70
    assert result("cctv-adapted")["tc"] > 90 > 40 > result("cctv-distilled")["tc"]


def test_the_belt_is_rendered_and_adapted_to_under_other_names(belt):
    assert accuracy.main([*belt, "--rows", "shuffled", "--student", "dinov2-small"]) == 0
    found, model = result("belt-shuffled-dinov2-small"), cf.load_model("work/models/belt-shuffled-dinov2-small-0")
    assert found["moving"] == pytest.approx(np.mean([iou for iou in found["iou"][1:] if iou is not None]))
    assert model.config.frame.kind == "frozen_vit"
    assert model.classes.index("conveyor") > 0


def test_a_result_is_fine_tuned_beside_its_control(belt):
    assert accuracy.main([*belt, "--rows", "control", "tuned1"]) == 0
    adapted = Path("work/models/belt-adapted-0")
    assert weights(adapted / "models/source") == weights(part(adapted, "control"))
    assert "miou" in result("belt-control")
    assert len({*map(weights, [adapted, adapted / "models/source", "work/models/belt-tuned1-0"])}) == 3


def test_the_panel_trains_each_row_once_and_resumes(belt, monkeypatch, capsys):
    monkeypatch.setattr(jobs, "ProcessPoolExecutor", lambda workers, context: ThreadPoolExecutor(1))
    monkeypatch.setattr(case, "make_plan", lambda given, plan=case.make_plan: small(plan(given)))
    rows = ["stcl", "stcl_frames", "mic_slow", "no_pasting", "not_carried"]
    words = [*belt, "--steps", "2", "--rows", *rows, "--vote"]
    panel.main(words)
    said, models = capsys.readouterr().out, Path("work/projects/belt/artifacts/models/own")
    assert all(f"| {row} |" in said for row in ("control", "adapted", *rows, "source_model", "no rejection"))
    assert len({weights(models / row / "seed-0") for row in ("control", "adapted", *rows)}) == 2 + len(rows)
    assert [row for row in rows if cf.load_model(models / row / "seed-0").network.past] == ["stcl"]
    assert len([*Path("work/sheets").iterdir()]) == 3
    shutil.rmtree(models)
    panel.main(words)
    assert not models.exists()


def small(plan):
    crop = {"crop": [32, 32]}
    changes = {
        "pairs": {"own": {"size": [64, 96]}},
        "networks": {"dinov2_small": {"shrink": 1.0, "pretraining": {"training": crop}}},
        "recipes": {name: {"training": crop} for name in plan.sections["recipes"]},
    }
    return replace(plan, sections=merged(plan.sections, changes), size=(64, 96))


def test_a_failed_job_stops_only_those_that_need_it(tmp_path):
    def job(name, *needs):
        return jobs.Job((tmp_path / name).mkdir, needs)

    with pytest.raises(UserError, match="2 jobs are not done, such as failing"):
        jobs.run_all({"failing": job("no/folder"), 1: job("after", "failing"), 2: job("a/b", 3), 3: job("a")}, 2)
    assert ((tmp_path / "a/b").is_dir(), (tmp_path / "after").exists()) == (True, False)


def test_the_rules_are_ablated_in_the_result_of_the_row_adapted(belt, capsys):
    with pytest.raises(UserError, match="belt-adapted-0 is missing"):
        rules.main(belt)
    assert accuracy.main([*belt, "--rows", "adapted"]) == 0
    assert rules.main([*belt, "--rows", "centering: 0"]) == 0
    assert "| centering: 0 |" in capsys.readouterr().out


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


def test_a_street_model_learns_from_labeled_frames_and_rendered_streets_and_has_a_teacher(capsys):
    measure("--pairs street_day --rows teacher labels4 control")
    assert len([*Path("work/labels/street_day-labels4-0").rglob("*.png")]) == 4
    assert part("work/models/street_day-adapted-0", "source").is_dir()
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
