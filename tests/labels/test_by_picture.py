"""A label belongs to the frame that its picture shows; without a picture, the user is told what was assumed."""

import base64
import json
import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
from helpers.exports import zipped
from labels import test_reader
from labels.test_reader import COLORS, IDS, indexed, read, save
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.datasets import input_states, prepare_data_set
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.frames_with_labels import open_labeled
from crossfade.labels.assignment import by_picture
from crossfade.labels.exports.shapes import to_runs
from crossfade.media.video.reader import FileFrames
from crossfade.media.video.writer import VideoWriter

pytestmark = pytest.mark.slow

space = test_reader.space
NAMES, SHOWN, LENGTH = ["road", "sky", "car"], (6, 12, 18), 24


def scene(k, seed=0, speed=2, walks=False):
    """Frame `k` of a pan over textured blocks of three classes, and its classes."""
    random = np.random.default_rng(seed)
    classes = np.kron(random.integers(0, 3, (4, 9)), np.ones((18 + 7 * seed,) * 2, int)).astype(np.uint8)
    texture = cv2.resize(random.integers(0, 24, (12, 27), np.uint8), classes.shape[::-1], interpolation=cv2.INTER_CUBIC)
    window = np.s_[:72, speed * k : speed * k + 96]
    frame = (COLORS[classes] + texture[..., None])[window] + np.random.default_rng(k).integers(0, 4, (72, 96, 1), "u1")
    if walks:
        frame[40:44, 3 * k : 3 * k + 3] = 255
    return frame, classes[window]


def film(name="drive.mp4", length=LENGTH, **options):
    Path(name).parent.mkdir(exist_ok=True)
    with VideoWriter(Path(name), 12.0) as writer:
        for k in range(length):
            writer.add(scene(k, **options)[0])


def export(form, names=("frame_1", "frame_2", "frame_3"), change=lambda pixels: pixels, shown=SHOWN, **options):
    """Write the labels of some frames with their pictures into e/, and return the path to give."""
    pairs = {name: [*map(change, scene(k, **options))] for name, k in zip(names, shown, strict=True)}
    for name, (picture, classes) in pairs.items():
        save(f"e/images/{name}.jpg", picture, quality=90)
        if form in ("folder", "masks"):
            save(f"e/masks/{name}.png", IDS[classes])
        elif form == "labelme":
            shape = {"label": "car", "points": [[0, 0], [9, 0], [9, 9]]}
            data = base64.b64encode(Path(f"e/images/{name}.jpg").read_bytes()).decode()
            Path(f"e/{name}.json").write_text(json.dumps({"shapes": [shape], "imagePath": "", "imageData": data}))
            shutil.rmtree("e/images")
    if form in ("folder", "masks", "labelme"):
        return "e/masks" if form == "masks" else "e"
    images = [
        {"id": name, "file_name": f"{name}.jpg", "height": len(c), "width": len(c.T)} for name, (_, c) in pairs.items()
    ]
    regions = [
        {"image_id": name, "category_id": k, "segmentation": {"size": c.shape, "counts": to_runs(k == c.T)}}
        for name, (_, c) in pairs.items()
        for k in range(3)
    ]
    categories = [{"id": k, "name": name} for k, name in enumerate(NAMES)]
    Path("e/coco.json").write_text(json.dumps({"images": images, "annotations": regions, "categories": categories}))
    if form == "zip":
        return str(zipped(Path("e.zip"), {str(file): file.read_bytes() for file in Path("e").rglob("*.*")}))
    return "e/coco.json" if form == "file" else "e"


def placed(labels, *frames):
    """The labeled frames of each video, and what is said."""
    opened = open_labeled(frames or ["drive.mp4"], Path(labels), "list.txt")
    return [sorted(own) for own in opened.by_source], "\n".join(opened.notes)


MEANT = [scene(k)[1] for k in SHOWN]


@pytest.mark.parametrize("form", ["coco", "file", "zip", "folder", "masks", "labelme"])
@pytest.mark.parametrize("names", ["frame_1 frame_2 frame_3", "drive_7 drive_13 drive_19", "c b a", "30 40 50"])
def test_pictures_find_their_frames(form, names):
    film()
    frames, said = placed(export(form, names.split()))
    assert frames == [[*SHOWN]]
    assert "found the frames of 3 labels by picture, not by name" in said
    assert "assumed" not in said


