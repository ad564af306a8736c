"""The one reader of labels: every command reads every form, says what it found, and trusts pixels more than names."""

import json
from pathlib import Path

import cv2
import numpy as np
import pytest
from datasets.test_footage import drive
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.datasets import prepare_data_set
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import find_files
from crossfade.datasets.frames_with_labels import open_labeled
from crossfade.labels.classes.class_list import read_classes
from crossfade.labels.classes.id_table import read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.overview import classes_of, mapping_lines, read_classes_at_full_size, read_examples, sheet_rows
from crossfade.media.video.reader import open_frames

CLASSES = np.zeros((72, 96), np.uint8)
CLASSES[:20], CLASSES[40:56, 8:40] = 1, 2
IDS, COLORS = np.array([1, 11, 3], np.uint8), np.array([(128, 64, 128), (70, 130, 180), (0, 0, 142)], np.uint8)
PHOTO = COLORS[CLASSES] + np.random.default_rng(0).integers(0, 30, (72, 96, 3), np.uint8)
LIST = "1 road 128 64 128\n11 sky 70 130 180\n3 car 0 0 142\n"
LABEL, ZEROS = IDS[CLASSES], 0 * CLASSES


@pytest.fixture(autouse=True)
def space(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("list.txt").write_text(LIST)
    return read_classes(Path("list.txt")).label_space("mine")


def save(name, pixels, **options):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    if pixels.dtype == np.uint16 and pixels.ndim == 3:
        cv2.imwrite(name, pixels[..., ::-1])
    else:
        Image.fromarray(np.ascontiguousarray(pixels)).save(name, **options)


def read(space, frames="d", labels=None):
    """The classes of each label as `evaluate` reads them, and what it says."""
    opened = open_labeled([frames], labels and Path(labels), "list.txt")
    reader = LabelReader(opened.labels, read_table("list.txt"))
    examples = read_examples(opened.labels, reader)
    said = [*opened.notes, *reader.sentences(), *mapping_lines(examples, reader, space)]
    return [classes_of(example, reader, space) for example in examples], "\n".join(said)


def indexed(space, **section):
    """The classes of each label of a data set."""
    manifest = prepare_data_set(section, Path("prepared", section["kind"]).absolute())
    refs = [frame.label for video in manifest.videos for frame in video.frames if frame.label]
    return [space.map(manifest.label(ref), manifest.labels, ref) for ref in refs]


def folder(space, **options):
    return indexed(space, kind="folder", root="d", table=str(Path("list.txt").absolute()), **options)


FORMS = {
    "gray": ("png", LABEL),
    "16 bits": ("png", LABEL.astype(np.uint16)),
    "gray as RGB": ("png", np.dstack([LABEL] * 3)),
    "red, as CARLA": ("png", np.dstack([LABEL, ZEROS, ZEROS, ZEROS + 255])),
    "blue, as CARLA through OpenCV": ("png", np.dstack([ZEROS, ZEROS, LABEL])),
    "red of 16 bits, as SYNTHIA": ("png", np.dstack([LABEL, CLASSES + 900.0, ZEROS]).astype(np.uint16)),
    "colors": ("png", COLORS[CLASSES]),
    "TIFF": ("tif", LABEL),
    "BMP": ("bmp", COLORS[CLASSES]),
}


@pytest.mark.parametrize("form", FORMS)
def test_what_one_reads_all_read(space, form):
    suffix, pixels = FORMS[form]
    for k in (5, 20):
        save(f"d/rgb/{k}.png", PHOTO)
        save(f"d/labels/{k}_mask.{suffix}", pixels)
    drive(Path("a.mp4"), [(36, 2)])
    given = {"folder": "d/labels", "table": "list.txt"}
    for labels in (
        folder(space),
        read(space)[0],
        read(space, "d/rgb", "d/labels")[0],
        read(space, "a.mp4", "d/labels")[0],
        indexed(space, kind="footage", videos="a.mp4", clip_frames=4, labels=given),
    ):
        assert np.array_equal(labels, [CLASSES] * 2)


def test_polygons_are_read_by_all(space):
    images = [{"id": k, "file_name": f"a_{k}.jpg", "width": 96, "height": 72} for k in (5, 20)]
    square = [[8, 40, 40, 40, 40, 56, 8, 56]]
    annotations = [{"id": k, "image_id": k, "category_id": 90, "segmentation": square} for k in (5, 20)]
    categories = [{"id": 90, "name": "Van"}, {"id": 91, "name": "never used"}]
    Path("d").mkdir()
    Path("d/export.json").write_text(
        json.dumps({"images": images, "annotations": annotations, "categories": categories})
    )
    Path("list.txt").write_text(LIST.replace("142", "142 = van"))
    drive(Path("a.mp4"), [(36, 2)])
    for k, _, frame in open_frames(Path("a.mp4")).picked({5, 20}):
        save(f"d/a_{k}.jpg", frame)
    given = {"folder": "d/export.json", "table": "list.txt"}
    for labels in (
        folder(space),
        read(space)[0],
        read(space, "a.mp4", "d/export.json")[0],
        indexed(space, kind="footage", videos="a.mp4", clip_frames=4, labels=given),
    ):
        assert np.array_equal(labels, [np.where(CLASSES == 2, 2, 255)] * 2)
    assert "Van = car (7%), background = ignored (93%)" in read(space)[1]


@pytest.mark.parametrize(
    "photo, label",
    [
        ("rgb/{}.png", "semseg/{}.png"),
        ("left/{}.png", "whatever/{}.png"),
        ("day{0}/left/0.png", "day{0}/truth/0.png"),
        ("segment-{0}03_with_camera_labels/{0}.jpg", "labels/{}.png"),
        ("seg0{0}/0.png", "labels/seg0{0}/0.png"),
        ("id_7/{}.png", "labels/{}.png"),
        ("display/{}.png", "labels/{}.png"),
        ("traffic_flow/{}.jpg", "labels/{}.png"),
        ("seg/{}.jpg", "labels/{}.png"),
        ("images/{}.jpg", "labels/{}.jpg.png"),
    ],
)
def test_pixels_tell_photos_from_labels_whatever_their_folders_are_called(photo, label):
    for k in range(3):
        save(f"d/{photo.format(k)}", PHOTO)
        save(f"d/{label.format(k)}", LABEL)
    files = find_files(OwnFolderConfig(root=Path("d")))
    assert files.labels == {photo.format(k): Path("d", label.format(k)).absolute() for k in range(3)}
    assert len(files.images) == 3
    assert len(files.notes) == 1


def test_what_is_left_out_is_counted(space):
    for k in range(4):
        save(f"d/images/{k}.jpg", PHOTO)
        save(f"d/depth/{k}.png", PHOTO[..., 0])
        save(f"d/ego/{k}.png", LABEL)
    for name in ("0", "1", "1_color", "2_drivable_id", "9"):
        save(f"d/labels/{name}.png", LABEL)
    assert read(space)[1].splitlines() == [
        "4 images in d/images; 2 labels in d/labels",
        "left out 1 file, first d/labels/1_color.png: the frame has another label",
        "left out 2 labels, first d/labels/2_drivable_id.png: no frame has its name",
        "left out 4 files, first d/ego/0.png: it consists of a few flat colors, like a label",
        "left out 4 files, first d/depth/0.png: by its name, it is neither a photo nor a label",
        "classes in 2 checked labels: 1 = road (65%), 3 = car (7%), 11 = sky (28%)",
    ]


def test_views_of_a_simulator_with_other_names_are_no_frames():
    for k in range(3):
        save(f"d/img_Car_0_0_{170000 + 50 * k}.png", PHOTO)
        save(f"d/img_Car_0_5_{170001 + 50 * k}.png", COLORS[CLASSES])
    files = find_files(OwnFolderConfig(root=Path("d")))
    assert [image.path[:11] for image in files.images] == ["img_Car_0_0"] * 3
    assert files.notes[1].startswith("left out what looks like labels (3 files) in d")


def test_labels_beside_photos_of_several_sizes(space):
    for k, width in enumerate((96, 80, 96)):
        save(f"d/{k}.jpg", PHOTO[:, :width])
        save(f"d/{k}.png", LABEL[:, :width])
    assert [label.shape[1] for label in read(space, "d", "d")[0]] == [96, 96, 80]


@pytest.mark.parametrize("follows", ["stored", "upright"])
@pytest.mark.parametrize("orientation", range(2, 9))
@pytest.mark.parametrize("width", [96, 72])
def test_labels_are_turned_with_their_photos_if_they_follow_the_stored_pixels(space, orientation, follows, width):
    def stored(pixels):  # the inverse of each orientation, written independently of the code under test
        steps = {2: np.fliplr, 3: lambda a: np.rot90(a, 2), 4: np.flipud, 5: lambda a: a.swapaxes(0, 1)}
        steps |= {6: np.rot90, 7: lambda a: np.rot90(a, 2).swapaxes(0, 1), 8: lambda a: np.rot90(a, -1)}
        return steps[orientation](pixels[:, :width])

    exif = Image.Exif()
    exif[274] = orientation
    for k in range(2):
        save(f"d/images/{k}.jpg", stored(PHOTO), exif=exif, quality=95)
        save(f"d/labels/{k}.png", stored(LABEL) if follows == "stored" else LABEL[:, :width])
    labels, said = read(space)
    assert np.array_equal([*labels, *folder(space)], [CLASSES[:, :width]] * 4)
    assert "the EXIF orientation rotates 2 of 2 labeled photos" in said
    assert ("had to be rotated, too" in said) == (follows == "stored")


def test_a_turn_that_edges_do_not_tell_is_refused(space):
    exif = Image.Exif()
    exif[274] = 3
    save("d/images/0.jpg", np.random.default_rng(0).integers(0, 255, PHOTO.shape, np.uint8), exif=exif)
    save("d/labels/0.png", LABEL)
    with pytest.raises(UserError, match="neither size nor edges tell"):
        read(space)


@pytest.mark.parametrize(
    "name, pixels, message",
    [
        ("0.jpg", 20 * LABEL, "is not a PNG but a JPEG"),
        ("0.png", np.dstack([ZEROS] * 3 + [255 * (CLASSES == 1).astype(np.uint8)]), "in the alpha channel alone"),
        ("0.png", LABEL + 100, "has id 101, which is not in list.txt"),
        ("0.png", PHOTO, "too many colors"),
    ],
)
def test_labels_that_would_be_misread_are_refused(space, name, pixels, message):
    save("d/images/0.jpg", PHOTO)
    save(f"d/masks/{name}", pixels)
    with pytest.raises(UserError, match=message):
        read(space)


def test_a_palette_that_contradicts_the_list_is_refused(space):
    save("d/images/0.jpg", PHOTO)
    image = Image.fromarray(LABEL)
    palette = np.zeros((256, 3), np.uint8)
    palette[IDS] = COLORS[::-1]
    image.putpalette(palette.tobytes())
    image.save("d/0_mask.png")
    with pytest.raises(UserError, match="show id 1 in the color of 'car'"):
        read(space)


def test_an_ignored_id_stays_ignored_where_255_is_a_class(space):
    Path("list.txt").write_text("0 void\n7 sky\n255 road\n")
    save("d/images/0.jpg", PHOTO)
    save("d/labels/0.png", np.array([255, 7, 0], np.uint8)[CLASSES])
    assert np.array_equal(read(space)[0][0], np.array([0, 1, 255])[CLASSES])


def test_the_sheet_shows_each_class_in_its_color(space):
    save("d/images/0.png", PHOTO)
    save("d/labels/0.png", LABEL)
    labels = open_labeled(["d"], None, "list.txt").labels
    reader = LabelReader(labels, read_table("list.txt"))
    sheet = sheet_rows("frame", read_examples(labels, reader), reader, space)
    assert all((sheet == color).all(2).sum() >= 12 * 120 for color in COLORS)


def test_colors_that_a_reader_has_not_met_yet_choose_the_input_size_too(space):
    save("d/images/0.png", PHOTO)
    save("d/labels/0.png", COLORS[CLASSES])
    labels = open_labeled(["d"], None, "list.txt").labels
    assert np.array_equal(
        read_classes_at_full_size(labels, LabelReader(labels, read_table("list.txt")), space)[0], CLASSES
    )
