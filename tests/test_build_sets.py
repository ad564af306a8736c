"""Building the benchmark's sets from made-up clones."""

import numpy as np
import pytest
from PIL import Image
from scipy.io import savemat

from benchmarks.build_sets import desk, rooms, video_pairs
from benchmarks.build_sets.__main__ import main
from benchmarks.build_sets.frames import LabeledFrame
from crossfade.core.errors import UserError
from crossfade.core.files import write_json


def save(path, pixels):
    path.parent.mkdir(parents=True, exist_ok=True)
    Image.fromarray(np.array(pixels, np.uint8)).save(path)


def build(folder, *names):
    main([str(folder), str(folder / "out"), "--sets", *names])
    return folder / "out" / names[0]


@pytest.fixture
def crops(tmp_path):
    clone = tmp_path / "cwfid/dataset"
    for k in range(1, 61):
        save(clone / f"images/{k:03d}_image.png", [[(200, 100, 0)] * 4])
        save(clone / f"annotations/{k:03d}_annotation.png", [[(0, 0, 0), (0, 255, 0), (255, 0, 0), (0, 0, 255)]])
    return clone


def test_colors_become_ids_and_unknown_ones_are_ignored(tmp_path, crops):
    out = build(tmp_path, "crops")
    assert (out / "classes.txt").read_text() == "soil\ncrop\nweed\n"
    assert len(list(out.glob("*/*"))) == 120
    assert np.array(Image.open(out / "labels/060.png")).tolist() == [[0, 1, 2, 255]]
    assert np.allclose(Image.open(out / "images/060.jpg"), (200, 100, 0), atol=3)


def test_an_incomplete_clone_leaves_nothing(tmp_path, crops):
    (crops / "images/002_image.png").unlink()
    with pytest.raises(UserError, match=r"002_image\.png is missing"):
        build(tmp_path, "crops")
    assert not any((tmp_path / "out").iterdir())


def test_a_missing_clone_is_named_before_anything_is_built(tmp_path, crops):
    with pytest.raises(UserError, match=r"git clone --depth 1 https://github\.com/MathLee/EOR-VOS "):
        build(tmp_path, "crops", "davis")
    assert not (tmp_path / "out").exists()


def test_an_existing_set_is_kept_and_needs_no_clone(tmp_path):
    save(tmp_path / "out/crops/mine.png", [[0]])
    assert [file.name for file in build(tmp_path, "crops").iterdir()] == ["mine.png"]


def test_shrinking_invents_no_ids():
    ids = np.tile(np.array([0, 7], np.uint8), (6, 480))
    frame = LabeledFrame("wide", np.zeros((6, 960, 3), np.uint8), ids).shrunk()
    assert frame.image.shape[:2] == frame.ids.shape == (4, 640)
    assert set(frame.ids.flat) == {0, 7}


def test_a_render_without_a_mask_is_left_out_and_a_mask_is_thresholded(tmp_path):
    folder = tmp_path / "pablomalvido/cables_segmentation/synthetic_images/far"
    for name in ("1", "2"):
        save(folder / f"images/{name}.png", [[(9, 9, 9)] * 3])
    save(folder / "masks/1.png", [[0, 127, 128]])
    (label,) = (build(tmp_path, "cables_sim") / "labels").iterdir()
    assert (label.name, np.array(Image.open(label)).tolist()) == ("far_1.png", [[0, 0, 1]])


def test_segments_of_a_crack_photo_without_a_stated_class_are_ignored(tmp_path):
    clone = tmp_path / "cuilimeng/CrackForest-dataset"
    save(clone / "image/001.jpg", [[(9, 9, 9)] * 3] * 2)
    (clone / "groundTruth").mkdir()
    savemat(clone / "groundTruth/001.mat", {"groundTruth": {"Segmentation": np.array([[1, 2, 3]] * 2, np.uint16)}})
    assert np.array(Image.open(build(tmp_path, "cracks") / "labels/001.png"))[0].tolist() == [0, 1, 255]


