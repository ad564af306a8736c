"""Labels of a few frames of footage: in separate clips that are not trained on, mapped by a table or a JSON file."""

import json
import struct
from pathlib import Path

import cv2
import numpy as np
import pytest
from datasets.test_footage import drive
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import parse
from crossfade.data.dataset import Domain
from crossfade.data.label_space import load_label_space
from crossfade.datasets.footage.config import FootageConfig, FootageLabels
from crossfade.datasets.footage.index import prepare
from crossfade.datasets.footage.labels import find_labels, plan_clips
from crossfade.labels.classes.id_table import read_table
from crossfade.media.video.reader import open_frames
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import check_params

SIZE = (72, 96)
CITY = [7, 8, 11, 24, 26, 33, 23, 0]


def label(values) -> np.ndarray:
    return np.repeat(np.array(values, np.uint8), SIZE[1] // len(values))[None].repeat(SIZE[0], 0)


def footage(root, numbers=(5, 30), table="cityscapes_ids", values=CITY, **options):
    """Footage of 60 frames at 12 Hz; labels of some."""
    video = drive(root / "drive_a.mp4", [(60, 2)])
    (root / "labels").mkdir(exist_ok=True)
    for k in numbers:
        cv2.imwrite(str(root / f"labels/drive_a_{k:06d}.png"), label(values))
    options = {"clip_frames": 6, "labels": {"folder": root / "labels", "table": table}} | options
    return FootageConfig(videos=str(video), **options)


def labeled(manifest):
    return {
        (video.split, video.name, k): frame.label
        for video in manifest.videos
        for k, frame in enumerate(video.frames)
        if frame.label is not None
    }


def test_labeled_frames_and_neighbors_are_in_validation_alone(tmp_path):
    manifest = prepare(footage(tmp_path), tmp_path / "footage")
    assert manifest.labels == "cityscapes_ids"
    assert list(labeled(manifest)) == [("val", "000-labeled-000000", 5), ("val", "000-labeled-000025", 5)]
    trained = [round(frame.time * 12) for video in manifest.split("train") for frame in video.frames]
    assert trained
    assert not set(trained) & {*range(0, 6), *range(25, 31)}
    frames = list(open_frames(tmp_path / "drive_a.mp4"))
    (second,) = [video for video in manifest.videos if video.name == "000-labeled-000025"]
    assert [round(frame.time * 12) for frame in second.frames] == list(range(25, 31))
    for k, frame in enumerate(second.frames):
        assert np.abs(manifest.image(frame.image).astype(int) - frames[25 + k]).mean() < 3
    domain = Domain(manifest, None, load_label_space("camvid11"), SIZE, ("val",))
    names = load_label_space("camvid11").classes
    row = domain.label(str(second.frames[5].label))[0, ::12]
    expected = ["road", "pavement", "building", "pedestrian", "car", "bicyclist", "sky", None]
    assert [None if k == 255 else names[k] for k in row] == expected
    again = prepare(footage(tmp_path), tmp_path / "again" / "footage")
    assert again.files == manifest.files


def test_json_table_of_class_names_and_shrunk_labels(tmp_path):
    path = tmp_path / "mine.json"
    path.write_text(json.dumps({"0": "tree", "1": "pavement", "9": None, "200": "car"}))
    config = footage(tmp_path, (30,), str(path), [0, 1, 9, 200], height=36)
    manifest = prepare(config, tmp_path / "footage")
    ((place, ref),) = labeled(manifest).items()
    assert place[0] == "val"
    space = load_label_space("camvid11")
    shown = space.map(manifest.label(str(ref)), manifest.labels, "")
    assert shown.shape == (36, 48)
    assert [None if k == 255 else space.classes[k] for k in shown[0, 6::12]] == ["tree", "pavement", None, "car"]


def test_labels_whose_palettes_differ_are_refused(tmp_path):
    config = footage(tmp_path, (10, 40), "cityscapes19")
    for k, palette in ((10, [128, 64, 128, 70, 70, 70]), (40, [70, 70, 70, 128, 64, 128])):
        image = Image.fromarray(label([0, 1]))
        image.putpalette(palette)
        image.save(tmp_path / f"labels/drive_a_{k:06d}.png")
    with pytest.raises(UserError, match=r"index 0 is \(128, 64, 128\) in .*a_000010\.png and \(70, 70, 70\) in"):
        prepare(config, tmp_path / "footage")


def test_names_fit_in_either_form_of_unicode(tmp_path):
    """A file from macOS has é as two characters."""
    composed, decomposed = "caf\u00e9", "cafe\u0301"
    video = drive(tmp_path / f"{decomposed}.mp4", [(4, 2)])
    (tmp_path / "labels").mkdir()
    file = tmp_path / f"labels/{composed}_2.png"
    file.touch()
    labels = FootageLabels(folder=tmp_path / "labels", table="cityscapes_ids")
    assert find_labels(labels, [video], [open_frames(video)]) == [{2: file}]


@pytest.mark.parametrize("name", ["000002", "frame_000002", "2", "IMG-2", "a/000002", "a/frame_2", "a/a_2"])
def test_a_number_is_enough_where_the_video_is_known(tmp_path, name):
    """crossfade predict and CVAT name label images by their frame alone."""
    videos = [drive(tmp_path / f"{stem}.mp4", [(4, 2)]) for stem in "ab"]
    file = tmp_path / f"labels/{name}.png"
    file.parent.mkdir(parents=True)
    file.touch()
    labels = FootageLabels(folder=tmp_path / "labels", table="cityscapes_ids")
    sources = [open_frames(video) for video in videos]
    assert find_labels(labels, videos[:1], sources[:1]) == [{2: file}]
    if name.startswith("a/"):
        assert find_labels(labels, videos, sources) == [{2: file}, {}]
    else:
        with pytest.raises(UserError, match="fits frames of several videos: put it into a folder with the name of its"):
            find_labels(labels, videos, sources)


def test_labels_of_another_video_are_refused(tmp_path):
    video = drive(tmp_path / "a.mp4", [(4, 2)])
    (tmp_path / "b_2.png").touch()
    with pytest.raises(UserError, match=r"b_2\.png fits no frame"):
        find_labels(FootageLabels(folder=tmp_path, table="camvid11"), [video], [open_frames(video)])


def test_names_may_end_in_capitals(tmp_path):
    video = drive(tmp_path / "a.mp4", [(4, 2)])
    files = {k: tmp_path / f"labels/a_{k}.{suffix}" for k, suffix in ((1, "png"), (2, "PNG"))}
    (tmp_path / "labels").mkdir()
    for file in files.values():
        file.touch()
    labels = FootageLabels(folder=tmp_path / "labels", table="cityscapes_ids")
    assert find_labels(labels, [video], [open_frames(video)]) == [files]


@pytest.mark.parametrize(
    "space, table, expected",
    [
        ("cityscapes19", {"0": "Road", "10": " sky", "13": "CAR"}, ["road", "sky", "car"]),
        ("camvid32", {"0": "Road", "10": "Sky", "13": "Car"}, ["Road", "Sky", "Car"]),
        ("camvid11", {"0": "side-walk", "7": "TrafficLight", "9": "person"}, ["pavement", "sign", "pedestrian"]),
        ("viper15", {"0": "traffic_light", "1": "Person"}, ["traffic light", "person"]),
    ],
)
def test_each_pair_finds_its_classes_in_a_table_of_names(tmp_path, space, table, expected):
    (tmp_path / "mine.json").write_text(json.dumps(table))
    read = read_table(str(tmp_path / "mine.json"))
    found = load_label_space(space)
    ids = read.translate(np.array([[int(k) for k in table]], np.uint8), image(tmp_path / "0.png"))
    assert [found.classes[k] for k in found.map(ids, read.labels, "")[0]] == expected


@pytest.mark.parametrize(
    "name, text",
    [
        ("a.json", '["background", "road", "car"]'),
        ("a.json", '{"road": 1, "car": 2, "background": 0}'),
        ("_classes.csv", "Pixel Value, Class\n0, background\n1, road\n2, car\n"),
        ("a.csv", '"id";"name";"color"\r\n"1";"Road";"#804080"\r\n"2";"Car";"#00008e"\r\n'),
        ("labels.txt", "background\nRoad\nCar\n"),
        ("labels.txt", "0 background\n1 road\n2 car\n"),
        ("labelmap.txt", "# label:color_rgb:parts:actions\nbackground:0,0,0::\nroad:128,64,128::\ncar:0,0,142::\n"),
    ],
)
def test_tables_as_other_tools_write_them(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    table = read_table(str(tmp_path / name))
    space = load_label_space("cityscapes19")
    ids = table.translate(np.array([[1, 2]], np.uint8), image(tmp_path / "0.png"))
    assert [space.classes[k] for k in space.map(ids, table.labels, "")[0]] == ["road", "car"]


def image(path: Path) -> Path:
    cv2.imwrite(str(path), np.zeros((1, 1), np.uint8))
    return path


def test_a_class_that_the_pair_lacks_is_refused_at_once(tmp_path):
    path = tmp_path / "mine.json"
    path.write_text('{"0": "Road", "1": "pedestrian"}')
    raw = parse(experiment_text("footage"))
    raw["data_sets"]["footage"] |= {"labels": {"folder": str(tmp_path), "table": str(path)}}
    paths = {"footage": {"videos": "*.mp4"}}
    with pytest.raises(
        UserError, match=r"'pedestrian' in .*mine\.json is not a class of cityscapes19; did you mean 'person'\?"
    ):
        check_params(json.dumps(raw), paths)
    path.write_text('{"0": "Road", "1": "sidewlk"}')
    with pytest.raises(UserError, match="did you mean 'sidewalk'"):
        check_params(json.dumps(raw), paths)
    path.write_text('{"0": "Road", "1": "Person"}')
    check_params(json.dumps(raw))


def test_some_labeled_clips_are_reserved_for_the_oracle(tmp_path):
    config = footage(tmp_path, (10, 30, 50))
    config = config.model_copy(update={"labels": config.labels.model_copy(update={"for_oracle": 0.5})})
    found = labeled(prepare(config, tmp_path / "footage"))
    assert [split for split, _, _ in found] == ["train", "val", "val"]


def with_train_labels(root, numbers, scored=(30,)):
    """Footage with labels to score, and others to train on."""
    config = footage(root, scored)
    (root / "more").mkdir(exist_ok=True)
    for k in numbers:
        cv2.imwrite(str(root / f"more/drive_a_{k:06d}.png"), label(CITY))
    return config.model_copy(update={"train_labels": config.labels.model_copy(update={"folder": root / "more"})})


def test_labels_to_train_on_are_apart_from_those_that_score(tmp_path):
    manifest = prepare(with_train_labels(tmp_path, (5, 36)), tmp_path / "footage")
    assert {place[:2] for place in labeled(manifest)} == {
        ("val", "000-labeled-000025"),
        ("train", "000-labeled-000000"),
        ("train", "000-labeled-000031"),
    }
    every = [round(frame.time * 12) for video in manifest.videos for frame in video.frames]
    assert len(set(every)) == len(every)


def test_a_frame_is_trained_on_or_scored(tmp_path):
    with pytest.raises(UserError, match=r"more/drive_a_000030\.png would be .* shows the same frame: remove"):
        prepare(with_train_labels(tmp_path, (5, 30)), tmp_path / "footage")


@pytest.mark.parametrize("k", [25, 35])
def test_a_frame_on_either_side_of_a_scored_one_is_refused(tmp_path, k):
    with pytest.raises(UserError, match=r"less than 0\.5 s from it"):
        prepare(with_train_labels(tmp_path, (k,)), tmp_path / "footage")


def test_labels_to_train_on_alone(tmp_path):
    config = with_train_labels(tmp_path, (5,)).model_copy(update={"labels": None})
    manifest = prepare(config, tmp_path / "footage")
    assert [place[0] for place in labeled(manifest)] == ["train"]
    assert manifest.split("val")


def test_a_folder_of_frames_is_labeled_by_their_names(tmp_path):
    (tmp_path / "frames").mkdir()
    for k, frame in enumerate(open_frames(drive(tmp_path / "a.mp4", [(24, 2)]))):
        cv2.imwrite(str(tmp_path / f"frames/shot{k}.png"), frame)
    (tmp_path / "labels").mkdir()
    cv2.imwrite(str(tmp_path / "labels/shot10.png"), label(CITY))
    labels = {"folder": tmp_path / "labels", "table": "cityscapes_ids"}
    given = FootageConfig(videos=str(tmp_path / "frames"), clip_frames=6, labels=labels)
    manifest = prepare(given, tmp_path / "footage")
    assert list(labeled(manifest)) == [("val", "000-labeled-000005", 5)]


def test_clips_around_labels():
    def plans(numbers, step=2, length=4, cuts=()):
        return [
            (plan.indices, tuple(plan.labels))
            for plan in plan_clips(0, {k: Path(f"{k}.png") for k in numbers}, step, length, cuts)
        ]

    assert plans([20]) == [((14, 16, 18, 20), (20,))]
    assert plans([20, 24]) == [((14, 16, 18, 20, 22, 24), (20, 24))]  # near enough to share a clip
    assert plans([20, 23]) == [((14, 16, 18, 20), (20,)), ((17, 19, 21, 23), (23,))]  # not on one grid
    assert plans([20, 30]) == [((14, 16, 18, 20), (20,)), ((24, 26, 28, 30), (30,))]
    assert plans([0]) == [((0, 2, 4), (0,))]  # nothing before: later frames, so that there are neighbors
    assert plans([20], cuts=[(16, 18)]) == [((18, 20, 22), (20,))]
    assert plans([20], cuts=[(15, 17)]) == [((18, 20, 22), (20,))]  # 16 may be of either shot
    assert plans([20, 22], cuts=[(20, 22)]) == [((14, 16, 18, 20), (20,)), ((22, 24, 26), (22,))]
    assert plans([20, 23], step=3, cuts=[(20, 23)]) == [((11, 14, 17, 20), (20,)), ((23, 26, 29), (23,))]
    assert plans([20, 22, 24], cuts=[(21, 23)]) == [((14, 16, 18, 20), (20,)), ((24, 26, 28), (24,))]
    assert plans([20], cuts=[(16, 18), (22, 24)]) == [((18, 20, 22), (20,))]
    assert plans([20, 26], cuts=[(16, 18), (21, 23)]) == [((24, 26, 28), (26,))]  # 18 and 20 are too few
    assert plans([0], cuts=[(-1, 0)]) == [((0, 2, 4), (0,))]
    dense = plans(range(0, 200, 2))
    assert max(len(indices) for indices, _ in dense) <= 20
    assert [k for _, labels in dense for k in labels] == list(range(0, 200, 2))


def test_no_clip_contains_a_cut_between_two_sampled_frames(tmp_path, capsys):
    """At half the rate every other frame is sampled; the cut at frame 29 is found at frame 30."""
    video = drive(tmp_path / "drive_a.mp4", [(29, 2), (31, 2)])
    (tmp_path / "labels").mkdir()
    for k in (29, 31, 50):
        cv2.imwrite(str(tmp_path / f"labels/drive_a_{k:06d}.png"), label(CITY))
    labels = {"folder": tmp_path / "labels", "table": "cityscapes_ids"}
    given = FootageConfig(videos=str(video), clip_frames=6, rate=6, labels=labels)
    manifest = prepare(given, tmp_path / "footage")
    indices = {v.name: [round(f.time * 12) for f in v.frames] for v in manifest.videos if "labeled" in v.name}
    assert indices == {"000-labeled-000031": [31, 33, 35], "000-labeled-000040": [40, 42, 44, 46, 48, 50]}
    assert "left out 1 labeled frame, first" in capsys.readouterr().out


def slow_down(path: Path, first: int, factor: int) -> Path:
    """Show the frames of an mp4 from `first` on `factor` times as long, by another entry in its table of durations."""
    content = path.read_bytes()
    start = content.rindex(b"moov") - 4
    index = bytearray(content[start:])
    table = index.index(b"stts")
    entries, count, duration = struct.unpack_from(">III", index, table + 8)
    assert entries == 1
    segment = index.index(b"elst") + 12
    total = struct.unpack_from(">I", index, segment)[0]
    struct.pack_into(">I", index, segment, total * factor)
    index[table + 8 : table + 20] = struct.pack(">5I", 2, first, duration, count - first, duration * factor)
    for box in (b"stts", b"stbl", b"minf", b"mdia", b"trak", b"moov"):
        size = index.index(box) - 4
        struct.pack_into(">I", index, size, struct.unpack_from(">I", index, size)[0] + 8)
    path.write_bytes(content[:start] + index)
    return path


def test_cuts_are_counted_in_frames_at_a_variable_rate(tmp_path):
    """A phone that records 12 frames per second and then 4, with a cut at frame 48, of which frame 50 is labeled."""
    video = slow_down(drive(tmp_path / "drive_a.mp4", [(48, 2), (36, 2)]), 36, 3)
    times = [seconds for _, seconds, _ in open_frames(video).picked(range(84))]
    assert times[36:39] == pytest.approx([3.0, 3.25, 3.5], abs=1e-3)
    (tmp_path / "labels").mkdir()
    cv2.imwrite(str(tmp_path / "labels/drive_a_000050.png"), label(CITY))
    labels = {"folder": tmp_path / "labels", "table": "cityscapes_ids"}
    manifest = prepare(FootageConfig(videos=str(video), clip_frames=6, labels=labels), tmp_path / "footage")
    (clip,) = [video for video in manifest.videos if "labeled" in video.name]
    assert [frame.time for frame in clip.frames] == pytest.approx(times[48:51], abs=1e-3)
    assert [frame.label is not None for frame in clip.frames] == [False, False, True]


def test_user_errors(tmp_path):
    def message(config) -> str:
        with pytest.raises(UserError) as caught:
            prepare(config, tmp_path / "footage")
        assert "\n" not in str(caught.value)
        return str(caught.value)

    def table(path, content):
        path.write_text(content)
        return message(footage(tmp_path, table=str(path)))

    assert "did you mean 'cityscapes_ids'" in message(footage(tmp_path, table="cityscapes_id"))
    assert "there is no file" in message(footage(tmp_path, table="nowhere.json"))
    assert "not valid JSON" in table(tmp_path / "t.json", "{")
    assert "should look like" in table(tmp_path / "t.json", '{"car": "3"}')
    assert "drive_a_000005.png has id 77" in message(footage(tmp_path, (5,), values=[77] * 8))
    assert "labels frame 99, which its video does not have" in message(footage(tmp_path, (5, 99)))
    (tmp_path / "labels/drive_a_000099.png").unlink()
    cv2.imwrite(str(tmp_path / "labels/drive_a_000005.png"), label(CITY)[:, :90])
    assert "is 90x72, its frame 96x72" in message(footage(tmp_path, (30,)))
    cv2.imwrite(str(tmp_path / "labels/drive_a_000005.png"), label(CITY).T)
    assert "is 72x96, its frame 96x72: rotate it" in message(footage(tmp_path, (30,)))
    (tmp_path / "labels/drive_a_000005.png").rename(tmp_path / "labels/drive_b_000005.png")
    assert "fits no frame" in message(footage(tmp_path, (30,)))
    (tmp_path / "labels/drive_b_000005.png").rename(tmp_path / "labels/drive_a_30.png")
    assert "label the same frame" in message(footage(tmp_path, (30,)))
    gone = footage(tmp_path).model_copy(update={"labels": None})
    assert prepare(gone, tmp_path / "footage").labels == "none"


@pytest.mark.parametrize("rate", [6, 4])
@pytest.mark.parametrize(("numbers", "share"), [(range(20, 40), 0.0), (range(20), 0.0), (range(20, 40), 0.5)])
def test_a_label_on_every_frame_of_a_faster_video_stores_each_frame_once_in_its_split(tmp_path, rate, numbers, share):
    config = footage(tmp_path, numbers, rate=rate, clip_frames=4)
    config = config.model_copy(update={"labels": config.labels.model_copy(update={"for_oracle": share})})
    manifest, first_scored = prepare(config, tmp_path / "footage"), numbers[0] + round(share * 19)
    for split, expected in (("train", range(numbers[0], first_scored)), ("val", range(first_scored, numbers.stop))):
        frames = [frame for video in manifest.split(split) if "labeled" in video.name for frame in video.frames]
        assert sorted(round(frame.time * 12) for frame in frames if frame.label) == [*expected]
        assert len({frame.time for frame in frames}) == len({frame.image for frame in frames}) == len(frames)
        assert all(manifest.label(frame.label).shape == SIZE for frame in frames if frame.label)


def test_the_labeled_frames_of_interleaved_clips_are_in_the_order_of_time(tmp_path):
    """The oracle learns the first of them and is scored on the others, which must not lie between those."""
    manifest = prepare(footage(tmp_path, range(20, 40), rate=6, clip_frames=4), tmp_path / "footage")
    domain = Domain(manifest, None, load_label_space("camvid11"), SIZE, ("val",))
    assert sum("-labeled-" in video.name for video in domain.videos) == 2
    assert [round(frame.time * 12) for frame in domain.labeled_frames] == [*range(20, 40)]
