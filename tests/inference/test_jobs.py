"""Each input of `crossfade predict` is its own job: it has its own labels and rate, and is kept once it is finished."""

import csv
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from helpers.quick_adaptation import pan, write_video
from helpers.toy_memory import SIZE, remembering_model, squares
from helpers.toy_video import SPACE
from PIL import Image

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import read_json, write_json, write_png
from crossfade.inference.notes import Tally
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import save_model

FRAMES = squares(24)[0]
OUTPUTS = "--masks masks --areas a.csv --coco coco --overlays seen"


def video(name, frames, rate=10.0):
    with VideoWriter(Path(name), rate) as writer:
        for frame in frames:
            writer.add(frame)


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    folder, made = tmp_path_factory.mktemp("model"), remembering_model(patches=True)
    save_model(folder, made.network, made.config, SPACE, SIZE, steady=True)
    return folder


@pytest.fixture(autouse=True)
def clips(tmp_path, monkeypatch):
    """Two recordings of one camera, of which the second goes on where the first ends."""
    monkeypatch.chdir(tmp_path)
    video("clips/a.mp4", FRAMES[:3])
    video("clips/b.mp4", FRAMES[3:9], 30.0)


@pytest.fixture
def predict(model, capsys):
    def run(words, status=0):
        assert main(["predict", "--model", str(model), "--quiet", *words.split()]) == status
        return "".join(capsys.readouterr())

    return run


def contents(*places):
    files = (file for place in map(Path, places) for file in (place, *place.rglob("*")) if file.is_file())
    return {file.as_posix(): file.read_bytes() for file in files}


def rows(name="a.csv"):
    with Path(name).open(encoding="utf-8-sig", newline="") as file:
        return [(row["frame"], row["seconds"]) for row in csv.DictReader(file)]


def test_an_input_gets_the_same_labels_whatever_else_is_named(predict, model):
    for k in (1, 2):
        write_png(Path(f"photos/{k}.png"), FRAMES[k])
    predict("clips photos/1.png --labels all")
    predict("clips/b.mp4 --labels b")
    predict("photos/1.png --labels photo")
    assert [*contents("all/clips/b").items()] != []
    assert sorted(contents("all/clips/b").values()) == sorted(contents("b").values())
    assert Path("all/photos/1.png").read_bytes() == Path("photo/000000.png").read_bytes()
    both, alone = (
        [each.confidence for each in cf.predict(cf.load_model(model), name)] for name in ("clips", "clips/b.mp4")
    )
    assert np.array_equal(both[3:], alone)


def test_each_video_keeps_its_speed_in_one_overlay_and_in_its_own(predict):
    write_png(Path("clips/photo.png"), FRAMES[0])
    predict("clips/a.mp4 clips/b.mp4 --out all.mp4")
    predict("clips --overlays seen")
    found = {name: open_frames(Path(name)) for name in ("all.mp4", "seen/a.mp4", "seen/b.mp4")}
    assert [(each.count, each.rate) for each in found.values()] == [(15, 30), (3, 10), (6, 30)]
    assert Image.open("seen/photo.jpg").size == SIZE[::-1]


def test_ctrl_c_keeps_the_finished_inputs_and_the_same_command_goes_on(predict, monkeypatch):
    add, everything = Tally.add, ("masks", "a.csv", "coco", "seen")

    def interrupted(tally, prediction):
        if tally.frames == 5:
            raise KeyboardInterrupt
        add(tally, prediction)

    with monkeypatch.context() as patched:
        patched.setattr(Tally, "add", interrupted)
        assert "1 of the 2 inputs are finished and kept" in predict(f"clips {OUTPUTS}", 130)
    assert (len(rows()), sorted(each.name for each in Path("masks").iterdir())) == (3, ["a", "classes.json"])
    assert "\n6 frames in" in predict(f"clips {OUTPUTS}")
    resumed = contents(*everything)
    assert "2 of the inputs had been finished" in predict(f"clips {OUTPUTS}")
    assert contents(*everything) == resumed
    Path("again").mkdir()
    monkeypatch.chdir("again")
    predict(f"../clips {OUTPUTS}")
    assert contents(*everything) == resumed


def test_a_kill_while_files_are_moved_in_changes_no_result(predict, model):
    program = """
import os, pathlib, sys
from crossfade.cli.main import main
move = pathlib.Path.replace
pathlib.Path.replace = lambda old, new: os._exit(9) if str(new) == "masks/b/000002.png" else move(old, new)
main(sys.argv[1:])
"""
    words = ["predict", "clips", "--model", str(model), "--masks", "masks", "--areas", "a.csv"]
    assert subprocess.run([sys.executable, "-c", program, *words], check=False).returncode == 9
    assert "\n6 frames in" in predict("clips --masks masks --areas a.csv")
    predict("clips --masks whole --areas b.csv")
    assert sorted(contents("masks", "a.csv").values()) == sorted(contents("whole", "b.csv").values())
    assert not [*Path().glob(".*.part")]


