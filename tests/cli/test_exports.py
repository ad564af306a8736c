"""Commands take the exports of labeling tools wherever they take label images."""

import json
from pathlib import Path

import cv2
import numpy as np
import pytest

from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.datasets.footage.config import FootageLabels
from crossfade.datasets.footage.labels import match_footage
from crossfade.media.video.reader import open_frames
from tests.helpers.small_adaptation import write_pan


def write_photo(path, seed=0):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    pixels = np.random.default_rng(seed).integers(0, 255, (12, 16, 3), np.uint8)
    cv2.imwrite(str(path), cv2.resize(pixels, (96, 72), interpolation=cv2.INTER_CUBIC))


def write_coco(path, names, classes=("road", "sky")):
    """Annotate the lower half of each picture with the first class."""
    half = [[0, 36, 96, 36, 96, 72, 0, 72]]
    content = {
        "images": [{"id": k, "file_name": name, "width": 96, "height": 72} for k, name in enumerate(names)],
        "categories": [{"id": k, "name": name} for k, name in enumerate(classes, 1)],
        "annotations": [{"image_id": k, "category_id": 1, "segmentation": half} for k in range(len(names))],
    }
    Path(path).write_text(json.dumps(content))


@pytest.fixture(autouse=True)
def _in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    "words, shares",
    [
        ("--source yolo", ["road (50%)", "sky (25%)"]),
        ("--source coco --classes coco/instances.json", ["road (50%)"]),
        ("--source cracks", ["crack (50%)", "background (50%)"]),
    ],
)
def test_init_draws_the_polygons_of_a_source(words, shares, capsys):
    for k in range(5):
        split = Path("yolo/train" if k else "yolo/valid")
        for folder in (split / "images", "coco/images", "cracks", "real"):
            write_photo(f"{folder}/{k}.jpg", k)
        (split / "labels").mkdir(exist_ok=True)
        (split / f"labels/{k}.txt").write_text("0 0 0.5 1 0.5 1 1 0 1\n1 0 0 1 0 1 0.25 0 0.25\n")
    Path("yolo/data.yaml").write_text("names: [road, sky]\n")
    write_coco("coco/instances.json", [f"{k}.jpg" for k in range(5)])
    write_coco("cracks/_annotations.coco.json", [f"{k}.jpg" for k in range(5)], ["crack"])
    assert main(["init", "project", "--target", "real", *words.split()]) == 0
    printed = capsys.readouterr().out
    assert all(share in printed for share in shares), printed


def matched(folder):
    """{frame of a video: whether its label is drawn from an export}."""
    write_pan(Path("drive.mp4"), 6)
    found = match_footage(
        FootageLabels(folder=folder, table="own"), [Path("drive.mp4")], [open_frames(Path("drive.mp4"))]
    )
    return {frame: label.annotation is not None for (_, frame), label in found.labels.items()}


@pytest.mark.parametrize("suffix", ["jpg", "png"])
def test_the_pictures_in_an_export_are_not_taken_for_its_labels(suffix):
    write_pan(Path("drive.mp4"), 6)
    Path("export/images").mkdir(parents=True)
    cv2.imwrite(f"export/images/drive_000003.{suffix}", [*open_frames(Path("drive.mp4"))][3])
    write_coco("export/result.json", [f"drive_000003.{suffix}"])
    assert matched("export") == {3: True}


def test_frames_that_nobody_annotated_in_cvat_get_no_label():
    for k in range(6):
        for folder in ("SegmentationClass", "SegmentationObject"):
            write_png(Path(f"export/{folder}/frame_{k:06d}.png"), np.full((72, 96, 3), 128 * (k == 4), np.uint8))
    Path("export/labelmap.txt").write_text("background:0,0,0::\nroad:128,128,128::\n")
    assert matched("export") == {4: True}
