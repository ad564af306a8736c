"""Any folder of images: layouts, splits, ids and colors, sequences, and what is refused."""

import json
from unittest.mock import ANY

import cv2
import numpy as np
import pytest
from datasets.test_footage import drive
from helpers.quick_adaptation import pan, write_video
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.core.yaml_files import parse
from crossfade.data.checks import count_classes
from crossfade.data.label_space import load_label_space
from crossfade.datasets import prepare_data_set
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.spec import input_paths
from crossfade.labels.classes.class_list import ClassList, read_classes
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params

SPACE = ClassList.model_validate(["road", {"name": "car", "id": 7, "color": [0, 0, 142]}]).label_space("mine")
IDS = np.zeros((24, 32), np.uint8)
IDS[:, 16:] = 7


def write(root, images, labels=(), label=IDS):
    noise = np.random.default_rng(0)
    for name in images:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        cv2.imwrite(str(root / name), noise.integers(0, 255, (24, 32, 3), np.uint8))
    for name in labels:
        write_png(root / name, label)


def prepared(root, **options):
    return prepare_data_set({"kind": "folder", "root": str(root)} | options, root.with_name("data") / "mine")


def matched(manifest):
    """{split: {name of the image: name of its label}}."""
    found = {}
    for video in manifest.videos:
        for frame in video.frames:
            label = None if frame.label is None else frame.label.rpartition("/mine/")[2]
            found.setdefault(video.split, {})[frame.image.rpartition("/mine/")[2]] = label
    return found


@pytest.mark.parametrize(
    "images, labels",
    [
        (["images/a.jpg", "images/b.jpg"], ["labels/a.png", "labels/b.png"]),
        (["images/train/a.jpg", "images/val/b.jpg"], ["masks/train/a.png", "masks/val/b.png"]),
        (["train/images/a.jpg", "valid/images/b.jpg"], ["train/labels/a.png", "valid/labels/b.png"]),
        (["train/a.png", "val/b.png"], ["trainannot/a.png", "valannot/b.png"]),
        (["a.jpg", "b.jpg"], ["a.png", "b.png"]),
        (["a.jpg", "b.jpg"], ["a_mask.png", "b_mask.png"]),
        (["rgb/x/0001.png", "rgb/y/0001.png"], ["semantic/x/0001.png", "semantic/y/0001.png"]),
        (["JPEGImages/a.jpg", "JPEGImages/b.jpg"], ["SegmentationClass/a.png", "SegmentationClass/b.png"]),
        (
            ["leftImg8bit/train/u/u_1_leftImg8bit.png", "leftImg8bit/val/v/v_1_leftImg8bit.png"],
            ["gtFine/train/u/u_1_gtFine_labelIds.png", "gtFine/val/v/v_1_gtFine_labelIds.png"],
        ),
    ],
)
def test_images_and_labels_are_found(tmp_path, images, labels):
    write(tmp_path / "mine", images, labels)
    for other in ("depth/a.png", "gtFine/train/u/u_1_gtFine_color.png", "gtFine/train/u/u_1_gtFine_instanceIds.png"):
        write(tmp_path / "mine", [other])
    manifest = prepared(tmp_path / "mine")
    assert matched(manifest) == {"train": {images[0]: labels[0]}, "val": {images[1]: labels[1]}}
    assert count_classes(manifest, ("train", "val"), SPACE).tolist() == [768, 768]


def test_names_with_words_for_labels(tmp_path):
    write(tmp_path / "mine", ["segment-7/a.jpg", "segment-8/a.jpg"])
    assert len(prepared(tmp_path / "mine").videos) == 2


def test_folders_of_weathers(tmp_path):
    """Normal weather, not surface normals."""
    images = [f"images/{weather}/a.jpg" for weather in ("fog", "night", "normal")]
    write(tmp_path / "mine", images)
    assert matched(prepared(tmp_path / "mine", splits={"train": "*", "val": images[2]})).keys() == {"train", "val"}
    assert [*matched(prepared(tmp_path / "mine", splits={"train": "*/normal/*"}))["train"]] == images[2:]


def test_two_labels_of_an_image_are_refused(tmp_path):
    write(tmp_path / "mine", ["images/a.png", "images/b.png"], [f"labels_{k}/{n}.png" for k in (1, 2) for n in "ab"])
    with pytest.raises(UserError, match=r"labels_1/a\.png and labels_2/a\.png may both be the label of an image: give"):
        prepared(tmp_path / "mine")
    assert matched(prepared(tmp_path / "mine", labels="labels_2"))["val"] == {"images/b.png": "labels_2/b.png"}


