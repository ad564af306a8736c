"""Exports of Roboflow and of CVAT's video tasks find their frames, at the frames' size."""

import json
from pathlib import Path

import cv2
import numpy as np
import pytest
from datasets.test_footage import drive
from helpers.exports import zipped
from labels import test_reader
from labels.test_reader import CLASSES, PHOTO, read, save

from crossfade.core.errors import UserError
from crossfade.datasets.frames_with_labels import open_labeled
from crossfade.labels.exports.shapes import to_runs

space = test_reader.space
NAMES = ["road", "sky", "car"]
RESIZED = {
    "stretched": lambda pixels: cv2.resize(pixels, (288, 288), interpolation=cv2.INTER_NEAREST),
    "padded": lambda pixels: cv2.copyMakeBorder(pixels, 12, 12, 0, 0, cv2.BORDER_CONSTANT),
    "cropped": lambda pixels: pixels[:, 12:84],
}


def roboflow(form, resize, stem="a_5", copy=0, photo=PHOTO):
    """Write one picture of an export into e/train."""
    name, ids = f"{stem}_jpg.rf.{copy:032x}", resize(CLASSES + 1)
    save(f"e/train/{name}.jpg", resize(photo))
    if form == "masks":
        save(f"e/train/{name}_mask.png", ids)
        rows = "".join(f"{k}, {name}\n" for k, name in enumerate(["background", *NAMES]))
        Path("e/train/_classes.csv").write_text(f"Pixel Value, Class\n{rows}")
    elif form == "yolo":
        rows, columns = np.nonzero(ids == 3)
        left, top, right, bottom = np.divide(
            [columns.min(), rows.min(), columns.max() + 1, rows.max() + 1], ids.shape[::-1] * 2
        )
        Path(f"e/train/{name}.txt").write_text(f"0 {left} {top} {right} {top} {right} {bottom} {left} {bottom}")
        Path("e/data.yaml").write_text("names: [car]")
    else:
        masks = [{"size": ids.shape, "counts": to_runs(k + 1 == ids.T)} for k in range(3)]
        content = {
            "images": [{"id": 0, "file_name": f"{name}.jpg", "height": ids.shape[0], "width": ids.shape[1]}],
            "categories": [{"id": k, "name": name} for k, name in enumerate(NAMES)],
            "annotations": [{"image_id": 0, "category_id": k, "segmentation": mask} for k, mask in enumerate(masks)],
        }
        Path("e/train/_annotations.coco.json").write_text(json.dumps(content))


@pytest.mark.parametrize("resizing", RESIZED)
@pytest.mark.parametrize("form", ["coco", "masks", "yolo"])
def test_roboflows_resizing_is_undone(space, form, resizing):
    save("d/a_5.jpg", PHOTO)
    roboflow(form, RESIZED[resizing])
    meant = np.where(CLASSES == 2, 2, 255) if form == "yolo" else CLASSES.copy()
    if resizing == "cropped":
        meant[:, :12] = meant[:, 84:] = 255
    archive = zipped(Path("e.zip"), {str(file): file.read_bytes() for file in Path("e").rglob("*.*")})
    for place in ("e", archive, *Path("e").rglob("*.json")):
        labels, said = read(space, "d", place)
        assert np.array_equal(labels, [meant])
        assert f"were {resizing} to" in said or (form, resizing) == ("yolo", "stretched")  # fractions fit any size
        assert "assumed" not in said


@pytest.mark.parametrize("form", ["coco", "masks"])
def test_roboflows_labels_find_the_frames_of_a_video_without_their_pictures(space, form):
    drive(Path("a.mp4"), [(12, 2)])
    roboflow(form, RESIZED["stretched"])
    next(Path("e/train").glob("*.jpg")).unlink()
    labels, said = read(space, "a.mp4", "e")
    assert np.array_equal(labels, [CLASSES])
    assert "assumed: the annotated pictures are frames that were stretched to 288x288" in said


def test_copies_that_are_not_the_frame_are_refused(space):
    save("d/a_5.jpg", PHOTO)
    roboflow("masks", RESIZED["stretched"], photo=PHOTO[::-1])
    with pytest.raises(UserError, match=r"no frame of d looks like the picture .* first e/train/a_5_jpg"):
        read(space, "d", "e")
    roboflow("masks", RESIZED["stretched"], copy=1)
    with pytest.raises(UserError, match="without augmentations"):
        read(space, "d", "e")


def cvat(meta, frames, as_tracks=False):
    """Write task.xml with a shape on each (task, number)."""
    shape = '<polygon label="car" points="0,0;9,0;9,9" frame="{1}"/>'
    image = '<image name="frame_{1:06d}" task_id="{0}" width="96" height="72">' + shape + "</image>"
    track = '<track label="car" task_id="{0}">' + shape + "</track>"
    body = "".join((track if as_tracks else image).format(*frame) for frame in frames)
    Path("task.xml").write_text(f"<annotations><version>1.1</version><meta>{meta}</meta>{body}</annotations>")


def labeled_frames(*videos):
    for video in videos:
        drive(Path(video), [(12, 2)])
    return [sorted(own) for own in open_labeled(videos, Path("task.xml"), "list.txt").by_source]


@pytest.mark.parametrize("as_tracks", [False, True])
def test_a_task_labels_the_video_that_it_names(as_tracks):
    cvat("<task><source>b.mp4</source></task>", [(1, 3), (1, 7)], as_tracks)
    assert labeled_frames("a.mp4", "b.mp4") == [[], [3, 7]]


@pytest.mark.parametrize("as_tracks", [False, True])
@pytest.mark.parametrize("offset", [0, 2 + 2 * 5])
def test_a_project_labels_each_of_its_videos(as_tracks, offset):
    first = "<id>4</id><size>5</size><start_frame>2</start_frame><frame_filter>step=2</frame_filter>"
    tasks = f"<task>{first}<source>b.mp4</source></task><task><id>9</id><size>12</size><source>a.mp4</source></task>"
    cvat(f"<project><tasks>{tasks}</tasks></project>", [(4, 4), (9, offset + 4), (9, offset + 11)], as_tracks)
    assert labeled_frames("a.mp4", "b.mp4") == [[4, 11], [4]]
    assert labeled_frames("b.mp4") == [[4]]


def test_a_job_names_no_video():
    cvat("<job/>", [(1, 3)])
    assert labeled_frames("a.mp4") == [[3]]
    with pytest.raises(UserError, match=r"annotation of frame_000003 in task\.xml .*: give only the video"):
        labeled_frames("a.mp4", "b.mp4")
