"""No training sees a scored frame, a copy of one, or its near neighbors."""

import random
import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
from helpers.quick_adaptation import write_video
from PIL import Image

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.dataset import frames_in_order
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import Workspace

SIZE = (96, 128)
IDS = np.repeat(np.array([[0, 1]], np.uint8), SIZE[0], 0).repeat(SIZE[1] // 2, 1)


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def film(seed, count, is_fixed=False):
    """A pan over a random picture, or a small thing that moves before a fixed camera."""
    noise = np.random.default_rng(seed).integers(0, 255, (9, 48, 3), np.uint8)
    wide = cv2.resize(noise, (5 * SIZE[1], SIZE[0]), interpolation=cv2.INTER_CUBIC)
    frames = [wide[:, (0 if is_fixed else 3 * k) :][:, : SIZE[1]].copy() for k in range(count)]
    for k, frame in enumerate(frames if is_fixed else ()):
        frame[40:50, 4 + 2 * k : 14 + 2 * k] = 255 - frame[45, 9 + 2 * k] // 128 * 255
    return frames


def save(file, image, scale=1.0):
    Path(file).parent.mkdir(parents=True, exist_ok=True)
    Image.fromarray(cv2.resize(image, None, fx=scale, fy=scale, interpolation=cv2.INTER_AREA)).save(file, quality=80)


def write_source(folder="sim", images=None):
    for k, image in enumerate(images or [film(100 + k, 1)[0] for k in range(4)]):
        save(f"{folder}/images/s{k}x.jpg", image)
        write_png(Path(f"{folder}/labels/s{k}x.png"), IDS)
    Path(folder, "classes.txt").write_text("belt\ncrate\n")


def opened(*words):
    assert main(["init", "mine", "--lean", "--source", "sim", "--target", "real", *words]) == 0
    return _indexed()


def _indexed():
    prepare_pair(Workspace("mine"), read_params(Path("mine/params.yaml")), "own")
    return DomainPair.open(Workspace("mine"), "own")


def numbers(domain, frames):
    """Find which of some frames a domain shows, by their pixels."""
    known = np.array([cv2.resize(frame, (64, 48), interpolation=cv2.INTER_AREA) for frame in frames], float)
    images = (domain.manifest.image(frame.image) for video in domain.videos for frame in video.frames)
    distances = (np.square(known - cv2.resize(each, (64, 48), interpolation=cv2.INTER_AREA)) for each in images)
    means = (each.mean((1, 2, 3)) for each in distances)
    return {int(each.argmin()) for each in means if each.min() < 200}


@pytest.mark.parametrize("seed", range(10))
def test_planted_copies_and_neighbors_reach_no_training(seed):
    chance = random.Random(seed)
    frames, scored = film(seed, 54, is_fixed=chance.random() < 0.3), [chance.randrange(4, 16), chance.randrange(36, 50)]
    suffix, twin = chance.choice([".mp4", ""]), chance.choice(["backup", "again", "trimmed"])
    write_video(f"real/drive{suffix}", frames)
    if twin == "backup":
        (shutil.copy if suffix else shutil.copytree)(f"real/drive{suffix}", f"real/twin{suffix}")
    else:
        start = 2 * (twin == "trimmed")
        write_video(f"real/twin{suffix}", [cv2.resize(each, (192, 144)) for each in frames[start:]])
    for k in scored:
        write_png(Path(f"truth/drive{'_' if suffix else '/'}{k:03d}.png"), IDS)
    write_source()
    save(f"sim/images/copy.{chance.choice(['jpg', 'png', 'webp'])}", frames[scored[0]])
    write_png(Path("sim/labels/copy.png"), IDS)
    write_source("hand", [frames[scored[1]], film(200, 1)[0]])

    pair = opened("--source", "hand", "--target-labels", "truth")
    trained = numbers(pair.target, frames)
    assert len(pair.evaluation.labeled_frames) == 2
    assert [k for k in trained if min(abs(k - each) for each in scored) < 6] == []
    assert len(trained) >= 8
    assert (numbers(pair.source, frames), len(pair.source.labeled_frames)) == (set(), 5)


def test_the_parts_of_a_clip_keep_their_optical_flow():
    write_video("real/drive.mp4", film(0, 40))
    write_png(Path("truth/drive_3.png"), IDS)
    write_source()
    target = opened("--target-labels", "truth").target
    (part,) = [video for video in target.videos if video.part_of]
    whole, first = part.part_of
    own, its = ([frame.optical_flow for frame in frames_in_order(target, each)] for each in (part, whole))
    assert (part.frames[0].time, own[0]) == (0.75, None)
    assert all(a.flow.equal(b.flow) for a, b in zip(own[1:], its[first + 1 :], strict=True))


def test_a_frame_between_two_of_a_clip_counts_as_a_copy():
    frames = film(0, 81)
    write_video("real/slow.mp4", frames[:80:3])
    write_video("real/other.mp4", [*film(1, 20), frames[40]])
    write_png(Path("truth/other_20.png"), IDS)
    write_source()
    assert not [k for k in numbers(opened("--target-labels", "truth").target, frames) if abs(k - 40) < 15]


@pytest.mark.parametrize("suffix", [".mp4", ""])
def test_a_label_to_train_on_beside_a_scored_frame_is_refused_by_name(suffix, capsys):
    write_video(f"real/drive{suffix}", film(0, 60))
    for folder, k in (("truth", 14), ("few", 19), ("few", 40)):
        write_png(Path(f"{folder}/drive{'_' if suffix else '/'}{k:03d}.png"), IDS)
    write_source()
    words = ["init", "mine", "--lean", "--source", "sim", "--target", "real", "--target-labels", "truth"]
    if main([*words, "--labels", "few"]):
        assert "019.png would be trained on" in capsys.readouterr().err
    else:
        with pytest.raises(UserError, match=r"019\.png.*014\.png.*a label to train on"):
            _indexed()


def test_a_source_that_is_all_scored_is_refused():
    photos = [film(k, 1)[0] for k in range(12)]
    for k, photo in enumerate(photos):
        save(f"real/{k}x.png", photo)
    for k in range(3):
        write_png(Path(f"truth/{k}x.png"), IDS)
    write_source(images=photos[:3])
    with pytest.raises(UserError, match="nothing is left of source's split 'train'"):
        opened("--target-labels", "truth")


def test_an_index_keeps_what_it_has_found_when_only_the_code_changes(monkeypatch):
    """Else an edited extension would put the guard before the finished models of an earlier release."""
    frames = film(0, 54)
    write_video("real/drive.mp4", frames)
    write_png(Path("truth/drive_040.png"), IDS)
    write_source()
    before = opened("--target-labels", "truth").facts("source", "target")
    assert before["target"]["leaks"]
    monkeypatch.setattr("crossfade.pipeline.versions.PRESETS", 1000)
    monkeypatch.setattr("crossfade.pipeline.index.Guard", None)
    assert _indexed().facts("source", "target") == before
    assert "presets 1000" in Path("mine/artifacts/pairs/own/target.json").read_text()
