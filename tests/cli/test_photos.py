"""Commands on a folder of photos say nothing about video, and leave the folders around it alone."""

import sys
from pathlib import Path

import pytest
import yaml
from helpers.toy_lines import draw_lines

from crossfade.cli.main import main
from crossfade.cli.stages import optical_flow
from crossfade.core.files import write_png
from crossfade.evaluation.labeled_frames import _find_class_list
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import Workspace

EVALUATE = ["evaluate", "tiny-random", "--frames", "photos", "--labels", "truth", "--device", "cpu"]


@pytest.fixture(autouse=True)
def photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for k, width in enumerate((64, 128, 160, 192)):
        for folder, picture in zip(("photos", "truth"), draw_lines(k, (48, width)), strict=True):
            write_png(Path(f"{folder}/{k}.png"), picture)


def write(file, text):
    Path(file).parent.mkdir(parents=True, exist_ok=True)
    Path(file).write_text(text)


@pytest.mark.parametrize(
    "files", ["a/classes.txt b/classes.txt", "labels/classes.txt", "a/_classes.csv", "a/b/colors.txt"]
)
def test_the_class_list_of_a_neighbor_is_not_taken(files):
    for file in files.split():
        write(file, "Category\nsky\nroad\n")
    assert _find_class_list(Path("photos"), Path("truth")) is None
    write("classes.txt", "sky\nroad\n")
    assert _find_class_list(Path("photos"), Path("truth")) == Path("classes.txt")


def test_virtual_kitti_has_its_list_in_a_neighbor():
    write("textgt/Scene01/clone/colors.txt", "Category r g b\n")
    Path("truth/Scene01/clone").mkdir(parents=True)
    assert _find_class_list(Path("photos"), Path("truth")) == Path("textgt/Scene01/clone/colors.txt")


@pytest.mark.parametrize("mark", ["params.yaml", ".work/history.json"])
def test_a_project_and_a_result_keep_their_preview(mark):
    write(mark, "{}")
    write("labels_preview.png", "their own")
    assert main([*EVALUATE, "--table", "camvid11"]) == 0
    assert Path("labels_preview.png").read_bytes() == b"their own"
    assert Path("evaluated_labels_preview.png").is_file()


def test_evaluate_does_not_speak_of_video(capsys):
    assert main([*EVALUATE, "--table", "camvid11", "--steady"]) == 0
    said = "".join(capsys.readouterr())
    assert "smoothing" not in said
    assert "optical flow of" not in said


def test_a_project_counts_images_and_has_one_warning_of_their_shapes(monkeypatch, capsys):
    data = {"kind": "folder", "sequences": False, "splits": {"train": 0.5, "val": 0.5}}
    params = {
        "seeds": [0],
        "pairs": {"own": {"source": "none", "target": "walls", "label_space": "camvid11", "size": [48, 64]}},
        "data_sets": {"walls": data},
        "optical_flow": {"walls": {"estimator": "dis"}},
        "networks": {},
        "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 0, "batch": 1}},
        "adaptation": {"steps": 1, "batch": 1},
        "recipes": {},
    }
    write("params.yaml", yaml.safe_dump(params))
    write("paths.yaml", "walls: {root: photos}")
    prepare_pair(Workspace(), read_params(), "own", 1)
    monkeypatch.setattr(sys, "argv", ["optical_flow", "--data-set", "walls"])
    optical_flow()
    assert main(["doctor"]) == main(["shards", "own", "shards"]) == 0
    said = capsys.readouterr().out
    assert "no optical flow is needed" in said
    assert "walls: 4 images (train+val)" in said
    assert "3 of 4 frames of 'walls' are stretched for training; the worst are 192 pixels wide" in said
    assert "no errors, 1 warning\n" in said
    assert "video" not in said