def test_nuclei_keep_their_brightness_and_lose_their_numbers(tmp_path):
    root = tmp_path / "DeepTrackAI/cell_counting_dataset/cell nuclei"
    save(root / "masks/a.png", [[(0, 0, 0), (1, 0, 0), (3, 0, 0)]])
    (root / "images").mkdir()
    Image.fromarray(np.array([[120, 800, 4095]], np.uint16)).save(root / "images/a.tif")
    out = build(tmp_path, "nuclei_real")
    assert np.array(Image.open(out / "labels/a.png")).tolist() == [[0, 1, 1]]
    assert np.allclose(np.array(Image.open(out / "images/a.jpg"))[0, :, 0], (15, 100, 255), atol=3)


def test_a_set_that_is_in_no_repository_names_its_download(tmp_path):
    with pytest.raises(UserError, match=r"unpack leftImg8bit/ and gtFine/ from cityscapes-dataset\.com"):
        build(tmp_path, "cityscapes")


def test_photos_of_eyes_are_kept_exactly_once_and_only_with_a_pupil(tmp_path):
    clone = tmp_path / "melihoz/EYEDATASET"
    for name, gray, ids in (("r9", 50, [3, 4]), ("r10", 50, [3, 0]), ("r11", 90, [2, 0])):
        save(clone / f"images/{name}.jpg", [[(gray,) * 3] * 2])
        save(clone / f"masks/{name}.png", [ids])
    out = build(tmp_path, "eyes_real")
    assert [file.name for file in out.glob("*/*")] == ["0009.png"] * 2
    assert np.array(Image.open(out / "labels/0009.png")).tolist() == [[3, 255]]


def test_a_second_repository_and_a_needed_history_are_asked_for(tmp_path):
    with pytest.raises(UserError, match=r"(?s)ColinBalfour.*git clone https://github\.com/Sunyouh"):
        build(tmp_path, "gates_sim", "gates_real")
    (tmp_path / "Sunyouh/ae4317_individual_assignment").mkdir(parents=True)
    with pytest.raises(UserError, match="clone it again, without --depth"):
        build(tmp_path, "gates_real")


def test_sections_at_half_size_keep_the_area_of_their_lines(tmp_path):
    clone = tmp_path / "unidesigner/groundtruth-drosophila-vnc/stack1"
    save(clone / "raw/00.tif", [[10, 30] * 4] * 2)
    save(clone / "mitochondria/00.png", [[255, 0, 0, 255, 255, 255, 0, 0]] * 2)
    assert np.array(Image.open(build(tmp_path, "mito_sim") / "labels/00.png")).tolist() == [[1, 0, 1, 0]]


@pytest.fixture
def desk_clone(tmp_path):
    """Each object is a square of 100 mm. The photo shows the first before the second, and clutter hides the third."""
    root = tmp_path / "yufu-wang/6D_Pose/data/bop/lmo"
    save(root / "test/000002/rgb/000003.png", np.zeros((40, 60, 3)))
    write_json(root / "camera.json", {"cx": 30, "cy": 20, "fx": 100, "fy": 100, "height": 40, "width": 60})
    (root / "models").mkdir()
    corners = "".join(f"{x} {y} 0 0 0 1 200 0 0 255\n" for x, y in ((-50, -50), (50, -50), (50, 50), (-50, 50)))
    for number in desk.OBJECTS:
        (root / f"models/obj_{number:06d}.ply").write_text(f"element vertex 4\nend_header\n{corners}3 0 1 2\n3 0 2 3\n")
    places, facing = {1: (0, 0, 900), 5: (50, 0, 1000), 6: (-200, 0, 1000)}, (1, 0, 0, 0, -1, 0, 0, 0, -1)
    poses = [{"obj_id": number, "cam_R_m2c": facing, "cam_t_m2c": place} for number, place in places.items()]
    write_json(root / "test/000002/scene_gt.json", {"3": poses})
    write_json(root / "test/000002/scene_gt_info.json", {"3": [{"px_count_visib": n} for n in (170, 60, 30)]})


