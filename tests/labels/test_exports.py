"""Exports of labeling tools become the label images that the person saw, or are refused with a reason."""

import base64
import json

import numpy as np
import pytest
from matplotlib.path import Path as Outline

from crossfade.core.errors import UserError
from crossfade.labels.classes.class_list import ClassList
from crossfade.labels.exports import brush, read_annotations, shapes
from crossfade.labels.exports.tasks import write_tasks
from tests.helpers.exports import cvat_export, label_studio_export, png, zipped

SIZE = (8, 10)
ROAD, CAR = [(0, 4), (10, 4), (10, 8), (0, 8)], [(2, 3), (5, 3), (5, 6), (2, 6)]
SCENE = np.full(SIZE, "", "U10")
SCENE[4:], SCENE[3:6, 2:5] = "road", "car"
"""A car on a road, and an unannotated rest; every format below describes it."""
PICTURE = png(np.zeros(SIZE))


def flat(points, scale=(1, 1)):
    return (np.array(points) / scale).ravel().tolist()


def coco(*annotations, name="a.jpg", size=SIZE, **more):
    annotations = annotations or (
        {"category_id": 7, "segmentation": [flat(CAR)]},
        {"category_id": 3, "segmentation": [flat(ROAD)]},
    )
    content = {
        "images": [{"id": 5, "file_name": name, "height": size[0], "width": size[1]}],
        "categories": [{"id": 3, "name": "road"}, {"id": 7, "name": "car"}],
        "annotations": [{"image_id": 5, **each} for each in annotations],
    }
    return json.dumps(content | more)


def cvat(body):
    return f"<?xml version='1.0'?>\n<annotations>\n  <version>1.1</version>{body}</annotations>"


def region(name, points, **more):
    value = {"points": (100 * np.array(points) / SIZE[::-1]).tolist(), "polygonlabels": [name]}
    return {"id": name, "from_name": "label", "original_height": 8, "original_width": 10, "value": value, **more}


def task(*annotations, image="/data/upload/3/0fa1b2c3-a.jpg"):
    annotations = annotations or ({"result": [region("road", ROAD), region("car", CAR)]},)
    return {"id": 1, "data": {"image": image}, "annotations": [{"completed_by": 1, **each} for each in annotations]}


YOLO = "".join(f"{k} {' '.join(map(str, flat(points, SIZE[::-1])))}\n" for k, points in ((1, CAR), (0, ROAD)))
CVAT_CAR = '<mask label="car" rle="0, 9" left="2" top="3" width="3" height="3" z_order="1" frame="12"/>'
CVAT_ROAD = '<polygon label="road" points="0,4;10,4;10,8;0,8" z_order="0" frame="12"/>'
LABELMAP = "# label:color_rgb:parts:actions\nbackground:0,0,0::\nroad:128,64,128::\ncar:0,0,142::\n"
IDS = (SCENE == "road") + 2 * (SCENE == "car")
MINIMAL = [
    {"original_height": 8, "original_width": 10, **region(*each)["value"]} for each in (("road", ROAD), ("car", CAR))
]
LABELME = [
    {"label": "road", "points": ROAD, "shape_type": "polygon"},
    {
        "label": "car",
        "points": [CAR[0], (4, 5)],
        "shape_type": "mask",
        "mask": base64.b64encode(png(np.ones((3, 3)))).decode(),
    },
]
BITMASK = "data:image/png;base64," + base64.b64encode(png((SCENE == "car")[..., None] * [0, 0, 0, 255])).decode()
VERTICES = [{"x": 10 * x, "y": 12.5 * y} for x, y in ROAD]
NEWER_TOOLS = [
    region("road", ROAD, value={"vertices": VERTICES, "closed": True, "vectorlabels": ["road"]}),
    region("car", CAR, value={"imageDataURL": BITMASK, "bitmasklabels": ["car"]}),
]
EXPORTS = {
    "coco": {"annotations/instances_default.json": coco()},
    "coco in UTF-16": {"a.json": coco().encode("utf-16")},
    "coco with runs": {
        "a.json": coco(
            {"category_id": 3, "segmentation": {"size": SIZE, "counts": [4, 4] * 10}},
            {"category_id": 7, "segmentation": {"size": SIZE, "counts": [19, 3, 5, 3, 5, 3, 42]}},
        )
    },
    "coco of Label Studio": {
        "result.json": coco(name="..\\upload\\1\\0fa1b2c3-a.jpg", info={"contributor": "Label Studio"})
    },
    "coco of Roboflow": {"train/_annotations.coco.json": coco(name=f"a_jpg.rf.{'0f' * 16}.jpg")},
    "yolo": {"labels/train/a.txt": YOLO, "data.yaml": "names:\n  0: road\n  1: car\n"},
    "yolo of Label Studio": {
        "labels/9c1d2e3f__0fa1b2c3-a.txt": YOLO,
        "classes.txt": "road\ncar\n",
        "notes.json": '{"info": {"contributor": "Label Studio"}}',
    },
    "cvat": {"annotations.xml": cvat(f'<image name="a.jpg" width="10" height="8">{CVAT_CAR}{CVAT_ROAD}</image>')},
    "cvat masks": {
        "labelmap.txt": LABELMAP,
        "SegmentationClass/a.png": png(np.array([(0, 0, 0), (128, 64, 128), (0, 0, 142)])[IDS]),
        "SegmentationClass/untouched.png": png(np.zeros((*SIZE, 3))),
        "SegmentationObject/a.png": png(IDS),
    },
    "cvat masks in VOC's colors": {
        "labelmap.txt": "background:::\nroad:::\ncar:::\n",
        "SegmentationClass/a.png": png(np.array([(0, 0, 0), (128, 0, 0), (0, 128, 0)])[IDS]),
    },
    "cvat masks of ids": {"labelmap.txt": LABELMAP, "SegmentationClass/a.png": png(IDS)},
    "label studio": {"project-1.json": json.dumps([task()])},
    "label studio, a vector and a bitmask": {"project-1.json": json.dumps([task({"result": NEWER_TOOLS})])},
    "label studio, minimal": {
        "project-1.json": json.dumps([{"id": 1, "annotation_id": 1, "image": "s3://b/a.jpg", "label": MINIMAL}])
    },
    "labelme": {"a.json": json.dumps({"shapes": LABELME, "imagePath": "a.jpg", "imageHeight": 8, "imageWidth": 10})},
}


