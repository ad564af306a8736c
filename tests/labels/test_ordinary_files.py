"""Files that could be read in two ways are read in the right one, or refused with what to do."""

import json
import zipfile
from pathlib import Path

import numpy as np
import pytest
from helpers.toy_photos import WIDE, photo, write_photos
from PIL import Image

from crossfade.cli.main import main
from crossfade.core.files import png_bytes, write_png
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import Workspace

IDS = np.repeat(np.arange(3, dtype=np.uint8), WIDE[0] // 3)[:, None].repeat(WIDE[1], 1)
CLASSES = ("floor", "washer", "tray")
INIT = ["init", "mine", "--lean", "--source", "sim", "--target", "real"]


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_photos("real", [f"{k}.jpg" for k in range(10)])


def source(labels, classes=CLASSES, file="sim/classes.txt", count=3):
    """`labels` are {ending of a label's name: its ids}."""
    for k in range(count):
        write_png(Path(f"sim/images/{k}.png"), photo(50 + k))
        for ending, ids in labels.items():
            write_png(Path(f"sim/labels/{k}{ending}.png"), ids)
    Path(file).write_text("\n".join(classes))


def opened(*words):
    assert main([*INIT, *words]) == 0
    prepare_pair(Workspace("mine"), read_params(Path("mine/params.yaml")), "own")
    return DomainPair.open(Workspace("mine"), "own")


def rows(domain, number=0):
    """Name the classes of a label from the top to the bottom."""
    ids = domain.label(domain.labeled_frames[number].label)
    return tuple(domain.label_space.classes[k] for k in ids[[5, 35, 65], 5])


@pytest.mark.parametrize("file", ["sim/classes.txt", "elsewhere.txt"])
@pytest.mark.parametrize("original", [(7, 26, 24), (1, 2, 0)])
def test_of_two_versions_of_a_label_the_converted_one_is_read_if_it_fits_as_well(original, file):
    both = {"_labelIds": np.uint8(original)[IDS], "_labelTrainIds": IDS}
    source(both, file=file)
    for ending, ids in both.items():
        write_png(Path(f"truth/0{ending}.png"), ids)
    pair = opened("--classes", file, "--target-labels", "truth")
    assert rows(pair.source) == rows(pair.evaluation) == CLASSES


def test_the_original_labels_are_read_if_the_list_has_their_ids():
    source({"_labelIds": IDS + 2, "_labelTrainIds": IDS}, ("sky", "wall", *CLASSES))
    assert rows(opened().source) == CLASSES


def test_two_versions_that_fit_alike_are_refused(capsys):
    source({"": IDS, "_mask": IDS[::-1]})
    assert main(INIT) == 2
    assert "0.png and sim/labels/0_mask.png label the same frame, and both fit" in capsys.readouterr().err


@pytest.mark.parametrize(("file", "header"), [("sim/classes.csv", "part"), ("sim/classes.txt", "Bauteil")])
def test_an_unknown_header_shifts_no_ids(file, header, capsys):
    source({"": IDS}, (header, *CLASSES), file)
    assert main(INIT) == 2
    assert f"'{header}', may be a header" in capsys.readouterr().err
    Path(file).write_text("\n".join(CLASSES))
    assert rows(opened().source) == CLASSES


def isaac(names):
    for k in range(3):
        write_png(Path(f"sim/rgb_{k:04d}.png"), photo(50 + k))
        write_png(Path(f"sim/semantic_segmentation_{k:04d}.png"), IDS + 2)
        table = {str(2 + j): {"class": name} for j, name in enumerate(names)}
        Path(f"sim/semantic_segmentation_labels_{k:04d}.json").write_text(json.dumps(table))


def test_an_object_that_inherits_a_label_has_its_own_class():
    isaac(["floor", "tray,washer", "tray"])
    pair = opened()
    assert (rows(pair.source), {*pair.classes}) == (CLASSES, {*CLASSES})


def test_an_object_with_two_labels_of_which_either_may_be_its_own_is_refused(capsys):
    isaac(["washer", "tray,washer", "tray"])
    assert main(INIT) == 2
    assert "gives an object the labels 'tray,washer'" in capsys.readouterr().err


def cvat_project():
    images = "".join(
        f'<image id="{k}" name="a.png" subset="{subset}" task_id="{k}" width="96" height="72">'
        f'<polygon label="{name}" points="0,0;96,0;96,72;0,72" z_order="0"/></image>'
        for k, (subset, name) in enumerate((("Train", "washer"), ("Validation", "tray")))
    )
    labels = "".join(f"<label><name>{name}</name></label>" for name in CLASSES[1:])
    meta = f"<meta><project><labels>{labels}</labels></project></meta>"
    return f"<annotations><version>1.1</version>{meta}{images}</annotations>"


def test_the_subsets_of_a_cvat_project_may_share_file_names():
    for k, subset in enumerate(("Train", "Validation")):
        write_png(Path(f"sim/images/{subset}/a.png"), photo(50 + k))
    Path("sim/annotations.xml").write_text(cvat_project())
    domain = opened().source
    found = {Path(frame.image).parent.name: rows(domain, k)[0] for k, frame in enumerate(domain.labeled_frames)}
    assert found == {"Train": "washer", "Validation": "tray"}


def test_an_export_may_be_a_link_to_a_file_without_a_suffix():
    source({"": IDS})
    with zipfile.ZipFile("5d41402abc", "w") as archive:
        archive.writestr("annotations.xml", cvat_project())
        for k, subset in enumerate(("Train", "Validation")):
            archive.writestr(f"images/{subset}/a.png", png_bytes(np.array(Image.open(f"real/{k}.jpg"))))
    Path("export.zip").symlink_to("5d41402abc")
    domain = opened("--target-labels", "export.zip").evaluation
    assert [rows(domain, k)[0] for k in range(2)] == ["washer", "tray"]


@pytest.mark.parametrize("has_sides", [True, False])
def test_frames_are_not_flipped_if_the_source_keeps_two_classes_on_their_sides(has_sides):
    source({"": np.repeat(np.arange(3, dtype=np.uint8), 32)[None].repeat(72, 0) if has_sides else IDS}, count=12)
    assert main(INIT) == 0
    assert read_params(Path("mine/params.yaml")).pairs["own"].allows_flips != has_sides