def test_new_inputs_are_added_changed_ones_renewed_and_moved_ones_known(predict):
    predict("clips --masks masks --coco coco")
    video("clips/c.mp4", FRAMES[:4])
    assert "\n4 frames in" in predict("clips --masks masks --coco coco")
    video("clips/b.mp4", FRAMES[:2])
    assert "an earlier state of b.mp4" in predict("clips --masks masks --coco coco", 2)
    assert "\n2 frames in" in predict("clips --masks masks --coco coco --renew")
    assert [len([*Path("masks", name).iterdir()]) for name in "abc"] == [3, 2, 4]
    Path("clips/a.mp4").unlink()
    Path("clips").rename("moved")
    assert "frames in" not in predict("moved --masks masks --coco coco")
    assert len(read_json(Path("coco/annotations.json"))["images"]) == 9
    shutil.rmtree("masks/c")
    assert "\n4 frames in" in predict("moved --masks masks --coco coco")


@pytest.mark.parametrize("named, suffix", [("archive", ".mp4"), ("archive/*/*.mp4", ".mp4"), ("archive", "")])
def test_names_hold_when_an_archive_grows(predict, named, suffix):
    for seed, day in enumerate(("monday", "tuesday")):
        write_video(f"archive/{day}/gate{suffix}", pan(seed, 2))
        assert "2 frames in" in predict(f"{named} --masks masks --coco coco")
        assert len(contents(f"masks/{day}/gate")) == 2
    assert len(read_json(Path("coco/annotations.json"))["images"]) == 4


@pytest.mark.parametrize("has_path", [True, False])
def test_a_namesake_is_another_file_and_a_finished_video_keeps_its_name(predict, has_path):
    video("archive/monday/gate.mp4", FRAMES[:2])
    video("archive/tuesday/gate.mp4", FRAMES[2:5])
    predict("archive/monday --masks m")
    for file in () if has_path else Path(".predicted/m").glob("*.json"):
        write_json(file, {key: value for key, value in read_json(file).items() if key != "path"})
    said = predict("archive/tuesday --masks m", 2)
    assert ("another file" in said, "--renew" in said) == (True, not has_path)
    assert "\n3 frames in" in predict("archive --masks m")
    video("archive/tuesday/gate.other.mp4", FRAMES[:4])
    Path("archive/tuesday/gate.other.mp4").rename("archive/tuesday/gate.mov")
    assert "\n4 frames in" in predict("archive --masks m")
    assert len([*Path("m").rglob("*.png")]) == 9


def test_other_results_are_renewed_only_when_asked_and_edits_never(predict):
    predict("clips --masks masks")
    Path("masks/a/000001.png").write_bytes(b"edited by hand")
    Path("masks/notes.txt").write_text("mine")
    before = contents("masks")
    assert "another --start, --end or --every: choose a new folder, or add --renew" in predict(
        "clips --masks masks --every 2", 2
    )
    assert "another model" in predict("clips --masks masks --no-memory", 2)
    assert contents("masks") == before
    predict("clips --masks masks --every 2 --renew")
    assert sorted(each.stem[-1] for each in Path("masks/b").iterdir()) == ["0", "2", "4"]
    assert "kept 1 of your edited files" in predict("clips --masks masks --no-memory --renew")
    assert [Path("masks", name).read_bytes() for name in ("a/000001.png", "notes.txt")] == [b"edited by hand", b"mine"]


@pytest.mark.parametrize(
    ("value", "status", "said"), [(None, 0, "2 of the inputs had been finished"), (4, 2, "another --key-frames")]
)
def test_a_recorded_setting_that_does_not_exist_matters_only_if_it_was_given(predict, value, status, said):
    predict("clips --labels labels")
    for file in Path(".predicted/labels").glob("*.json"):
        if "settings" in (record := read_json(file)):
            write_json(file, record | {"settings": record["settings"] | {"--key-frames": value}})
    assert said in predict("clips --labels labels", status)


def test_a_folder_of_another_video_or_program_is_refused(predict):
    predict("clips/a.mp4 --masks masks")
    assert "another file, clips/a.mp4" in predict("clips/b.mp4 --masks masks", 2)
    shutil.rmtree("masks")
    write_png(Path("masks/mine.png"), FRAMES[0])
    assert "not an empty folder" in predict("clips/a.mp4 --masks masks --renew", 2)