@pytest.mark.parametrize("form", ["coco", "folder"])
def test_all_readers_lay_them_on_these_frames(space, form):
    film()
    for k in range(LENGTH):
        save(f"d/frame_{k}.png", scene(k)[0])
    place = export(form)
    given, table = {"folder": place, "table": "list.txt"}, str(Path("list.txt").absolute())
    assert placed(place, "d")[0] == [[*SHOWN]]
    for section in (
        {"kind": "folder", "root": "d", "labels": "../e", "table": table},
        {"kind": "footage", "videos": "drive.mp4", "clip_frames": 3, "labels": given},
        {"kind": "footage", "videos": "d", "clip_frames": 3, "train_labels": given},
    ):
        assert np.array_equal(indexed(space, **section), MEANT)
    times = [f.time for v in prepare_data_set(section, Path("p")).videos for f in v.frames if f.label]
    assert times == pytest.approx(np.divide(SHOWN, 12))


@pytest.mark.parametrize("form", ["file", "masks"])
def test_pictures_beside_the_labels_are_inputs_of_the_data_set(form):
    film()
    config = FootageConfig(videos="drive.mp4", labels={"folder": export(form), "table": "own"})
    assert str(Path("e/images/frame_1.jpg").absolute()) in [path for *_, path in input_states(config)]


def test_right_names_need_no_search_and_no_frame_after_the_last(monkeypatch):
    film()
    monkeypatch.setattr(by_picture, "search", None)
    monkeypatch.setattr(FileFrames, "__iter__", None)
    frames, said = placed(export("coco", [f"drive_{k}" for k in SHOWN]))
    assert frames == [[*SHOWN]]
    assert "checked the frames of 3 labels by picture" in said


CHANGES = {
    "stretched": lambda pixels: cv2.resize(pixels, (288, 288), interpolation=cv2.INTER_NEAREST),
    "padded": lambda pixels: cv2.copyMakeBorder(pixels, 12, 12, 0, 0, cv2.BORDER_REFLECT),
    "cropped": lambda pixels: pixels[:, 12:84],
}


@pytest.mark.parametrize("form", ["coco", "folder"])
@pytest.mark.parametrize("resizing", CHANGES)
def test_resized_pictures_are_found_and_their_labels_fitted(space, form, resizing):
    film()
    meant = np.array(MEANT)
    if resizing == "cropped":
        meant[..., :12] = meant[..., 84:] = 255
    labels, said = read(space, "drive.mp4", export(form, change=CHANGES[resizing]))
    assert np.array_equal(labels, meant)
    assert f"were {resizing} to" in said


@pytest.mark.parametrize("place", ["e", "e/labels"])
def test_yolos_fractions_are_those_of_the_padded_picture(space, place):
    film()
    save("e/images/drive_6.jpg", cv2.copyMakeBorder(scene(6)[0], 12, 12, 0, 0, cv2.BORDER_CONSTANT))
    Path("e/labels").mkdir()
    Path("e/labels/drive_6.txt").write_text("0 0 0.25 1 0.25 1 0.5 0 0.5")
    Path("e/data.yaml").write_text("names: [car]")
    assert np.flatnonzero(read(space, "drive.mp4", place)[0][0][:, 48] == 2).tolist() == [*range(12, 36)]


@pytest.mark.parametrize(
    "walks, numbers, meant",
    [(False, SHOWN, SHOWN), (True, SHOWN, SHOWN), (True, (1, 2, 3), SHOWN), (True, (7, 13, 19), SHOWN)],
)
def test_a_fixed_camera_keeps_its_labels_unless_something_has_moved(walks, numbers, meant):
    film(speed=0, walks=walks)
    frames, said = placed(export("coco", [f"frame_{k}" for k in numbers], speed=0, walks=walks))
    assert frames == [[*meant]]
    assert "warning" not in said


def test_pictures_choose_among_videos():
    film()
    film("other.mp4", seed=1)
    assert placed(export("coco"), "other.mp4", "drive.mp4")[0] == [[], [*SHOWN]]


@pytest.mark.parametrize("names", ["frame_6 frame_12 frame_18", "a b c"])
def test_pictures_of_another_video_are_refused(names):
    film(seed=1)
    with pytest.raises(UserError, match=r"no frame of drive\.mp4 .* 3 of the 3 labels in e, first e/images/\w+\.jpg"):
        placed(export("coco", names.split()))


def test_a_picture_of_a_part_that_was_cut_off_is_refused():
    film(length=14)
    with pytest.raises(UserError, match=r"1 of the 3 labels in e, first e/images/frame_3\.jpg"):
        placed(export("coco"))


