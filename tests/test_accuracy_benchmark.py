"""The rows of `python -m benchmarks.accuracy`, with tiny networks on a few frames."""

import shutil
from pathlib import Path

import numpy as np
import pytest
from helpers.quick_adaptation import make_quick, pan

import crossfade as cf
from benchmarks import accuracy, distilling, domain_sets
from crossfade.cli.main import main as crossfade
from crossfade.config.presets import read_presets
from crossfade.io.files import read_json, write_json, write_png
from crossfade.models.weight_files import module_hash

DATA = ["--domains", "sets", "--camvid", "camvid", "--carla", "camvid", "--car-parts", "cars", "--work", "work"]


def in_this_process(checkout, *words):
    short = ["--steps", "2", "--size", "64", "96", "--workers", "1"] if words[0] == "adapt" else []
    assert crossfade([*map(str, words), *short]) == 0
    return {"seconds": 1.0, "cpu_seconds": 1.0}


@pytest.fixture(autouse=True)
def sets(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_quick(monkeypatch)
    monkeypatch.setattr(accuracy, "run_crossfade", in_this_process)
    networks, tiny = read_presets()["networks"], {"encoder": "test_efficientnet", "pretrained": False, "channels": 8}
    monkeypatch.setitem(networks, "mobilenet", networks["mobilenet"] | tiny)
    clips = [(f"sets/cctv/images/{name}/", f"sets/cctv/labels/{name}/") for name in "ab"]
    clips += [(f"camvid/train/{name}_", f"camvid/trainannot/{name}_") for name in ("0016E5", "0001TP")]
    for seed, (images, labels) in enumerate([*clips, ("camvid/val/", "camvid/valannot/")]):
        for k, frame in enumerate(pan(seed, 24)):
            write_png(Path(f"{images}{k:02d}.png"), frame)
            write_png(Path(f"{labels}{k:02d}.png"), (frame[..., 0] > 128).astype(np.uint8))
    Path("sets/cctv/classes.txt").write_text("water\nboat\n")
    for part in ("testset", "trainingset"):
        write_json(Path("cars", part, "annotations.json"), {"categories": [], "images": []})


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


def test_stored_masks_get_the_scores_of_video_without_a_model():
    for row in ("adapted", "distilled"):
        shutil.copytree("sets/cctv/labels", f"work/masks/cctv-{row}-0")
        write_json(Path(f"work/cctv-{row}-0.json"), {"miou": 80.0, "iou": [90.0, 70.0]})
    for file in sorted(Path("work/masks/cctv-distilled-0").rglob("*.png"))[::2]:
        write_png(file, np.zeros((72, 96), np.uint8))
    measure("--pairs cctv --rows adapted distilled")
    assert result("cctv-adapted")["moving"] == 70
    assert result("cctv-adapted")["tc"] > 90 > 40 > result("cctv-distilled")["tc"]


def test_the_belt_is_rendered_when_it_is_asked_for(monkeypatch):
    monkeypatch.setattr(domain_sets, "BELT", {"belt_sim": (False, 4, 1), "belt_real": (True, 1, 16)})
    measure("--pairs belt --rows adapted")
    found = result("belt-adapted")
    assert found["moving"] == pytest.approx(np.mean([iou for iou in found["iou"][1:] if iou is not None]))
