"""Photos are found as people keep and name them, and each counts by itself, in its own shape."""

from pathlib import Path

import numpy as np
import pytest
from helpers.quick_adaptation import pan, write_model, write_video
from helpers.toy_photos import UPRIGHT, WIDE, photo, write_photos
from PIL import ExifTags, Image

from crossfade.cli.main import main
from crossfade.core.files import read_json, write_png
from crossfade.datasets.footage.config import FootageConfig, FootageLabels
from crossfade.datasets.footage.files import find_videos
from crossfade.datasets.footage.index import prepare
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.inference.inputs import find_inputs
from crossfade.media.video.reader import open_frames

pytestmark = pytest.mark.slow

TRIP = [f"IMG_{k}.jpg" for k in range(7)]
LAYOUTS = {
    "trip": TRIP,
    "two": TRIP[:2],
    "sites": ["top.jpg", *(f"{site}/{name}" for site in ("a", "b/c") for name in TRIP[:3])],
    "plots": [f"plot{k}_{side}.jpg" for k in range(3) for side in ("north", "south", "l")],
    "named": ["coral.jpg", "coral_head.jpg", "fish.jpg", "fish_school.png", "sea.png", "sea_color.png"],
    "newer": ["a.jpg", "b.avif", "c.AVIF", "d.jfif"],
    "verdicts": ["normal/a.png", "defect/b.png"],
    "places": [f"{place}/{k}.jpg" for place in ("Segovia", "depth_10m", "normal", "normal/day2") for k in "01"],
    "cameras": ["photos/0.jpg", "photos/more/0.jpg", "drone/0.jpg", "drone/day2/0.jpg"],
}
MASK = np.indices(WIDE)[0].astype(np.uint8) // 40


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def kept(*patterns, **options):
    return prepare(FootageConfig(videos=patterns, clip_frames=4, **options), Path("kept").absolute()).videos


def masks(*words):
    assert main(["predict", *words, "--model", "tiny-random", "--masks", "masks", "--quiet"]) == 0
    return {str(file.relative_to("masks")): Image.open(file).size[::-1] for file in Path("masks").rglob("*.png")}


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("way", ["folder", "files", "pattern"])
def test_every_photo_is_kept_and_gets_a_mask(layout, way):
    files = write_photos("in", LAYOUTS[layout], upright=[1])
    given = {"folder": ["in"], "files": [*map(str, files)], "pattern": ["in/**/*.*"]}[way]
    sizes = [UPRIGHT if k == 1 else WIDE for k in range(len(files))]
    assert sorted((len(clip.frames), clip.size) for clip in kept(*given)) == sorted((1, size) for size in sizes)
    names = [str(Path(name).with_suffix(".png")) for name in LAYOUTS[layout]]
    assert masks(*given) == dict(zip(names, sizes, strict=True))


def test_some_photos_of_a_folder_are_read_without_the_others():
    write_photos("in", ["a.jpg", "a.png", "b.jpg", "c.jpg"])
    assert {*masks("in/a.*", "in/b.jpg")} == {"a.jpg.png", "a.png.png", "b.png"}


def test_the_photos_and_the_videos_of_a_phone_are_read_and_the_rest_is_counted(capsys, caplog):
    write_photos("in", TRIP)
    write_video("in/clip.mp4", pan(0, 8))
    Path("in/IMG_9.HEIC").write_bytes(b"\0\0\0\x18ftypheic")
    note = "left out 1 HEIC file (convert it to JPEG)"
    assert [len(clip.frames) for clip in kept("in")] == [4, 4, *[1] * 7]
    assert note in capsys.readouterr().out
    names = [f"clip/{k:06d}" for k in range(8)] + [Path(name).stem for name in TRIP]
    assert {*masks("in", "--coco", "coco", "--out", "all.mp4")} == {f"{name}.png" for name in names}
    assert note in caplog.text + capsys.readouterr().err
    assert [each["file_name"] for each in read_json(Path("coco/annotations.json"))["images"]] == [
        f"{name}.jpg" for name in names
    ]
    assert open_frames(Path("all.mp4")).count == 15


@pytest.mark.parametrize(
    ("frames", "others"), [("JPEGImages/480p/{}", "Annotations/480p/{}"), ("{}/origin", "{}/mask"), ("{}", "x/{}")]
)
def test_a_folder_for_each_clip_is_a_video_each_without_their_masks(frames, others, capsys):
    for seed, clip in enumerate(("bear", "bus")):
        write_video(Path("in", frames.format(clip)), pan(seed, 8))
        write_video(Path("in", others.format(clip)), [MASK] * 8)
    assert [(clip.name[:3], len(clip.frames)) for clip in kept("in")] == [("000", 4)] * 2 + [("001", 4)] * 2
    assert "left out 2 folders with masks" in capsys.readouterr().out


def test_all_frames_of_a_folder_named_one_by_one_are_still_a_video():
    write_video("in", pan(0, 8))
    assert [len(clip.frames) for clip in kept("in/*.png")] == [4, 4]