def written(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder


def named(export, size=SIZE, background=False, image=0):
    """The class name of each pixel; ignored ones have an empty name."""
    names = [entry.name for entry in export.class_list(background).classes]
    return np.array(names + [""] * (256 - len(names)))[export.draw(export.images[image], size, background)]


def test_a_choice_in_json_min_does_not_finish_a_picture(tmp_path):
    marks = {"a": {"label": MINIMAL}, "empty": {}, "blurry": {"quality": "too blurry"}}
    common = {"annotation_id": 1, "annotator": "user@example.org", "created_at": "2026-01-01T00:00:00Z"}
    rows = [{"id": name, "image": f"s3://b/{name}.jpg", **common, **own} for name, own in marks.items()]
    export = read_annotations(written(tmp_path, {"project-1.json": json.dumps(rows)}))
    assert [image.stem for image in export.images] == ["a", "empty"]


def test_an_open_vector_is_a_line_and_a_damaged_bitmask_is_named(tmp_path):
    stroke = region("car", CAR, value={"vertices": VERTICES[:2], "closed": False, "vectorlabels": ["car"]})
    damaged = region("car", CAR, value={"imageDataURL": BITMASK[:42], "bitmasklabels": ["car"]})
    tasks = [task({"result": [NEWER_TOOLS[0], each]}, image=f"{k}.jpg") for k, each in enumerate((stroke, damaged))]
    export = read_annotations(written(tmp_path, {"project-1.json": json.dumps(tasks)}))
    assert [each.name for each in export.images[0].rough] == ["car"]
    with pytest.raises(UserError, match=r"1\.jpg .* is no PNG"):
        named(export, image=1)


@pytest.mark.parametrize("packing", ["folder", "zip", "zip in a folder"])
@pytest.mark.parametrize("name", EXPORTS)
def test_every_format_gives_the_same_label_image(name, packing, tmp_path):
    path = written(tmp_path, EXPORTS[name]) if packing == "folder" else zipped(tmp_path / "job.zip", EXPORTS[name])
    export = read_annotations(tmp_path if packing == "zip in a folder" else path)
    assert [image.stem for image in export.images] == ["a"]
    assert (named(export) == SCENE).all()
    assert (named(export, background=True) == np.where(SCENE == "", "background", SCENE)).all()


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize("name", ["coco", "label studio", "label studio, minimal", "labelme"])
def test_the_order_of_keys_does_not_matter(name, reverse, tmp_path):
    (text,) = EXPORTS[name].values()
    content = json.loads(text, object_pairs_hook=lambda pairs: dict(sorted(pairs, reverse=reverse)))
    assert (named(read_annotations(written(tmp_path, {"a.json": json.dumps(content)}))) == SCENE).all()


def test_shapes_are_found_in_the_middle_of_a_large_file(tmp_path):
    content = {"imageData": "A" * 80_000, "imagePath": "a.jpg", "shapes": LABELME * 400}
    files = {"a.json": json.dumps(content), "camera.json": '{"imageHeight": 8}'}
    assert len(read_annotations(written(tmp_path, files)).images) == 1


def test_polygons_cover_the_pixels_whose_centers_they_contain():
    rng, centers = np.random.default_rng(0), np.indices((40, 30))[::-1].reshape(2, -1).T + 0.5
    for corners in (rng.uniform(-15, 55, (count, 2)) for count in range(3, 30)):
        label = np.zeros((40, 30), np.uint8)
        shapes.polygon(corners)(label.shape).paint(label, 1)
        assert (label.ravel() == Outline(corners).contains_points(centers)).all()


def test_an_ellipse_is_rotated_clockwise_and_may_leave_the_image(tmp_path):
    shape = '<ellipse label="car" cx="0" cy="0" rx="60" ry="10" rotation="45"/>'
    written(tmp_path, {"a.xml": cvat(f'<image name="a.jpg" width="50" height="50">{shape}</image>')})
    label = named(read_annotations(tmp_path / "a.xml"), None)
    assert (label[35, 35], label[0, 35], label[48, 48]) == ("car", "", "")


def test_compressed_runs_are_read_as_pycocotools_writes_them(tmp_path):
    mask = np.zeros((40, 50), bool)
    mask[5:30, 10:20] = mask[2:4, 15:45] = mask[39, 49] = True
    counts = "e<i0?0000000MYOEg0;YOEg0;YOEg0;YOEg0;YOEg0;YOj000000000000000000000000000000000000000000000000U6O"
    annotation = {"category_id": 7, "segmentation": {"size": mask.shape, "counts": counts}}
    export = read_annotations(written(tmp_path, {"a.json": coco(annotation, size=mask.shape)}))
    assert ((named(export, None) == "car") == mask).all()


def test_brush_masks_are_read_as_label_studio_writes_them():
    mask = np.zeros((4, 6), bool)
    mask[1:3, 2:5] = True
    with_faint_pixel = [0, 0, 0, 96, 57, 27, 252, 101, 24, 108, 2, 223, 253, 176, 11, 127, 248, 108, 0]
    assert (brush.decode(with_faint_pixel, mask.shape) == mask).all()
    with pytest.raises(ValueError, match="truncated"):
        brush.decode(with_faint_pixel[:-3], mask.shape)


def test_brush_masks_may_have_runs_longer_than_a_length_field():
    mask = np.zeros((300, 400), bool)
    mask[100:] = mask[0, 0] = True
    assert (brush.decode(brush.encode(mask), mask.shape) == mask).all()


@pytest.fixture
def picked(tmp_path):
    """Tasks with awkward names, and the class names of their pixels."""
    space = ClassList(classes=['<road> & "lane"', "Straße: 1", "car"]).label_space("own")
    label = np.random.default_rng(0).integers(0, 2, SIZE, np.uint8)
    write_tasks(tmp_path / "picked", [("my drive (é)+1_000012", np.zeros((*SIZE, 3), np.uint8), label)], space)
    return tmp_path / "picked", np.array(space.classes)[label]


@pytest.mark.parametrize("tool, file", [(cvat_export, "job.zip"), (label_studio_export, "project.json")])
def test_masks_come_back_from_a_tool_with_the_correction_on_top(tool, file, picked):
    folder, expected = picked
    expected[3:6, 2:5] = "car"
    for path in (tool(folder, folder / file, ("car", CAR)), folder):  # also when it is saved beside the tasks
        export = read_annotations(path)
        assert export.images[0].stem == "my drive (é)+1_000012"
        assert (named(export) == expected).all()


@pytest.mark.parametrize("part", ["", "cvat/annotations.xml", "label-studio/tasks.json"])
def test_uncorrected_predictions_are_not_taken_for_labels(part, picked):
    with pytest.raises(UserError, match=r"nobody has corrected|without a submitted annotation"):
        read_annotations(picked[0] / part)


def test_the_newest_submitted_annotation_of_a_task_counts(tmp_path):
    old = {"result": [region("car", ROAD)], "updated_at": "2025-01-01T10:00:00Z"}
    new = {"result": [region("road", ROAD), region("car", CAR)], "updated_at": "2025-01-02T10:00:00Z"}
    skipped = {"result": [], "updated_at": "2025-01-03T10:00:00Z", "was_cancelled": True}
    tasks = [task(new, old, skipped), task(skipped, image="b.jpg")]
    export = read_annotations(written(tmp_path, {"a.json": json.dumps(tasks)}))
    assert (named(export) == SCENE).all()
    assert "tasks without a submitted annotation: 1" in export.sentences()[-1]


def test_a_region_may_get_its_class_from_a_second_result(tmp_path):
    shape = region("car", CAR)
    del shape["value"]["polygonlabels"]
    results = [region("road", ROAD), {**shape, "value": {"labels": ["car"]}}, shape, {"type": "relation"}]
    assert (
        named(read_annotations(written(tmp_path, {"a.json": json.dumps([task({"result": results})])}))) == SCENE
    ).all()


@pytest.mark.parametrize(
    "files, stem",
    [
        ({"a.json": json.dumps([task(image="/data/upload/3/12345678-a.jpg")])}, "a"),
        ({"a.json": json.dumps([task(image="/data/local-files/?d=0000f77c-6257be58.jpg")])}, "0000f77c-6257be58"),
        ({"a.json": coco(name="0000f77c-6257be58.jpg")}, "0000f77c-6257be58"),
        ({"a.json": coco(name="20240131-a%20b.jpg", info={"contributor": "Label Studio"})}, "20240131-a b"),
        ({"labels/v1.2_000003.txt": YOLO, "classes.txt": "road\ncar"}, "v1.2_000003"),
    ],
)
def test_only_what_a_tool_added_is_removed_from_a_name(files, stem, tmp_path):
    assert read_annotations(written(tmp_path, files)).images[0].stem == stem


def test_tracks_of_a_video_label_the_frames_in_which_they_are_visible(tmp_path):
    meta = "<meta><task><original_size><width>10</width><height>8</height></original_size><source>drive.mp4</source>"
    gone = CVAT_ROAD.replace('frame="12"', 'frame="13" outside="1"')
    tracks = f'<track label="car">{CVAT_CAR}</track><track label="road">{CVAT_ROAD}{gone}</track>'
    export = read_annotations(written(tmp_path, {"annotations.xml": cvat(f"{meta}</task></meta>{tracks}")}))
    assert [image.name for image in export.images] == ["drive_000012"]
    assert (named(export, None) == SCENE).all()


@pytest.mark.parametrize(
    "files, pictures",
    [
        (
            {f"annotations/instances_{split}.json": coco() for split in ("train", "val")},
            ["images/train/a.jpg", "images/val/a.jpg"],
        ),
        ({f"{split}/_annotations.coco.json": coco() for split in ("train", "val")}, ["train/a.jpg", "val/a.jpg"]),
        (
            {"train/labels/a.txt": YOLO, "val/labels/a.txt": YOLO, "data.yaml": "names: [road, car]"},
            ["train/images/a.jpg", "val/images/a.png"],
        ),
    ],
)
def test_pictures_of_one_name_are_told_apart_by_their_splits(files, pictures, tmp_path):
    export = read_annotations(written(tmp_path, files | dict.fromkeys([*pictures, "masks/a.png"], PICTURE)))
    assert [image.picture for image in export.images] == pictures


def test_a_yolo_label_never_gets_the_picture_of_another_split(tmp_path):
    files = {"val/labels/a.txt": YOLO, "train/images/a.jpg": PICTURE, "classes.txt": "road\ncar"}
    assert read_annotations(written(tmp_path, files)).images[0].picture is None


def test_yolo_classes_are_found_above_the_labels_or_given(tmp_path):
    written(tmp_path, {"set/train/labels/a.txt": YOLO, "set/data.yaml": "names: [no, yes]", "bare/a.txt": YOLO})
    assert read_annotations(tmp_path / "set/train/labels").classes == ("no", "yes")
    assert (named(read_annotations(tmp_path / "bare", {0: "road", 1: "car"})) == SCENE).all()


def test_names_stay_inside_of_the_export(tmp_path):
    export = read_annotations(written(tmp_path / "in", {"a.json": coco(name="../../elsewhere/a.jpg")}))
    assert [image.name for image in export.images] == ["elsewhere/a.jpg"]


def test_the_sentences_say_what_was_assumed_and_left_out(tmp_path):
    annotations = {"category_id": 3, "segmentation": [flat(ROAD)]}, {"category_id": 7, "bbox": [1, 1, 2, 2]}
    export = read_annotations(written(tmp_path, {"a.json": coco(*annotations)}))
    assert export.sentences() == [
        f"{tmp_path} is in the format COCO, and has 1 annotated image with these classes: road.",
        "Pixels without an annotation are ignored. Where regions overlap, the smaller one wins.",
        "Pixels under boxes, lines and the like are ignored (car: 1).",
        "Left out: bounding boxes: 1.",
    ]


@pytest.mark.parametrize(
    "files",
    [
        {"labels/a.png": PICTURE, "classes.json": '{"0": "road"}', "train.txt": "a\n", "labelmap.txt": LABELMAP},
        {"a_polygons.json": '{"imgHeight": 8, "objects": []}', "poses.txt": "1.000000e+00 9.0e-12 1.3e-11 5.5 3.3\n"},
        {"Annotations/a.xml": "<annotation><bndbox></bndbox></annotation>", "SegmentationClass/a.png": PICTURE},
    ],
)
def test_other_files_are_no_export(files, tmp_path):
    assert read_annotations(written(tmp_path, files)) is None


CLASSES = {"classes.txt": "road\ncar"}


@pytest.mark.parametrize(
    "files, message",
    [
        ({"labels/a.txt": "0 0.5 0.5 0.2 0.2", **CLASSES}, r"no polygons or masks \(bounding boxes: 1"),
        ({"labels/a.txt": YOLO}, "no names for their class numbers"),
        ({"labels/a.txt": YOLO + "2 0 0 1 0 1 1", **CLASSES}, "line 3 of .*a.txt .* class 2 is not in the list"),
        ({"labels/a.txt": YOLO, "labels/b.txt": "0 20 30 90 30 90 80", **CLASSES}, "b.txt .* not fractions"),
        ({"labels/a.txt": YOLO + "0 0 0 1 0 1 1 0.9", **CLASSES}, "line 3 .* not pairs"),
        ({"labels/a.txt": YOLO, "data.yaml": "names: [a, b]\nkpt_shape: [2, 3]"}, "keypoints"),
        ({"a.json": coco()[:-9]}, "a.json is not valid JSON"),
        ({"a.json": coco({"category_id": 1, "segmentation": [flat(CAR)]})}, "category 1 .* not in `categories`"),
        ({"a.json": coco({"segments_info": []})}, "panoptic"),
        ({"a.json": coco({"category_id": 3, "segmentation": {"size": SIZE, "counts": [3]}})}, "3 pixels instead of 80"),
        ({"a.json": coco(size=(16, 20))}, "at 20x16 pixels, but the picture has 10x8"),
        ({"old.json": coco(), "new.json": coco()}, "a.jpg is annotated twice"),
        ({"a.xml": cvat("<image")}, "a.xml is not valid CVAT XML"),
        ({"a.xml": "<annotation><bndbox></bndbox></annotation>"}, "bounding boxes in the format Pascal VOC"),
        ({"labelmap.txt": LABELMAP, "SegmentationClass/a.png": png(np.ones((*SIZE, 3)))}, r"color \(1, 1, 1\)"),
        (EXPORTS["cvat masks"] | {"labelmap.txt": LABELMAP + "bus:0,0,142::"}, "'car' and 'bus' have the same color"),
        ({"task-1-annotation-1-by-1-label-road-0.png": PICTURE}, "export the project as JSON"),
        ({"job.zip": b"PK\x03\x04"}, "not a complete zip archive"),
    ],
)
def test_what_cannot_be_drawn_is_refused_with_the_reason(files, message, tmp_path):
    with pytest.raises(UserError, match=message):
        named(read_annotations(written(tmp_path, files)))


@pytest.mark.parametrize("listed", ["# mine\nroad\nsky\ncar\n", "2 car\n0 road\n1 sky\n"])
def test_yolo_classes_are_read_like_every_other_list(listed, tmp_path):
    files = {"classes.txt": listed, "labels/a.txt": "1 0.1 0.1 0.9 0.1 0.9 0.9\n"}
    (image,) = read_annotations(written(tmp_path, files)).images
    assert [region.name for region in image.regions] == ["sky"]


def test_tracks_of_a_task_of_pictures_are_refused(tmp_path):
    track = '<track label="car"><polygon frame="0" points="1,1;9,1;9,9"/></track>'
    text = f"<annotations><version>1.1</version><meta><task><mode>annotation</mode></task></meta>{track}</annotations>"
    with pytest.raises(UserError, match="CVAT for images"):
        read_annotations(written(tmp_path, {"annotations.xml": text}))
