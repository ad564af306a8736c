"""Photos are told from label images by their pixels, and labels from other files by their endings."""

import cv2
import numpy as np
import pytest

from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import find_files
from crossfade.datasets.footage.files import open_videos
from crossfade.media.folders import labels_of, match_labels
from crossfade.media.pictures.content import content_of, masks_among

PHOTO = np.random.default_rng(0).integers(0, 255, (24, 32, 3), np.uint8)
MASK = np.repeat(np.array([[0, 1, 7, 1]], np.uint8), 24, 0).repeat(8, 1)


@pytest.mark.parametrize(
    "pixels, content",
    [
        (PHOTO, "photo"),
        (PHOTO[..., 0], "photo"),
        (np.pad(PHOTO[:10, :10, 0], 90), "photo"),
        (cv2.circle(np.zeros((200, 200), np.uint8), (90, 90), 40, 255, 1, cv2.LINE_AA), "mask"),
        (MASK, "mask"),
        (np.dstack([MASK, 0 * MASK, 0 * MASK]), "mask"),
        (np.tile(np.abs(np.arange(512) // 8 % 12 - 6), (24, 1)).astype(np.uint8), "unclear"),  # a night
        (0 * PHOTO, "unclear"),
        (PHOTO[..., 0] // 32, "unclear"),
    ],
)
def test_what_a_picture_shows(tmp_path, pixels, content):
    write_png(tmp_path / "a.png", pixels)
    assert content_of(tmp_path / "a.png") == content


@pytest.mark.parametrize(
    "photo, mask",
    [("img_0_0_17000{:02d}", "img_0_5_17000{:02d}9"), ("a{}", "b{}"), ("{}0", "{}5")],
)
def test_masks_between_photos_are_found(tmp_path, photo, mask):
    files = {tmp_path / f"{name.format(k)}.png": name == mask for name in (photo, mask) for k in range(20)}
    for file, is_mask in files.items():
        write_png(file, MASK if is_mask else PHOTO)
    masks = {file for file, is_mask in files.items() if is_mask}
    assert masks_among(sorted(files)) == masks
    assert not masks_among(sorted(masks))


def test_a_flat_frame_of_a_video_stays(tmp_path):
    for k in range(9):
        write_png(tmp_path / f"{k}.png", PHOTO if k else MASK)
    assert not masks_among(sorted(tmp_path.iterdir()))


@pytest.mark.parametrize("ending", ["", "_L", "_train_id", "_gtFine_labelTrainIds", "-mask", ".jpg"])
def test_a_foreign_ending_is_no_label(tmp_path, ending):
    others = ["a_drivable_id.png", "a_instanceIds.png", "a_lane.png", "a_1.png"]
    assert match_labels(["a.jpg"], [*others, f"a{ending}.png"]) == {"a.jpg": f"a{ending}.png"}
    with pytest.raises(UserError, match="the only image has no label of its name"):
        labels_of(["a.jpg"], tmp_path, others, None)


@pytest.mark.parametrize(
    "near, far, pixels",
    [
        ("1{}", "2{}", MASK),
        ("near/1{}", "far/2{}", MASK),
        ("images/near/{}", "images/far/{}", MASK),
        ("near/{}", "far/{}", np.pad(PHOTO[:10, :10, 0], 90)),
        ("day/{}", "night/{}", PHOTO[..., 0] // 32),
    ],
)
def test_plain_frames_beside_others_stay_frames(tmp_path, near, far, pixels):
    for k in range(6):
        write_png(tmp_path / f"{near.format(k)}.png", PHOTO)
        write_png(tmp_path / f"{far.format(k)}.png", pixels)
    assert len(find_files(OwnFolderConfig(root=tmp_path)).images) == 12
    for given in ([tmp_path], tmp_path.rglob("*.png")):
        assert sum(each.count for each in open_videos([*map(str, given)])[0].values()) == 12


def test_a_picture_with_a_label_is_a_frame_and_a_legend_is_none(tmp_path):
    write_png(tmp_path / "legend.png", MASK)
    for k in range(3):
        for name, pixels in {"near": PHOTO, "far": MASK, "labels/near": MASK, "labels/far": MASK}.items():
            write_png(tmp_path / name / f"{k}.png", pixels)
    files = find_files(OwnFolderConfig(root=tmp_path))
    assert len(files.images) == len(files.labels) == 6
