"""Every format tells pixels about which nobody has said anything from background in the same way."""

import json
from pathlib import Path

import numpy as np
import pytest
from labels.test_exports import CVAT_ROAD, coco, cvat, task, written
from labels.test_reader import CLASSES, PHOTO, indexed, save

from crossfade.core.errors import UserError
from crossfade.datasets.inspection import Side, describe_domain, inspect_domain
from crossfade.datasets.source_folder import stated_classes
from crossfade.labels.classes.class_list import ClassList
from crossfade.labels.exports import label_studio, read_annotations
from crossfade.labels.exports.shapes import to_runs
from tests.helpers.exports import png

NAMES = ["background", "sky", "car"]
OBJECTS = np.where(CLASSES == 0, 255, CLASSES)
STROKES = np.where(np.arange(96) // 3 == 5, CLASSES, 255)
ERASED = np.where(CLASSES == 2, 255, CLASSES)
SKY = [0, 0, 96, 0, 96, 20, 0, 20]


@pytest.fixture(autouse=True)
def photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for k in range(3):
        save(f"d/images/{k}.jpg", PHOTO)


def space_of(names):
    return ClassList(classes=names).label_space("own")


def read(files, names=NAMES, **options):
    written(Path("d"), files)
    return indexed(space_of(names), kind="folder", root="d", **options)


def said(names=NAMES, **options):
    return "\n".join(describe_domain("source", inspect_domain("source", Side(Path("d"), **options)), space_of(names)))


def in_cvat(*labels, names=NAMES, more=""):
    size, body = 'width="96" height="72"', ""
    for number, label in enumerate(labels):
        runs = {name: str(to_runs(label == k))[1:-1] for k, name in enumerate(names) if k in label}
        masks = "".join(f'<mask label="{name}" rle="{runs[name]}" left="0" top="0" {size}/>' for name in runs)
        body += f'<image name="{number}.jpg" {size}>{masks}{more}</image>'
    return {"export.xml": cvat(body)}


def in_label_studio(*labels, names=NAMES, more=()):
    results = [label_studio.to_task("", label, names)["predictions"][0]["result"] for label in labels]
    more = [{"original_width": 96, "original_height": 72, "value": value} for value in more]
    return {
        "export.json": json.dumps([task({"result": own + more}, image=f"{k}.jpg") for k, own in enumerate(results)])
    }


def in_pngs(label, names):
    return {"labels/0.png": png(label), "classes.txt": "\n".join(names)}


def in_labelme(*shapes, number=0):
    shapes = [{"label": name, "shape_type": kind, "points": points} for name, kind, points in shapes]
    return {f"images/{number}.json": json.dumps({"shapes": shapes, "imagePath": ""})}


def in_yolo(more=""):
    return {"data.yaml": "names: [sky, car]", "labels/0.txt": f"0 0 0 1 0 1 0.28 0 0.28\n{more}"}


@pytest.mark.parametrize("theirs, ours", [("background", "bg"), ("bg", "background"), ("other", "other")])
@pytest.mark.parametrize("label", [STROKES, ERASED])
@pytest.mark.parametrize("tool", [in_cvat, in_label_studio, in_pngs])
def test_partial_labels_are_the_same_from_every_tool(tool, label, theirs, ours):
    assert np.array_equal(read(tool(label, names=[theirs, *NAMES[1:]]), [ours, *NAMES[1:]]), [label])
    assert "warning: no label covers" not in said([ours, *NAMES[1:]])


def test_a_picture_without_painted_background_follows_most_of_the_export():
    assert np.array_equal(read(in_cvat(STROKES, STROKES, OBJECTS))[2], OBJECTS)
    assert "are ignored in all images" in said()
    assert np.array_equal(read(in_cvat(STROKES, OBJECTS, OBJECTS)), [STROKES, CLASSES, CLASSES])


@pytest.mark.parametrize("tool", [in_cvat, in_label_studio])
def test_another_round_changes_nothing_in_an_export(tool):
    (name, text), (_, later) = *tool(OBJECTS).items(), *tool(STROKES, OBJECTS).items()
    rounds = {f"first_{name}": text, f"second_{name}": later.replace("1.jpg", "2.jpg").replace("0.jpg", "1.jpg")}
    assert np.array_equal(read(rounds), [CLASSES, STROKES, OBJECTS])
    assert f"are ignored in all images of second_{name}," in said()


def test_a_task_with_a_mere_choice_is_no_background():
    (drawn,) = json.loads(in_label_studio(OBJECTS)["export.json"])
    blurry = task({"result": [{"type": "choices", "value": {"choices": ["too blurry"]}}]}, image="1.jpg")
    assert np.array_equal(read({"export.json": json.dumps([drawn, blurry])}), [CLASSES])


def test_a_hole_in_an_object_leaves_the_background():
    label = OBJECTS.copy()
    label[44:50, 20:30] = 0
    assert np.array_equal(read(in_cvat(label)), [label % 255])


def test_other_is_an_object_beside_a_background():
    names = ["background", "sky", "other"]
    assert np.array_equal(read(in_cvat(OBJECTS, names=names), names), [CLASSES])
    assert [entry.name for entry in stated_classes([Path("d")]).listed.classes] == names


ONLY_SKY, EMPTY = np.where(CLASSES == 1, 1, 255), np.full(CLASSES.shape, 255)
ROUGH = [
    in_cvat(ONLY_SKY, more='<box label="car" xtl="22" ytl="10" xbr="26" ybr="86" rotation="90"/>'),
    in_cvat(ONLY_SKY, more='<polyline label="ruler" points="8,48;40,48"/>'),
    in_cvat(ONLY_SKY, more='<points label="car" points="12,48;90,30"/>'),
    in_cvat(ONLY_SKY, more='<cuboid label="car" xtl1="8" ytl1="40" xbr2="40" ybr2="56"/>'),
    in_label_studio(ONLY_SKY, more=[{"x": 40, "y": 55, "width": 18, "height": 45, "rotation": 90}]),
    in_labelme(("sky", "polygon", SKY), ("car", "rectangle", [[40, 56], [8, 40]])),
    in_labelme(("sky", "polygon", SKY), ("car", "linestrip", [[8, 48], [40, 48]])),
    in_yolo("1 0.25 0.67 0.34 0.22"),
]


@pytest.mark.parametrize("files", ROUGH)
def test_boxes_and_lines_are_ignored(files):
    (label,) = read(files)
    assert (label[48, 12], label[5, 5], label[65, 80]) == (255, 1, 0)


def test_a_box_hides_a_larger_region_of_another_class_only():
    boxes = {"category_id": 7, "bbox": [0, 0, 9, 9]}, {"category_id": 3, "bbox": [20, 0, 9, 9]}
    export = coco({"category_id": 3, "segmentation": [SKY]}, *boxes, name="0.jpg", size=CLASSES.shape)
    (label,) = read({"export.json": export}, ["background", "road", "car"])
    assert (label[4, 4], label[4, 24]) == (255, 1)


@pytest.mark.parametrize(
    "files, is_finished",
    [
        (in_cvat(ONLY_SKY, EMPTY), False),
        (in_label_studio(ONLY_SKY, EMPTY), True),
        (in_labelme(("sky", "polygon", SKY)) | in_labelme(number=1), True),
        (in_yolo() | {"labels/1.txt": ""}, True),
        (in_yolo() | {"labels/1.txt": "", "train.txt": ""}, False),
        (in_yolo() | {"labels/1.txt": "", "Validation.txt": "data/images/0.jpg\r\ndata/images/1.jpg"}, False),
        (in_yolo() | {"labels/1.txt": "", "README.txt": "The pictures are .jpg files."}, True),
    ],
)
def test_empty_pictures_are_background_if_they_are_finished(files, is_finished):
    assert len(read(files)) == 1 + is_finished
    assert not read(files, splits={"train": 1.0})[1].any()
    assert "taken for finished: 1" in said()


@pytest.mark.parametrize("tool", ["yolo", "coco"])
@pytest.mark.parametrize("options", [{}, {"splits": {"train": 1.0}}])
def test_the_untouched_tasks_of_label_studio_are_left_out_also_of_a_source(tool, options):
    info = {"contributor": "Label Studio"}
    export = json.loads(coco({"category_id": 7, "segmentation": [SKY]}, name="0.jpg", size=CLASSES.shape, info=info))
    export["images"].append({**export["images"][0], "id": 6, "file_name": "1.jpg"})
    as_yolo = in_yolo() | {"labels/1.txt": "", "notes.json": json.dumps({"info": info})}
    files = as_yolo if tool == "yolo" else {"result.json": json.dumps(export)}
    assert len(read(files, [*NAMES, "road"], **options)) == 1


def test_the_masks_of_cvat_name_the_export_that_can_hold_strokes():
    labelmap = "background:0,0,0::\nsky:0,0,255::\ncar:255,0,0::\n"
    written(Path("d"), {"labelmap.txt": labelmap, "SegmentationClass/0.png": png(CLASSES)})
    assert 'export as "CVAT for images' in said()


def test_an_export_may_show_no_object_but_not_only_boxes():
    assert not read({"data.yaml": "names: [sky, car]", "labels/0.txt": ""})[0].any()
    with pytest.raises(UserError, match="no polygons or masks"):
        read_annotations(written(Path("d"), {"labels/1.txt": "0 0.5 0.5 0.2 0.2"}))


@pytest.mark.parametrize("files", [in_cvat(ONLY_SKY), in_pngs(CLASSES == 1, NAMES[:2])])
def test_a_class_that_labels_do_not_list_is_warned_of(files):
    written(Path("d"), files)
    assert "do not list car," in said()
    assert "warning" not in said(NAMES[:2])


def round_in_cvat(number, names):
    listed = "".join(f"<label><name>{name}</name></label>" for name in names)
    sky = '<polygon label="sky" points="0,0;96,0;96,20;0,20"/>'
    image = f'<image name="{number}.jpg" width="96" height="72">{sky}</image>'
    return {f"round{number}.xml": cvat(f"<meta><task><labels>{listed}</labels></task></meta>{image}")}


def round_in_coco(number, names):
    sky = {"category_id": names.index("sky"), "segmentation": [SKY]}
    listed = [{"id": k, "name": name} for k, name in enumerate(names)]
    return {f"round{number}.json": coco(sky, name=f"{number}.jpg", size=CLASSES.shape, categories=listed)}


def round_in_yolo(number, names):
    sky = f"{names.index('sky')} 0 0 1 0 1 0.28 0 0.28"
    return {f"round{number}/classes.txt": "\n".join(names), f"round{number}/labels/{number}.txt": sky}


@pytest.mark.parametrize("tool", [round_in_cvat, round_in_coco, round_in_yolo])
def test_each_round_keeps_its_own_list_of_classes(tool):
    labels = read(tool(0, ["sky"]) | tool(1, ["car", "sky"]))
    assert [label[5, 5] for label in labels] == [1, 1]
    (warning,) = (line for line in said().splitlines() if "do not list" in line)
    assert "round0" in warning
    assert "do not list car," in warning


@pytest.mark.parametrize("word", ["bg", "other", "no_sky"])
def test_the_rest_goes_to_the_background_by_any_name(word):
    assert np.array_equal(read(in_cvat(ONLY_SKY), [word, "sky"]), [CLASSES == 1])
    assert "warning" not in said([word, "sky"])


@pytest.mark.parametrize(
    "first, second", [("bg", "background"), ("background", "other"), ("no_sky", "no_car"), ("bg", "unlabeled")]
)
def test_sources_share_one_background(first, second):
    save("e/images/0.jpg", PHOTO)
    written(Path("d"), in_pngs(CLASSES == 1, [first, "sky"]))
    written(Path("e"), in_pngs(CLASSES == 2, [second, "car"]))
    space = stated_classes([Path("d"), Path("e")]).listed.label_space("own")
    assert (space.background, space.classes[1:]) == (0, ("sky", "car"))
    labels = indexed(space, kind="folder", root="d", more_roots=["e"], splits={"train": 1.0})
    assert [label[-1, -1] for label in labels] == [0, 255 if second == "unlabeled" else 0]


def track(name, *keys, ends=False):
    states = (f'frame="{k}" keyframe="{k in keys:d}" outside="{ends and k == 8:d}"' for k in range(keys[0], 9))
    shapes = "".join(f'<polygon {state} points="0,0;5,0;5,5"/>' for state in states)
    return f'<track label="{name}">{shapes}</track>'


@pytest.mark.parametrize(
    "body, count, warning",
    [
        (track("car", 2, 4), 3, ""),
        (track("car", 2, 8, ends=True), 6, ""),
        (track("car", 2, 5) + track("sky", 2), 4, "(sky from frame 2)"),
        ("".join(f'<image name="frame_{k}">{CVAT_ROAD}</image>' for k in range(3)), 3, "same shapes"),
    ],
    ids=["not ended", "ended", "standing", "exported as images"],
)
def test_tracks_end_at_the_last_key_frame_of_their_video(body, count, warning):
    export = read_annotations(written(Path("e"), {"a.xml": cvat(body)}))
    assert len(export.images) == count
    assert [warning in each for each in export.warnings] == [True] * bool(warning)