def test_splits(tmp_path):
    root = tmp_path / "mine"
    write(root, [f"{place}/{k}.png" for place in "abcde" for k in (9, 10)])
    (root / "a/up").symlink_to(root)
    assert [*matched(prepared(root))["val"]] == ["e/9.png", "e/10.png"]
    (root / "held_out.txt").write_text("/elsewhere/a/9.png\nb/10\n")
    shown = matched(prepared(root, splits={"val": "held_out.txt", "test": "c/*", "train": 1.0}))
    assert {split: [*images] for split, images in shown.items()} == {
        "val": ["a/9.png", "b/10.png"],
        "test": ["c/9.png", "c/10.png"],
        "train": ["a/10.png", "b/9.png", "d/9.png", "d/10.png", "e/9.png", "e/10.png"],
    }
    for name, text in (("train", "a/9.png a.png\n"), ("val", "b/9.png b.png\n")):
        (root / f"{name}.txt").write_text(text)
    assert {split: [*images] for split, images in matched(prepared(root)).items()} == {
        "train": ["a/9.png"],
        "val": ["b/9.png"],
    }
    (root / "val.txt").write_text("b/8.png\n")
    with pytest.raises(UserError, match=r"line 1 of .*val\.txt names b/8\.png, and there is no such image"):
        prepared(root)
    with pytest.raises(UserError, match=r"the split 'val' of .* has no image: change `splits`"):
        prepared(root, splits={"train": 1.0, "val": "f/*"})


def test_every_split_has_labels_where_few_images_are_labeled(tmp_path):
    write(tmp_path / "mine", [f"images/{k:02d}.png" for k in range(20)], ["labels/02.png", "labels/05.png"])
    labeled = {split: [*filter(None, shown.values())] for split, shown in matched(prepared(tmp_path / "mine")).items()}
    assert labeled == {"train": ["labels/02.png"], "val": ["labels/05.png"]}
    some = prepared(tmp_path / "mine", frames=2, splits={"train": 1.0})
    assert [*matched(some)["train"].values()] == ["labels/02.png", "labels/05.png"]


def test_what_has_no_label_is_trained_on_wherever_it_lies(tmp_path):
    frames = [f"{video}/{k}.png" for video in "abcde" for k in range(10)]
    write(tmp_path / "mine", [f"images/{name}" for name in frames], [f"labels/{name}" for name in frames[:10:2]])

    def held_out(**options):
        shown = matched(prepared(tmp_path / "mine", **options))
        assert len(shown["train"]) + len(shown["val"]) == 50
        return [*shown["val"]]

    assert held_out(sequences=False) == ["images/a/8.png"]
    assert held_out(sequences=True) == ["images/a/8.png", "images/a/9.png"]


def test_frames_of_a_video_are_neighbors(tmp_path):
    root = tmp_path / "mine"
    for place in range(5):
        for k in range(4):
            waves = 127 + 120 * np.sin(np.linspace(0, 6, 96) + 0.1 * k + place)
            write_png(root / f"{place}/{k}.png", np.tile(waves.astype(np.uint8)[None, :, None], (72, 1, 3)))
    videos = prepared(root, rate=10).videos
    assert [(video.split, len(video.frames)) for video in videos] == [("train", 4)] * 4 + [("val", 4)]
    assert videos[0].frames[3].time == 0.3
    assert len(prepared(root, sequences=False).videos) == 20


@pytest.mark.parametrize("stored", ["colors", "red", "gray"])
def test_labels_that_store_colors(tmp_path, stored):
    image = np.stack([IDS, 0 * IDS, 0 * IDS], 2) if stored == "red" else np.stack([IDS] * 3, 2)
    if stored == "colors":
        image = SPACE.colors[(IDS == 7).astype(int)]
        image[0, 0] = 0  # many tools paint black what has no class
    write(tmp_path / "mine", ["images/a.png", "images/b.png"], ["labels/a.png", "labels/b.png"], image)
    manifest = prepared(tmp_path / "mine")
    black = int(stored == "colors")
    assert count_classes(manifest, ("train",), SPACE).tolist() == [384 - black, 384]
    if stored == "colors":
        image[:3] = (1, 2, 3)
        write(tmp_path / "mine", [], ["labels/a.png"], image)
        with pytest.raises(
            UserError, match=r"label image a\.png has the color #010203 \(1, 2, 3\), which no class of 'mine' has"
        ):
            count_classes(prepared(tmp_path / "mine"), ("train",), SPACE)


