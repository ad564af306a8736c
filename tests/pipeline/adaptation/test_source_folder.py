"""Without `--classes` and `--model`, the classes are the source's."""

import json
import shutil
from unittest.mock import Mock

import pytest
from helpers.toy_lines import write_source

from crossfade.data.label_space import load_label_space
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.source_folder import source_config
from crossfade.pipeline.adaptation.adapt import _start
from crossfade.pipeline.adaptation.label_check import check_labels
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.write import write_models
from crossfade.pipeline.config.students import LITE
from crossfade.pipeline.named_models import load_named_model

pytestmark = pytest.mark.slow

STREET = load_label_space("cityscapes19").classes


@pytest.mark.parametrize("classes", [("background", "person"), ("road", "car", "sky"), STREET[::-1], STREET])
def test_names_that_a_street_has_too_stay_the_classes(tmp_path, classes):
    write_source(tmp_path, (48, 64))
    (tmp_path / "classes.txt").write_text("\n".join(classes))
    start = Start.of(None, {}, LITE, tmp_path, has_source=True)
    assert start.space.classes == classes
    assert start.model is None


def test_an_export_of_people_gets_a_background(tmp_path, capsys):
    write_source(root := tmp_path / "sim", (48, 64), count=1)
    shutil.rmtree(root / "labels")
    export = {
        "images": [{"id": 1, "file_name": "0.png", "height": 48, "width": 64}],
        "categories": [{"id": 1, "name": "person"}],
        "annotations": [{"id": 1, "image_id": 1, "category_id": 1, "segmentation": [[2, 2, 30, 2, 30, 30]]}],
    }
    (root / "annotations.json").write_text(json.dumps(export))
    start = Start.of(None, {}, None, root, has_source=True)
    assert start.space.classes == ("background", "person")
    check_labels(start, FootageConfig(videos="a.mp4"), source_config([root]), tmp_path / "sheet.png")
    assert "classes in 1 checked label: person (1" in capsys.readouterr().out


@pytest.mark.parametrize("classes, expected", [(("road", "car", "sky"), STREET), (("belt", "wire", "nut"),) * 2])
def test_a_result_of_the_street_model_keeps_it_for_a_source_that_it_knows(tmp_path, classes, expected):
    write_source(root := tmp_path / "sim", (48, 64))
    (root / "classes.txt").write_text("\n".join(classes))
    write_models(tmp_path / "out", *[load_named_model("street-lite0")] * 3, Mock(runtime=Mock(device="cpu")))
    start = _start({"source": root, "student": LITE}, tmp_path / "out", is_mapped=False)
    assert (start.space.classes, start.model is not None) == (expected, expected == STREET)
