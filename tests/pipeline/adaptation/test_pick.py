"""`crossfade pick`, and the way of its frames through a labeling tool back into `crossfade adapt --labels`."""

import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
from helpers.small_adaptation import part

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.data.dataset import Domain
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Manifest
from crossfade.labels.exports import read_annotations
from crossfade.media.images import read_image
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.pipeline.adaptation.pick import pick_frames, write_picked
from tests.helpers.exports import cvat_export, label_studio_export
from tests.helpers.small_adaptation import make_small

pytestmark = pytest.mark.slow

VIDEOS = {"front/my drive.mp4": 30.0, "rear/my drive.mp4": 12.0}
"""Two videos of one name, and their frame rates. The adaptation reads only some frames of the first."""
SPACE = load_label_space("cityscapes19")
BUS = ("bus", [(10, 10), (40, 10), (40, 30), (10, 30)])


class StoppedError(Exception):
    """Ends an adaptation before the student is trained, which no test here needs."""


def run_adapt(videos, *words):
    def stop(*_, **__):
        raise StoppedError

    with pytest.MonkeyPatch.context() as patch:
        make_small(patch)
        patch.setattr("crossfade.pipeline.train.adapt", stop)
        with pytest.raises(StoppedError):
            main(["adapt", *map(str, videos), "--out", "adapted", "--steps", "1", "--workers", "0", *words])


def pan(seed, count):
    wide = cv2.resize(np.random.default_rng(seed).integers(0, 255, (5, 24, 3), np.uint8), (96 * 6, 72))
    return [np.ascontiguousarray(wide[:, 3 * t : 3 * t + 96]) for t in range(count)]


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """A folder with the videos, an adaptation to them, and four picked frames."""
    folder = tmp_path_factory.mktemp("place")
    for seed, (name, rate) in enumerate(VIDEOS.items()):
        (folder / name).parent.mkdir()
        with VideoWriter(folder / name, rate) as writer:
            for frame in pan(seed, int(3 * rate)):
                writer.add(frame)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        run_adapt(VIDEOS, "--source", "rendered-streets")
        assert main(["pick", "adapted", "--frames", "4", "--out", "picked"]) == 0
    return folder


@pytest.fixture
def videos(place, tmp_path, monkeypatch):
    """The videos. The current folder gets a copy of the adaptation."""
    monkeypatch.chdir(tmp_path)
    shutil.copytree(place / "adapted", "adapted")
    return [place / name for name in VIDEOS]


def frame_of(video, index):
    ((_, _, frame),) = open_frames(video).picked([index])
    return frame


def alike(first, second):
    """Whether two images are the same frame. Neighboring frames differ by about eight gray levels."""
    return np.abs(first.astype(int) - second).mean() < 3


def kept(split):
    """Yield (image, label or None) of the frames that the adaptation in the current folder has kept."""
    domain = Domain(Manifest.load(part("adapted", "footage")), None, SPACE, (72, 96), (split,))
    for clip in domain.videos:
        for k, frame in enumerate(clip.frames):
            yield domain.image(clip, k), None if frame.label is None else domain.label_of(clip, k)


def test_the_pictures_are_the_chosen_frames_of_both_videos(place, videos):
    chosen = pick_frames(Path("adapted"), 4)
    assert {video for video, _ in chosen} == set(videos)
    names = [f"{video.parent.name}_my drive_{index:06d}.jpg" for video, index in chosen]
    assert sorted(names) == sorted(path.name for path in (place / "picked/images").iterdir())
    for name, (video, index) in zip(names, chosen, strict=True):
        assert alike(read_image(place / "picked/images", name), frame_of(video, index))


def test_held_out_frames_are_never_picked(videos):
    count, held_out = len(list(kept("train"))), [image for image, _ in kept("val")]
    chosen = pick_frames(Path("adapted"), count)
    assert len(set(chosen)) == count
    assert held_out
    assert not any(alike(frame, image) for frame in (frame_of(*each) for each in chosen) for image in held_out)
    with pytest.raises(UserError, match=f"trained on {count} unlabeled"):
        pick_frames(Path("adapted"), count + 1)


def test_the_masks_are_the_pseudo_labels_and_need_no_pass_through_the_encoder(videos, monkeypatch):
    monkeypatch.setattr(FrozenViT, "encode", lambda *_: pytest.fail("features were computed again"))
    (frame,) = write_picked(Path("adapted"), 1, Path("one"))
    export = read_annotations(cvat_export(Path("one"), Path("job.zip")))
    number = [alike(image, frame_of(frame.video, frame.index)) for image, _ in kept("train")].index(True)
    pseudo_labels = cv2.imread(str(part("adapted", "labels") / f"{number:06d}.png"), cv2.IMREAD_UNCHANGED)
    mask = cv2.resize(export.draw(export.images[0]), pseudo_labels.shape[::-1], interpolation=cv2.INTER_NEAREST_EXACT)
    assert export.classes == SPACE.classes
    assert (mask == pseudo_labels).mean() > 0.9


def check_round_trip(picked, chosen, videos, file):
    """Check that every picked frame gets the teacher's mask with the correction, and that no other frame gets one."""
    uncorrected = read_annotations(cvat_export(picked, Path("uncorrected.zip")))
    run_adapt(videos, "--labels", str(file))
    labeled = [(image, label) for image, label in kept("train") if label is not None]
    assert len(labeled) == len(chosen)
    for entry in uncorrected.images:
        expected = uncorrected.draw(entry)
        expected[10:30, 10:40] = SPACE.classes.index("bus")
        (label,) = [label for image, label in labeled if alike(image, read_image(picked / "images", entry.name))]
        assert (label == expected).all()


@pytest.mark.parametrize("tool, file", [(cvat_export, "job.zip"), (label_studio_export, "project.json")])
def test_corrected_masks_come_back_to_their_frames(tool, file, place, videos):
    chosen = pick_frames(Path("adapted"), 4)
    check_round_trip(place / "picked", chosen, videos, tool(place / "picked", Path(file), BUS))
    assert not set(pick_frames(Path("adapted"), 4)) & set(chosen)


def test_folders_of_frames_with_a_model_as_the_teacher(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for seed, folder in enumerate(map(Path, ("day", "night"))):
        folder.mkdir()
        for k, frame in enumerate(pan(seed, 24)):
            cv2.imwrite(f"{folder}/{k + 100}.png", frame)
    run_adapt(["day", "night"], "--teacher", "street-lite0", "--source", "none")
    chosen = write_picked(Path("adapted"), 2, Path("picked"))
    assert [frame.name for frame in chosen] == [f"{frame.video.name}_{frame.index + 100}" for frame in chosen]
    check_round_trip(Path("picked"), chosen, ["day", "night"], cvat_export(Path("picked"), Path("job.zip"), BUS))

    for file in Path().glob("[dn]*/*.png"):
        cv2.imwrite(str(file), 255 - cv2.imread(str(file)))
    with pytest.raises(UserError, match="have changed since the adaptation"):
        write_picked(Path("adapted"), 2, Path("again"))
    assert not Path("again").exists()


@pytest.mark.parametrize(
    "words, message",
    [
        ("adapted --out picked", "picked exists and is not empty"),
        ("front --out new", "front is not a result of `crossfade adapt`"),
        ("adapted --out new --frames 0", "--frames"),
    ],
)
def test_mistakes_are_named(words, message, place, monkeypatch, capsys):
    monkeypatch.chdir(place)
    assert main(["pick", *words.split()]) == 2
    assert message in capsys.readouterr().err
    assert not Path("new").exists()
