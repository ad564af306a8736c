"""A correction of the teacher's masks survives in an export, whatever else was edited."""

import json

import numpy as np
import pytest

from crossfade.labels.classes.class_list import ClassList
from crossfade.labels.exports import brush, read_annotations
from crossfade.labels.exports.shapes import to_runs
from crossfade.labels.exports.tasks import write_tasks

NAMES = ["road", "sidewalk", "sky", "car"]
TEACHER = np.repeat(np.array([2, 1, 0], np.uint8), 8)[:, None].repeat(30, 1)
"""Sky, sidewalk and road, from the top."""
PATCH = np.zeros(TEACHER.shape, bool)
PATCH[11:16, 5:15] = True
"""50 pixels of the sidewalk that border on the road."""


@pytest.fixture(autouse=True)
def _work_folder(tmp_path, monkeypatch):
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")


def pick(folder, label=TEACHER):
    space = ClassList(classes=NAMES).label_space("own")
    write_tasks(folder, [("drive_000007", np.zeros((*label.shape, 3), np.uint8), label)], space)


def cvat(masks):
    text = '<annotations><version>1.1</version><image name="drive_000007.jpg" width="30" height="24">'
    for name, mask, state, *layer in masks:
        source, runs = "file" if state == "prediction" else "manual", str(to_runs(mask))[1:-1]
        text += f'<mask label="{name}" source="{source}" rle="{runs}" left="0" top="0" width="30" height="24" '
        text += f'z_order="{sum(layer)}"/>'
    return "export.xml", text + "</image></annotations>"


def brushes(masks):
    size = {"original_width": 30, "original_height": 24}
    return [
        {"id": k, "origin": state, **size, "value": {"rle": brush.encode(mask), "brushlabels": [name]}}
        for k, (name, mask, state) in enumerate(masks)
    ]


def label_studio(masks, **more):
    annotation = {"completed_by": 1, "result": brushes(masks), **more}
    return "export.json", json.dumps([{"data": {"image": "drive_000007.jpg"}, "annotations": [annotation]}])


def minimal(masks):
    values = [{"original_width": 30, "original_height": 24, **each["value"]} for each in brushes(masks)]
    return "export.json", json.dumps([{"id": 1, "annotation_id": 1, "image": "drive_000007.jpg", "label": values}])


def coco(masks):
    runs = [(name, {"size": mask.shape, "counts": to_runs(mask.T)}) for name, mask, _ in masks]
    content = {
        "images": [{"id": 1, "file_name": "drive_000007.jpg", "width": 30, "height": 24}],
        "categories": [{"id": name, "name": name} for name in NAMES],
        "annotations": [{"image_id": 1, "category_id": name, "segmentation": own} for name, own in runs],
    }
    return "export.json", json.dumps(content)


def read(folder, exported):
    """The position in `NAMES` of each pixel, and what is said."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / exported[0]).write_text(exported[1])
    export = read_annotations(folder / exported[0])
    lookup = np.full(256, 255)
    lookup[: len(export.classes)] = [NAMES.index(name) for name in export.classes]
    return lookup[export.draw(export.images[0])], "\n".join(export.sentences())


def edits(sky="prediction"):
    """The road is extended over the sidewalk, of which a distant pixel is erased; and the label that this means."""
    road, sidewalk, meant = (TEACHER == 0) | PATCH, TEACHER == 1, np.where(PATCH, 0, TEACHER)
    sidewalk[8, 29], meant[8, 29] = False, 255
    changed = "prediction-changed"
    return [("road", road, changed), ("sidewalk", sidewalk, changed), ("sky", TEACHER == 2, sky)], meant


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("tool", [cvat, label_studio, minimal, coco])
@pytest.mark.parametrize("place", ["work/picked", "work/picked/cvat", "work", "far/away"])
def test_a_correction_survives_an_edit_of_the_mask_below(tool, order, place, tmp_path):
    pick(tmp_path / "work/picked")
    masks, meant = edits()
    label, said = read(tmp_path / place, tool(masks[::order]))
    assert (label == meant).all()
    assert "picked/cvat/annotations.xml" in said
    assert "warning" not in said


@pytest.mark.parametrize("sky", ["prediction", "prediction-changed"])
@pytest.mark.parametrize("tool", [cvat, label_studio, minimal])
def test_without_the_teachers_masks_the_overlap_is_ignored_and_counted(tool, sky, tmp_path):
    masks, meant = edits(sky)
    label, said = read(tmp_path / "work", tool(masks))
    assert (label == np.where(PATCH, 255, meant)).all()
    assert "warning: 50 pixels are ignored, first in drive_000007.jpg" in said


def test_the_prediction_in_an_export_of_label_studio_is_enough(tmp_path):
    masks, meant = edits()
    before = brushes([(NAMES[k], k == TEACHER, "prediction") for k in range(3)])
    assert (read(tmp_path / "work", label_studio(masks, prediction={"result": before}))[0] == meant).all()


def test_the_masks_of_another_teacher_are_not_compared(tmp_path):
    masks, meant = edits()
    other = np.where(PATCH, 0, TEACHER).astype(np.uint8)
    other[0, 0] = 1
    pick(tmp_path / "work/a", other)
    assert (read(tmp_path / "work", cvat(masks))[0][PATCH] == 255).all()
    pick(tmp_path / "work/b")
    assert (read(tmp_path / "work", cvat(masks))[0] == meant).all()


@pytest.mark.parametrize("tool", [cvat, label_studio])
def test_corrections_in_both_directions_in_a_renamed_mask_and_by_a_new_one(tool, tmp_path):
    pick(tmp_path / "work/picked")
    (road, sidewalk, sky), meant = edits()
    sidewalk[1][16:20, 20:], meant[16:20, 20:] = True, 1
    sidewalk[1][4:8, :3], meant[:8], meant[4:8, :3] = True, 3, 1
    new = np.zeros_like(PATCH)
    new[11:13, 5:8], meant[11:13, 5:8] = True, 1
    masks = [("sidewalk", new, "manual"), road, sidewalk, ("car", sky[1], "prediction-changed")]
    assert (read(tmp_path / "work", tool(masks))[0] == meant).all()


def test_pixels_that_were_added_to_two_masks_are_ignored(tmp_path):
    pick(tmp_path / "work/picked")
    masks, meant = edits("prediction-changed")
    masks[2][1][8:13, 5:15], meant[8:11, 5:15], meant[11:13, 5:15] = True, 2, 255
    label, said = read(tmp_path / "work", cvat(masks))
    assert (label == meant).all()
    assert "20 pixels are ignored, first in drive_000007.jpg; two classes were painted over them" in said


def test_layers_and_the_order_of_masks_drawn_by_hand_still_decide(tmp_path):
    ground, car = ("road", np.ones_like(PATCH), "manual"), ("car", PATCH, "manual")
    for masks in ([ground, car], [(*car, 1), ground]):
        assert (read(tmp_path / "work", cvat(masks))[0] == 3 * PATCH).all()
