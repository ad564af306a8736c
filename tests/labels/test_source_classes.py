"""`init` finds the classes of a source: a background for objects, and a simulator's table for each frame."""

import json
from pathlib import Path

import numpy as np
import pytest
import yaml
from labels import test_reader
from labels.test_reader import CLASSES, COLORS, PHOTO, folder, indexed, read, save

from crossfade.core.errors import UserError
from crossfade.datasets import inspection
from crossfade.labels.classes.class_list import ClassList, find_classes, read_classes
from crossfade.labels.exports.shapes import to_runs
from crossfade.pipeline.adaptation.init_experiment import Side, plan_experiment

pytestmark = pytest.mark.slow

space = test_reader.space
NAMES = ["road", "sky", "car"]


def planned(classes=None):
    """The classes of a new project, the labels of its source as it will index them, and what `init` says."""
    for k in range(2):
        save(f"real/{k}.jpg", PHOTO)
    found = plan_experiment(Side(Path("d")), Side(Path("real")), classes and Path(classes))
    own = ClassList.model_validate(yaml.safe_load(found.plan.text)["label_spaces"]["own"]).label_space("own")
    return own.classes, indexed(own, kind="folder", root="d"), "\n".join(found.sentences)


def coco(*classes):
    masks = {c: {"size": CLASSES.shape, "counts": to_runs(c == CLASSES.T)} for c in classes}
    content = {
        "images": [{"id": k, "file_name": f"{k}.jpg", "height": 72, "width": 96} for k in range(2)],
        "categories": [{"id": c, "name": NAMES[c]} for c in classes],
        "annotations": [{"image_id": k, "category_id": c, "segmentation": masks[c]} for k in range(2) for c in classes],
    }
    for k in range(2):
        save(f"d/{k}.jpg", PHOTO)
    Path("d/export.json").write_text(json.dumps(content))


@pytest.mark.parametrize("listed", [None, "sky\ncar", "dog\ncat"])
def test_objects_get_a_background(listed):
    coco(1, 2)
    if listed:
        Path("d/classes.txt").write_text(listed)
    classes, labels, said = planned()
    assert classes == ("background", "sky", "car")
    assert np.array_equal(labels, [CLASSES] * 2)
    assert "assumed: the 65% of the source's pixels that no label covers" in said
    assert ("d/classes.txt lacks 'sky'" in said) == (listed == "dog\ncat")


def test_dense_labels_get_no_background():
    coco(0, 1)
    classes, _, said = planned()
    assert classes == ("road", "sky")
    assert "warning" not in said


def test_a_list_in_the_source_counts():
    coco(1, 2)
    Path("d/classes.txt").write_text("vehicle = car\nsky\nbackground")
    classes, labels, _ = planned()
    assert classes == ("vehicle", "sky", "background")
    assert np.array_equal(labels, [2 - CLASSES] * 2)


def test_a_given_list_without_a_background_gets_a_warning():
    coco(1, 2)
    Path("given.txt").write_text("sky\ncar")
    classes, _, said = planned("given.txt")
    assert classes == ("sky", "car")
    assert "warning: no label covers 65% of the pixels" in said


def isaac(form="colors", names=NAMES, shifts=(0, 1, 2), place="d"):
    """Write frames whose classes have other ids or colors in each; the first one shows no car."""
    for k, shift in enumerate(shifts):
        shown = CLASSES if k else CLASSES % 2
        if form == "colors":
            values = np.roll(np.c_[COLORS, [255] * 3].astype(np.uint8), shift, 0)
            keys, table = [str((*color,)) for color in values.tolist()], {"(0, 0, 0, 0)": "BACKGROUND"}
        else:
            values = np.roll(np.array([2, 3, 700], np.uint16), shift)
            keys, table = [*map(str, values)], {"0": "BACKGROUND"}
        table |= {keys[c]: names[c] for c in np.unique(shown)}
        save(f"d/rgb_{k:04d}.png", PHOTO)
        save(f"{place}/semantic_segmentation_{k:04d}.png", values[shown])
        text = json.dumps({key: {"class": name} for key, name in table.items()})
        Path(f"{place}/semantic_segmentation_labels_{k:04d}.json").write_text(text)
        Path(f"{place}/bounding_box_2d_tight_labels_{k:04d}.json").write_text('{"2": {"class": "box"}}')
    return [CLASSES % 2] + [CLASSES] * (len(shifts) - 1)


@pytest.mark.parametrize("form, place", [("colors", "d"), ("ids", "d/semantic_segmentation")])
@pytest.mark.parametrize("given", [False, True])
def test_each_label_is_read_with_its_own_table(space, form, place, given):
    meant = isaac(form, place=place)
    classes, labels, said = planned((given and f"{place}/semantic_segmentation_labels_0000.json") or None)
    assert classes == (*NAMES,)
    assert np.array_equal(labels, meant)
    assert "each label is read with its own table" in said
    assert np.array_equal(read(space)[0], meant)
    assert find_classes(Path("d")).name == "semantic_segmentation_labels_0000.json"


def test_a_sample_of_the_labels_knows_the_classes_of_all(monkeypatch):
    monkeypatch.setattr(inspection, "MAX_ORIENTATION_CHECKS", 1)
    isaac()
    table = Path("d/semantic_segmentation_labels_0002.json")
    table.write_text(table.read_text().replace("car", "bus"))
    assert planned()[0] == (*NAMES, "bus")


def test_a_scene_with_few_labeled_objects_gets_a_background():
    meant = isaac(names=["UNLABELLED", "sky", "car"])
    classes, labels, _ = planned()
    assert classes == ("background", "sky", "car")
    assert np.array_equal(labels, meant)
    Path("mine.txt").write_text("background\nsky\ncar")
    assert "the classes need the entry `background = unlabelled`" in planned("mine.txt")[2]


def test_a_list_may_name_the_colors_of_tables_that_agree(space):
    meant = isaac(names=["asphalt", "dome", "sedan"], shifts=(0, 0))
    assert np.array_equal(folder(space), meant)
    assert np.array_equal(planned("list.txt")[1], meant)


def test_a_label_without_its_table_is_refused(space):
    isaac()
    Path("d/semantic_segmentation_labels_0001.json").unlink()
    with pytest.raises(UserError, match=r"semantic_segmentation_0001\.png has no table"):
        read(space)


@pytest.mark.parametrize(
    "file, text",
    [
        ("train/_classes.csv", "Pixel Value, Class\n0, road\n1, sky\n"),
        ("Scene01/fog/colors.txt", "Category r g b\nroad 1 2 3\nsky 4 5 6\n"),
    ],
)
def test_lists_are_found_where_tools_put_them(file, text):
    Path("d", file).parent.mkdir(parents=True)
    Path("d", file).write_text(text)
    assert [entry.name for entry in read_classes(find_classes(Path("d"))).classes] == ["road", "sky"]