def test_labels_of_videos_that_were_not_given_are_left_out():
    film(length=14)
    frames, said = placed(export("coco", ["drive_6", "drive_12", "other_3"]))
    assert frames == [[6, 12]]
    assert "left out 1 label, first the annotation of images/other_3.jpg" in said


def test_a_retouched_picture_keeps_its_frame_with_a_warning():
    film()
    place = export("coco", [f"drive_{k}" for k in SHOWN])
    picture = scene(12)[0]
    picture[30:38, 40:48] = 255
    save("e/images/drive_12.jpg", picture)
    frames, said = placed(place)
    assert frames == [[*SHOWN]]
    assert "warning: picture and frame differ for 1 label" in said


def test_wrong_names_are_not_trusted_where_a_picture_is_missing():
    film()
    place = export("folder")
    Path("e/images/frame_2.jpg").unlink()
    with pytest.raises(UserError, match=r"frame_1\.jpg shows frame 6 .* 1 label without a picture .*frame_2\.png"):
        placed(place)


@pytest.mark.parametrize("stand_in", ["nothing", "a placeholder", "the mask"])
def test_without_pictures_the_assumption_is_said(stand_in):
    film()
    place = export("coco")
    for k, file in enumerate(sorted(Path("e/images").iterdir())):
        file.unlink()
        if stand_in == "a placeholder":
            file.write_text("version 1")
        elif stand_in == "the mask":
            save(str(file.with_suffix(".png")), MEANT[k])
    frames, said = placed(f"{place}/coco.json")
    assert frames == [[1, 2, 3]]
    assert "is of frame 1 of drive.mp4, counted from 0, as no picture is there to check it; likewise 2 more" in said
    assert "warning: only the frames 1 to 3 of drive.mp4 have labels" in said


def test_a_copy_that_has_lost_its_exif_orientation_is_the_photo(space):
    exif = Image.Exif()
    exif[0x0112] = 6
    place = export("coco", ["a"], shown=[6])
    save("d/a.jpg", scene(6)[0], exif=exif)
    assert np.array_equal(read(space, "d", place)[0], [np.rot90(MEANT[0], -1)])


def task(length=LENGTH):
    """Write CVAT's XML for drive.mp4."""
    box = 'left="0" top="0" width="96" height="72"'
    text = (
        f"<annotations><version>1.1</version><meta><task><size>{length}</size><source>drive.mp4</source></task></meta>"
    )
    for k, classes in zip(SHOWN, MEANT, strict=True):
        masks = (f'<mask label="{n}" rle="{str(to_runs(classes == c))[1:-1]}" {box}/>' for c, n in enumerate(NAMES))
        text += f'<image name="frame_{k:06d}" width="96" height="72">{"".join(masks)}</image>'
    Path("e").mkdir(exist_ok=True)
    Path("e/task.xml").write_text(f"{text}</annotations>")
    return "e/task.xml"


def test_a_renamed_video_keeps_its_task():
    film("new.mp4")
    film("other.mp4", seed=1)
    frames, said = placed(task(), "other.mp4", "new.mp4")
    assert frames == [[], [*SHOWN]]
    assert "assumed: new.mp4 is the annotated video drive.mp4 under another name" in said
    shutil.copy("new.mp4", "drive.mp4")
    assert placed(task(), "new.mp4")[0] == [[*SHOWN]]


@pytest.mark.parametrize(
    "options, reason",
    [
        ({"seed": 1}, "the labels do not follow the edges in its frames"),
        ({"length": 30}, "the annotated task has 24 frames, and the video 30"),
        ({"walks": True}, r"there is another file drive\.mp4"),
    ],
)
def test_another_video_than_that_of_a_task_is_refused(options, reason):
    film("other.mp4", **options)
    if "file" in reason:
        film()
    with pytest.raises(UserError, match=rf"of the video drive\.mp4, which other\.mp4 does not seem to be: {reason}"):
        placed(task(), "other.mp4")


@pytest.mark.parametrize("place", ["e", "e/task.xml"])
def test_the_pictures_of_a_task_decide_whatever_the_videos_are_called(place):
    film("new.mp4")
    film(seed=1)
    task(length=100)
    for k in SHOWN:
        save(f"e/images/frame_{k:06d}.PNG", scene(k)[0])
    assert placed(place, "new.mp4")[0] == [[*SHOWN]]
    with pytest.raises(UserError, match=r"no frame of drive\.mp4"):
        placed(place)


def test_a_video_of_the_right_name_and_another_length_gets_a_warning():
    film(length=30)
    assert "warning: the annotated task has 24 frames, and the video 30" in placed(task())[1]
