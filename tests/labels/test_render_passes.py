"""A renderer's passes are told from its frames and labels, and scenes with the same numbers are not."""

from pathlib import Path

import numpy as np
import pytest
from labels.test_reader import COLORS, LABEL, PHOTO, save

from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import find_files
from crossfade.datasets.footage.files import open_videos

SMOOTH = np.dstack([*np.indices(LABEL.shape) * 2, LABEL]).astype(np.uint8)


def found(root, files):
    for k in range(3):
        for name, pixels in files.items():
            save(str(root / name.replace("#", f"{k:04d}")), pixels)
    return find_files(OwnFolderConfig(root=root))


@pytest.mark.parametrize(
    "photo, label, others",
    [
        ("Image#.png", "Mask#.png", "Normal#.png Depth#.png DiffCol#.png"),
        ("images/Image#.png", "labels/IndexOB#.png", ""),
        ("Image/#.png", "Object Index/#.png", ""),
        ("rgb/Image#.png", "mask/Image#.png", "normal/Image#.png"),
        ("rgba_#.png", "segmentation_#.png", "normal_#.png backward_flow_#.png object_coordinates_#.png"),
        (
            "s/rgb/Camera_1/rgb_#.jpg",
            "s/classSegmentation/Camera_1/classgt_#.png",
            "s/forwardSceneFlow/Camera_1/sceneFlow_#.png s/instanceSegmentation/Camera_1/instancegt_#.png",
        ),
        ("rgb/#.png", "semantic/#.png", "normal/#.png albedo/#.jpg unheard_of/#.png"),
        ("rgb_#.png", "semantic_segmentation_#.png", "distance_to_camera_#.png diffuse_color_#.png"),
        ("#.png", "#_mask.png", "#_normal.png"),
        ("left/#.png", "labels/#.png", "albedo/#.png"),
        ("lit_#.png", "object_mask_#.png", "world_normal_#.png"),
        ("color_#.png", "stencil_#.png", "curvature_#.png"),
    ],
)
@pytest.mark.parametrize("labeled", [True, False])
def test_passes_are_left_out_and_counted(photo, label, others, labeled, tmp_path):
    files = found(
        tmp_path, {photo: PHOTO, **({label: LABEL} if labeled else {}), **dict.fromkeys(others.split(), SMOOTH)}
    )
    pairs = {photo.replace("#", f"{k:04d}"): tmp_path / label.replace("#", f"{k:04d}") for k in range(3)}
    assert [image.path for image in files.images] == [*pairs]
    assert files.labels == (pairs if labeled else {})
    assert sum(int(note.split()[2]) for note in files.notes if note.startswith("left out")) == 3 * len(others.split())


def test_flat_passes_are_neither_frames_nor_labels(tmp_path):
    flat = COLORS[LABEL % 3]
    files = found(tmp_path, {"rgb_#.png": PHOTO, "albedo_#.png": flat, "truth_#.png": LABEL})
    assert files.labels["rgb_0000.png"].name == "truth_0000.png"
    assert "assumed: truth_0000.png is the label of rgb_0000.png" in files.notes[1]


@pytest.mark.parametrize(
    "photos, labels",
    [
        ("day/#.png night/#.png", ""),
        ("normal/rgb/#.png fog/rgb/#.png", ""),
        ("images/normal/#.png images/fog/#.png", "labels/normal/#.png labels/fog/#.png"),
        ("rgb_left/#.png rgb_right/#.png", ""),
        ("IMG_#.jpg DSC_#.jpg", ""),
        ("images/img#.jpg images/photo#.jpg", "labels/img#.png labels/photo#.png"),
        ("images/#.png val/#.png", ""),
        ("normal/#.png", ""),
        ("mist/#.jpg clear/#.jpg", ""),
    ],
)
def test_scenes_and_cameras_with_the_same_numbers_are_frames(photos, labels, tmp_path):
    files = found(tmp_path, dict.fromkeys(photos.split(), PHOTO) | dict.fromkeys(labels.split(), LABEL))
    assert (len(files.images), len(files.labels)) == (3 * len(photos.split()), 3 * len(labels.split()))
    assert all(Path(image).stem == label.stem for image, label in files.labels.items())


@pytest.mark.parametrize("pattern", ["{}_#.png", "{}/#.png", "#_{}.png"])
def test_a_video_is_the_photos_among_the_passes(pattern, tmp_path):
    passes = {pattern.format(name): SMOOTH for name in ("albedo", "depth", "normal", "unheard_of")}
    found(tmp_path, {pattern.format("rgb"): PHOTO, **passes})
    videos, notes = open_videos([str(tmp_path)])
    (video,) = videos.values()
    assert np.array_equal([*video], [PHOTO] * 3)
    (note,) = (*notes, *video.notes)
    assert note.startswith("left out 4 folders with masks" if "/" in pattern else "left out 12 other pictures")