def test_a_table_keeps_the_rows_of_inputs_that_are_gone(predict):
    video("clips/c.mp4", FRAMES[:2])
    predict("clips --areas a.csv")
    before = rows()
    Path("clips/a.mp4").unlink()
    video("clips/d.mp4", FRAMES[:4])
    predict("clips --areas a.csv")
    assert (rows()[:-4], len(before)) == (before, 11)
    assert "--every: choose a new file" in predict("clips --every 2 --areas a.csv", 2)
    predict("clips --every 2 --areas a.csv --renew")
    assert len(rows()) == 6
    Path("a.csv").unlink()
    Path("clips/b.mp4").unlink()
    predict("clips --every 2 --areas a.csv")
    assert len(rows()) == 3


def test_a_table_that_was_edited_or_is_another_programs_stays(predict):
    predict("clips --areas a.csv")
    edited = Path("a.csv").read_text().replace("\n", ",checked\n")
    for name, text in (("a.csv", edited), ("b.csv", "my notes\n")):
        Path(name).write_text(text)
        assert "has lines that predict has not written" in predict(f"clips --areas {name} --renew", 2)
        assert Path(name).read_text() == text


def test_the_preprocessing_and_the_weights_tell_models_apart(model):
    from crossfade.inference.request import Request

    first = cf.load_model(model)
    others = [
        first.with_steady(False),
        first.with_interval(3),
        replace(first, size=(64, 96)),
        cf.load_model("tiny-random"),
    ]
    known = [str(Request(Path("clips"), each, masks=Path("m")).settings()) for each in (first, *others)]
    assert len({*known}) == 5
    assert str(Request(Path("clips"), cf.load_model(model), masks=Path("m")).settings()) == known[0]


def test_outputs_among_the_inputs_are_not_read(predict):
    predict(". --masks masks --overlays seen")
    assert "frames in" not in predict(". --masks masks --overlays seen")


def test_a_video_that_breaks_off_is_named_after_the_others_are_done(predict):
    video("cut.mp4", FRAMES)
    content = bytearray(Path("cut.mp4").read_bytes())
    middle, end = (content.index(b"mdat") + content.index(b"moov")) // 2, content.index(b"moov") - 4
    content[middle:end] = b"x" * (end - middle)
    Path("cut.mp4").write_bytes(content)
    said = predict("cut.mp4 clips/a.mp4 --areas a.csv", 2)
    assert ("cut.mp4 ends after" in said, "1 of the 2 inputs are finished" in said, len(rows())) == (True, True, 3)


@pytest.mark.parametrize(
    "words, numbers",
    [
        ("--every 10", [0, 10, 20]),
        ("--every 0.75s", [0, 8, 15, 23]),
        ("--start 0.5 --end 0:00.8", [5, 6, 7]),
        ("--start 2s --every 3", [20, 23]),
    ],
)
@pytest.mark.parametrize("source", ["long.mp4", "frames --rate 10"])
def test_chosen_frames_keep_their_numbers_and_times(predict, source, words, numbers):
    video("long.mp4", FRAMES)
    for k, frame in enumerate(FRAMES):
        write_png(Path(f"frames/{k:06d}.png"), frame)
    predict(f"{source} {words} --areas a.csv --labels ids")
    assert rows() == [(f"{k:06d}", f"{k / 10:.3f}") for k in numbers]
    assert sorted(int(each.stem) for each in Path("ids").iterdir()) == numbers


def test_a_sampled_overlay_keeps_the_speed_and_far_frames_have_no_memory(predict):
    assert "because of the time between" in predict("clips/b.mp4 clips/a.mp4 --every 9 --out a.mp4")
    predict("clips/b.mp4 --every 3 --out b.mp4")
    assert (open_frames(Path("b.mp4")).count, open_frames(Path("b.mp4")).rate) == (2, 10)


@pytest.mark.parametrize(
    "words, status, message",
    [
        ("clips/b.mp4 --rate 2 --areas a.csv", 0, "--rate does nothing; --every 0.5s takes 2 frames a second"),
        ("clips/b.mp4 --rate 2 --out a.mp4", 0, "--rate only sets how fast its overlay plays"),
        ("clips --start 0.2 --masks masks", 0, "b.mp4 has no frame in the chosen span"),
        ("clips photo.png --end 1 --masks masks", 0, "none were left out by their time, first photo.png"),
        ("clips --start 9 --out a.mp4", 2, "no input has a frame from 9 s on"),
        ("photo.png --every 1s --masks masks", 2, "has no times"),
        ("clips --start 2 --end 1 --masks masks", 2, "is empty"),
        ("clips --every 0.5 --masks masks", 2, "neither a number of frames"),
        ("clips --min-area 4 --masks masks", 2, "applies to --coco alone"),
        ("0 --every 2 --masks masks", 2, "are for recordings"),
    ],
)
def test_no_option_is_ignored_in_silence(predict, words, status, message):
    write_png(Path("photo.png"), FRAMES[0])
    assert message in predict(words, status)
