"""Every round of labels is used, or the output says that it is not."""

import json
from contextlib import chdir
from pathlib import Path

import numpy as np
import pytest
import yaml
from helpers.quick_adaptation import pan, write_video

from crossfade.cli.main import main
from crossfade.core.files import write_png, write_zip
from crossfade.datasets.footage.config import FootageLabels
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.footage.labels import match_footage
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import Workspace

CRATE = np.repeat(np.array([[1, 0]], np.uint8), 72, 0).repeat(48, 1)


def export(name, k):
    content = {
        "images": [{"id": 1, "file_name": f"{k:03d}.png", "height": 72, "width": 96}],
        "categories": [{"id": 7, "name": "crate"}],
        "annotations": [{"id": 1, "image_id": 1, "category_id": 7, "segmentation": [[0, 0, 30, 0, 0, 30]]}],
    }
    if name.endswith(".zip"):
        write_zip(Path(name), [("result.json", json.dumps(content).encode())])
    else:
        Path(name).write_text(json.dumps(content))


@pytest.mark.parametrize("target", ["real", "real/film.mp4"])
def test_later_rounds_of_any_form_are_read_and_the_unused_are_named(target, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    write_video("sim/images", pan(9, 3))
    write_video(target, pan(1, 30))
    for file in ("sim/labels/000.png", "few/002.png"):
        write_png(Path(file), CRATE)
    Path("sim/classes.txt").write_text("background\ncrate\n")
    assert main(["init", "mine", "--lean", "--source", "sim", "--target", "real", "--labels", "few"]) == 0
    for name, k in {"again.zip": 2, "second.zip": 4, "third.json": 6}.items():
        export(f"few/{name}", k)
    raw = yaml.safe_load((file := Path("mine/params.yaml")).read_text())
    raw["teachers"]["dinov2"]["train_labels"] = 1
    file.write_text(yaml.safe_dump(raw))
    with chdir("mine"):
        prepare_pair(Workspace(), params := read_params(), "own")
        trained = DomainPair.open(Workspace(), "own", params).labeled_target
        assert [trained.label(frame.label)[2, 2] for frame in trained.labeled_frames] == [1, 1, 1]
    said = capsys.readouterr().out
    assert "again.zip is not read" in said
    assert "warning: dinov2 learns from 1 of 3 labeled frames" in said


def test_archives_in_folders_of_their_own_are_read_and_one_of_label_images_is_named(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_video("real", pan(1, 6))
    for week in (1, 2):
        export(f"few/week{week}/export.zip", week)
    write_png(Path("003.png"), CRATE)
    write_zip(Path("few/masks.zip"), [("003.png", Path("003.png").read_bytes())])
    videos, _ = open_videos(["real"])
    found = match_footage(FootageLabels(folder="few", table="own"), [*videos], [*videos.values()])
    assert [*found.labels] == [(0, 1), (0, 2)]
    assert "masks.zip is not read" in str(found.notes)