def test_white_is_ignored_beside_several_ids(tmp_path):
    ids = IDS.copy()
    ids[:3] = 255
    write(tmp_path / "mine", ["images/a.png", "images/b.png"], ["labels/a.png", "labels/b.png"], np.stack([ids] * 3, 2))
    assert count_classes(prepared(tmp_path / "mine"), ("train",), SPACE).tolist() == [336, 336]
    mask = ClassList.model_validate(
        [{"name": "road", "color": [0, 0, 0]}, {"name": "car", "color": [255, 255, 255]}]
    ).label_space("mine")
    write(tmp_path / "mine", [], ["labels/a.png", "labels/b.png"], np.stack([255 * (IDS // 7)] * 3, 2))
    assert count_classes(prepared(tmp_path / "mine"), ("train",), mask).tolist() == [384, 384]


def test_a_color_without_a_class(tmp_path):
    """A list may give one to what is ignored."""
    (tmp_path / "labelmap.txt").write_text("void:255,255,255::\nroad:128,64,128::\ncar:0,0,142::\n")
    space = read_classes(tmp_path / "labelmap.txt").label_space("mine")
    colors = np.array([[255, 255, 255], [0, 0, 142]], np.uint8)[(IDS == 7).astype(int)]
    write(tmp_path / "mine", ["images/a.png", "images/b.png"], ["labels/a.png", "labels/b.png"], colors)
    assert count_classes(prepared(tmp_path / "mine"), ("train",), space).tolist() == [0, 384]
    for name in "ab":
        shrunk = Image.fromarray((IDS == 7).astype(np.uint8) + 1, "P")
        shrunk.putpalette([0, 0, 0, 255, 255, 255, 0, 0, 142])
        shrunk.save(tmp_path / f"mine/labels/{name}.png")
    with pytest.raises(UserError, match="show id 1 in the color of an ignored class"):
        count_classes(prepared(tmp_path / "mine"), ("train",), space)


def test_indices_in_another_order_than_their_colors(tmp_path):
    """As programs that shrink images write them."""
    write(tmp_path / "mine", ["images/a.png", "images/b.png"])
    shrunk = Image.fromarray((IDS == 7).astype(np.uint8), "P")
    (tmp_path / "mine/labels").mkdir()
    for colors, message in (
        ([0, 0, 142, 128, 64, 128], "show id 0 in the color of 'car'"),
        ([128, 64, 128, 0, 0, 142], ""),
    ):
        shrunk.putpalette(colors)
        for name in "ab":
            shrunk.save(tmp_path / f"mine/labels/{name}.png")
        manifest, space = prepared(tmp_path / "mine"), ClassList.model_validate(["road", "car"]).label_space("mine")
        if message:
            with pytest.raises(UserError, match=message):
                count_classes(manifest, ("train",), space)
        else:
            assert count_classes(manifest, ("train",), space).tolist() == [384, 384]


def test_other_tables_of_ids(tmp_path):
    root = tmp_path / "mine"
    colors = load_label_space("camvid11").colors[(IDS == 7) * 5 + 3]  # road and car
    write(root, ["images/a.png", "images/b.png"], ["labels/a.png", "labels/b.png"], colors)
    assert count_classes(prepared(root, table="camvid11"), ("train",), SPACE).tolist() == [384, 384]
    (root / "labelmap.txt").write_text("street:128,64,128::\ncar:64,0,128::\n")
    manifest = prepared(root, table="labelmap.txt")
    assert sorted(json.loads(manifest.labels).values()) == ["car", "street"]
    raw = parse(experiment_text("street"))
    raw["data_sets"]["street_plain"] = {"kind": "folder", "table": "labelmap.txt"}
    with pytest.raises(UserError, match=r"data_sets\.street_plain: 'street' in the class list .* of camvid11"):
        check_params(json.dumps(raw), {"street_plain": {"root": str(root)}})


def test_a_folder_of_videos(tmp_path):
    root = tmp_path / "mine"
    (root / "drives").mkdir(parents=True)
    drive(root / "drives/a.mp4", [(60, 2)])
    for k in (5, 30, 50):
        write_png(root / f"labels/a_{k:06d}.png", np.full((72, 96), 7, np.uint8))
    (root / "drives").rename(root / "ids")  # no labels, in spite of its name
    manifest = prepared(root, frames=24)
    assert {split for split, shown in matched(manifest).items() if any(shown.values())} == {"train", "val"}
    assert count_classes(manifest, ("train", "val"), SPACE).tolist() == [0, 3 * 72 * 96]


@pytest.mark.parametrize(
    ("options", "counts"),
    [
        ({"splits": {"train": 1.0}}, {"train": 36}),
        ({"splits": {"train": 1.0}, "sequences": False, "frames": 10}, {"train": 10}),
        ({}, {"train": ANY, "val": ANY}),
    ],
)
def test_a_video_with_every_frame_labeled(tmp_path, options, counts):
    write_video(tmp_path / "mine/sim.mp4", frames := pan(0, 36) + pan(1, 36) * (not options))
    for k, frame in enumerate(frames):
        write_png(tmp_path / f"mine/labels/sim_{k}.png", np.full(frame.shape[:2], 7, np.uint8))
    manifest = prepared(tmp_path / "mine", **options)
    assert {split: sum(map(bool, labels.values())) for split, labels in matched(manifest).items()} == counts


@pytest.mark.parametrize("suffix", [".mp4", ""], ids=["videos", "folders of frames"])
def test_without_labels_a_part_of_every_video_is_trained_on(tmp_path, capsys, suffix):
    for week in range(1, 6):
        write_video(tmp_path / f"mine/week{week}{suffix}", pan(week, 36))

    def trained(**options):
        return len(
            {video.name[: 3 if suffix else 5] for video in prepared(tmp_path / "mine", **options).split("train")}
        )

    assert trained() == 5
    assert "never trained on" not in capsys.readouterr().out
    assert trained(validation_of_each=False) == 4
    assert f"never trained on: week5{suffix}; `validation_of_each: true` holds out" in capsys.readouterr().out


def test_user_errors(tmp_path):
    def message(**options) -> str:
        with pytest.raises(UserError) as caught:
            prepared(root, **options)
        assert "\n" not in str(caught.value)
        return str(caught.value)

    root = tmp_path / "mine"
    assert "there is no folder" in message()
    root.mkdir()
    assert "there are no images and no videos" in message()
    write(root, ["images/a.png", "images/b.png"], ["labels/c.png"])
    assert "none of 2 images has a label of its name: the first image is images/a.png" in message()
    (root / "empty").mkdir()
    assert "there are no PNGs in" in message(labels="empty")
    write(root, [], ["labels/a.png"], IDS[:12])
    assert "labels/a.png is 32x12, its frame 32x24: resize it" in message()
    write(root, [], ["labels/a.png"], np.random.default_rng(0).integers(0, 255, (24, 32, 3), np.uint8))
    assert "a.png has too many colors to be classes" in message()


@pytest.mark.parametrize("kind", ["images", "listed", "colors", "video"])
def test_a_part_of_a_source_has_each_object_of_a_loop_and_a_rare_one(tmp_path, capsys, kind):
    root, space = tmp_path / "mine", load_label_space("cityscapes19")
    write_video(root / ("sim.mp4" if kind == "video" else "images"), pan(0, 120))
    for k in range(120):
        ids = np.full((72, 96), 4 if k == 116 else k % 4, np.uint8)
        write_png(
            root / f"labels/{'sim_' * (kind == 'video')}{k:03d}.png", space.colors[ids] if kind == "colors" else ids
        )
    (root / "list.txt").write_text("\n".join(space.classes[:5]))
    options = {"splits": {"train": 1.0}, "sequences": False, "table": "list.txt" if kind == "listed" else "own"}
    frames = count_classes(prepared(root, frames=30, **options), ("train",), space) // ids.size
    assert min(frames[:4]) >= 3
    assert frames[4] == 1
    assert "31 of the 120 frames are used; for more" in capsys.readouterr().out
    assert len(prepared(root, frames=120, **options).videos) == 120
    assert "for more" not in capsys.readouterr().out


def test_the_files_of_a_version_have_the_same_order_in_every_process(tmp_path):
    config = OwnFolderConfig(root=tmp_path, train_labels=tmp_path / "few", labels=tmp_path / "scored")
    assert [key for key, _ in input_paths(config)] == ["root", "labels", "train_labels"]