def test_poses_become_labels_and_objects_behind_clutter_are_ignored(tmp_path, desk_clone):
    ids = np.array(Image.open(build(tmp_path, "desk_real") / "labels/0003.png"))
    assert ids[20, [10, 20, 33, 38]].tolist() == [255, 0, 1, 2]


def test_rendered_objects_lie_under_their_labels(tmp_path, desk_clone):
    frame = next(desk.desk_sim(tmp_path / "yufu-wang/6D_Pose"))
    red, green, _ = np.median(frame.image[frame.ids > 0], axis=0)
    assert red > 100 > 30 > green


def test_objects_of_one_color_are_told_apart_by_their_places(tmp_path, monkeypatch):
    root = tmp_path / "timmy168/View-Projection-and-3D-Reconstruction/data_collection/first_floor"
    for kind in ("rgb", "semantic"):
        save(root / kind / "1.png", [[(0, 0, 255)] * 2, [(9, 9, 9)] * 2])
    save(root / "depth/1.png", [[51] * 2] * 2)
    np.save(root / "GT_pose.npy", [[5, 0, 0, 0, 0, 1, 0]])  # turned around
    monkeypatch.setattr(rooms, "POINTS", tmp_path / "points.csv")
    rooms.POINTS.write_text("color,class,x,y,z\n0000ff,3,6,1,2\n0000ff,7,4,1,2\n")
    assert np.array(Image.open(build(tmp_path, "indoor_sim") / "labels/apartment/001.png")).tolist() == [
        [3, 7],
        [255] * 2,
    ]


def test_on_a_dirt_road_people_are_drawn_over_cars_and_these_over_the_road(tmp_path, monkeypatch):
    monkeypatch.setattr(video_pairs, "DIRT_CLIPS", {"day": ("drive", 7)})
    monkeypatch.setattr(video_pairs, "CLIP_FRAMES", 1)
    clone = tmp_path / "Brazilian-Institute-of-Robotics/offroad-dataset"
    save(clone / "drive_000007.jpg", [[(9, 9, 9)] * 5] * 2)
    lasts = {"moto-1": 0, "person-0": 1, "truck-3": 2, "road": 3}
    shapes = [{"label": name, "points": [[0, 0], [x, 0], [x, 1], [0, 1]]} for name, x in lasts.items()]
    write_json(clone / "drive_000007.json", {"shapes": shapes})
    assert np.array(Image.open(build(tmp_path, "dirt_real") / "labels/day/0007.png"))[0].tolist() == [255, 3, 2, 1, 0]


def test_the_noise_in_the_copies_of_a_corridor_frame_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr(video_pairs, "CORRIDOR_FRAMES", 1)
    folder = tmp_path / "buinghia3101/DHCN_dataset.v1i.png-mask-semantic/train"
    for name, gray in (("a", 255), ("b", 100), ("c", 0)):
        save(folder / f"frame_0000_{name}.jpg", [[(gray,) * 3] * 2])
        save(folder / f"frame_0000_{name}_mask.png", [[7, 9]])
    out = build(tmp_path, "corridor_real")
    assert np.allclose(Image.open(out / "images/000/000.png"), 100, atol=2)
    assert np.array(Image.open(out / "labels/000/000.png"))[0, [0, -1]].tolist() == [1, 255]


def test_the_validation_towns_are_the_second_half_of_city(tmp_path):
    root = tmp_path / "cs415-final-project/image_segmentation/data/Cityscapes"
    for name in ("frankfurt_0", "zurich_0"):
        save(root / f"images/{name}_leftImg8bit.png", [[(9, 9, 9)] * 2048] * 2)
        save(root / f"labels/{name}_gtFine_labelIds.png", [[17, 17, 1, 1]])
    files = sorted((build(tmp_path, "city") / "labels").iterdir())
    assert [file.stem for file in files] == ["train_zurich_0", "val_frankfurt_0"]
    assert np.array(Image.open(files[0]))[0, [0, -1]].tolist() == [2, 255]