def test_results_and_a_circle_of_links_in_the_folder_are_no_input():
    write_photos("in", [*TRIP, "adapted/teacher_preview.jpg"])
    Path("in/adapted/.work").mkdir()
    Path("in/again").symlink_to(".")
    for out in ("--out=in/seen", "--coco=in/coco", "--out=in/first.mp4", "--out=in/seen.mp4", "--out=in/seen.mp4"):
        assert main(["predict", "in", "--model", "tiny-random", out, "--quiet"]) == 0
    assert open_frames(Path("in/seen.mp4")).count == len(TRIP)


def opened(patterns):
    (only,) = find_inputs(patterns)
    return only.open().source


def test_a_video_of_the_input_folder_is_not_overwritten(capsys):
    write_photos("in", TRIP)
    write_video("in/a.mp4", pan(0, 2))
    assert main(["predict", "in", "--model", "tiny-random", "--out", "in/a.mp4"]) == 2
    assert "a.mp4 is part of the input" in capsys.readouterr().err


def test_a_smaller_copy_is_no_photo_of_its_own():
    files = write_photos("in", TRIP)
    for file in files:
        Image.open(file).resize((80, 60)).save(file.with_stem(f"{file.stem}_small"), quality=95)
    assert opened(["in"]).files == files


@pytest.mark.parametrize(("apart", "lengths"), [(5, [1] * 8), (0, [4, 4])])
def test_like_pictures_are_photos_if_the_camera_took_them_seconds_apart(apart, lengths):
    for k, frame in enumerate(pan(0, 8)):
        exif = Image.Exif()
        exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.DateTimeOriginal] = f"2026:05:01 12:00:{apart * k:02d}"
        Image.fromarray(frame).save(f"{k}.jpg", exif=exif)
    assert find_videos(["*.jpg"]) == [Path()]
    assert [len(clip.frames) for clip in kept("*.jpg")] == lengths


def test_an_avif_is_turned_upright():
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6
    Image.fromarray(photo(0)).save("a.avif", exif=exif, quality=95)
    (found,) = opened(["a.avif"])
    assert np.abs(found.astype(int) - np.rot90(photo(0), -1)).mean() < 8


def test_labeled_photos_keep_their_labels_whatever_their_shape():
    write_photos("in", TRIP, upright=[1])
    write_png(Path("labels/IMG_1.png"), MASK.T.copy())
    write_png(Path("labels/IMG_2.png"), MASK)
    clips = kept("in", train_labels=FootageLabels(folder=Path("labels"), table="camvid11"))
    assert [clip.size for clip in clips if clip.frames[0].label] == [UPRIGHT, WIDE]
    assert len(clips) == len(TRIP)


@pytest.mark.parametrize("given", ["in", "in/*.jpg", "in/IMG_[0-2].jpg"])
def test_evaluate_scores_what_predict_writes(given):
    write_photos("in", TRIP, upright=[0])
    write_model("model")
    assert main(["predict", given, "--model", "model", "--masks", "masks", "--quiet"]) == 0
    assert main(["evaluate", "model", "--frames", given, "--labels", "masks", "--json", "scores.json"]) == 0
    assert read_json(Path("scores.json"))["miou"] > 0.99


@pytest.mark.parametrize("given", [["in"], ["in/train", "in/train_masks"], ["in/**"], ["in/**/*.jpg"]])
def test_masks_and_hidden_pictures_are_left_out_however_they_are_reached(given):
    files = write_photos("in/train", TRIP)
    write_photos("in/.thumbnails", TRIP)
    Path("in/train_masks").mkdir()
    for file in files:
        Image.fromarray(255 * MASK).save(f"in/train_masks/{file.stem}_mask.jpg")
    assert opened(given).files == files


def test_labels_find_photos_and_the_frames_of_a_video_beside_them():
    write_photos("in", TRIP)
    write_video("in/clip.mp4", pan(0, 8))
    for name in ("IMG_1", "IMG_2_mask", "clip/000001"):
        write_png(Path(f"labels/{name}.png"), MASK)
    found = open_footage(["in"], FootageLabels(folder=Path("labels"), table="camvid11")).by_source
    assert [{k: file.stem for k, file in each.items()} for each in found] == [
        {1: "000001"},
        {1: "IMG_1", 2: "IMG_2_mask"},
    ]


def test_photos_with_the_same_layout_are_no_video():
    write_video("in", [photo(k) // 2 + 120 * MASK[..., None] for k in range(9)])
    assert [len(clip.frames) for clip in kept("in")] == [1] * 9


@pytest.mark.parametrize(("name", "lengths"), [("in", [4, 4, 4, 1, 1, 4, 4, 4]), ("in.mp4", [4] * 6)])
def test_photos_between_the_series_of_a_folder_are_kept(name, lengths):
    write_video(name, [*pan(0, 12), *pan(1, 1), *pan(2, 1), *pan(3, 12)])
    assert [len(clip.frames) for clip in kept(name)] == lengths
