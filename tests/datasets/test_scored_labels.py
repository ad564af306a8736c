"""The labels that are given for scores are all scored, and the output counts those that are."""

from pathlib import Path

import numpy as np
import pytest
import yaml
from helpers.quick_adaptation import pan, write_video

from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.datasets import prepare_data_set
from crossfade.evaluation.report import read_results
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.evaluate import score, score_folder
from crossfade.pipeline.workspace import Workspace

CAMERAS = ("door", "hall", "yard")
IDS = np.repeat(np.array([[0, 1]], np.uint8), 72, 0).repeat(48, 1)
both_kinds = pytest.mark.parametrize("suffix", [".mp4", ""], ids=["videos", "folders of frames"])


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def film(suffix, labeled, length=36):
    for seed, name in enumerate(CAMERAS):
        write_video(f"footage/{name}{suffix}", pan(seed, length))
        for k in labeled:
            write_png(Path(f"marked/{name}{'_' if suffix else '/'}{k:03d}.png"), IDS)


def init(*words):
    write_video("sim/images", pan(9, 3))
    for k in range(3):
        write_png(Path(f"sim/labels/{k:03d}.png"), IDS)
    Path("sim/classes.txt").write_text("belt\ncrate\n")
    assert main(["init", "mine", "--source", "sim", "--target", "footage", "--target-labels", "marked", *words]) == 0
    return read_params(Path("mine/params.yaml"))


def prepared(**options):
    section = {"kind": "folder", "root": "footage", "labels": "../marked", "score_all": True}
    return prepare_data_set(section | options, Path("target").absolute())


def frames(manifest, split):
    return [frame for video in manifest.split(split) for frame in video.frames]


def labels(manifest):
    return [sum(frame.label is not None for frame in frames(manifest, split)) for split in ("train", "val")]


@both_kinds
def test_a_new_project_scores_every_label_and_adapts_to_other_frames(suffix, capsys):
    film(suffix, (2, 6, 31, 35))
    init()
    assert "split val: 12 of 12 labels\n" in capsys.readouterr().out
    params = read_params(Path("mine/params.yaml"))
    found = prepare_data_set(params.data_sets["target"], Path("target").absolute())
    assert "split val: 12 of 12 labels\n" in capsys.readouterr().out
    assert labels(found) == [0, 12]
    trained = {found.image(frame.image).tobytes() for frame in frames(found, "train")}
    assert len(trained) >= 3 * 12
    assert trained.isdisjoint(found.image(frame.image).tobytes() for frame in frames(found, "val") if frame.label)


@both_kinds
def test_scored_clips_stay_apart_from_enough_other_footage(suffix):
    film(suffix, (11,))
    found = prepared(sequences=True)
    assert (labels(found), len(frames(found, "train")), len(frames(found, "val"))) == ([0, 3], 72, 36)


def test_a_label_between_two_cuts_is_scored():
    write_video("footage/a.mp4", pan(0, 24) + pan(1, 1) + pan(2, 24))
    write_png(Path("marked/a_24.png"), IDS)
    assert labels(prepared()) == [0, 1]


def test_frames_limits_the_training_and_not_the_score(capsys):
    film("", range(4), 12)
    assert labels(prepared(frames=2, sequences=False)) == [0, 12]
    assert "14 of the 36 frames are used" in capsys.readouterr().out
    assert labels(prepared(frames=2, sequences=False, splits={"val": "yard/*", "train": 1.0})) == [2, 4]


@both_kinds
@pytest.mark.parametrize("options", [{"score_all": False}, {"splits": {"train": 0.8, "val": 0.2}}])
def test_labels_that_are_trained_on_do_not_count_as_scored(suffix, options, capsys):
    film(suffix, (11,))
    assert labels(prepared(**options)) == [2, 1]
    assert f"1 of 3 labels, none of door{suffix}, hall{suffix}\n" in capsys.readouterr().out


@both_kinds
def test_a_target_with_every_frame_labeled_keeps_some_to_adapt_to(suffix, capsys):
    film(suffix, range(10), 10)
    trained, scored = labels(prepared())
    assert (trained, scored) == ((20, 10) if suffix else (24, 6))
    assert f"{scored} of 30 labels" in capsys.readouterr().out


@both_kinds
@pytest.mark.parametrize("count", [1, 10])
def test_init_says_what_is_trained_on_and_whether_the_oracle_is(suffix, count, capsys):
    film(suffix, range(count), 10)
    init("--recipe", "oracle")
    assert "source: training on 3 labeled frames\n" in (said := capsys.readouterr().out)
    assert ("`oracle` learns a part" in said) == (count == 1)


def test_the_split_that_has_the_labels_is_scored(capsys):
    for seed, split in enumerate(("train", "val", "test")):
        write_video(f"footage/{split}", pan(seed, 3))
    write_png(Path("marked/test/001.png"), IDS)
    assert init().pairs["own"].evaluate_on == "test"
    assert "split test: 1 of 1 label\n" in capsys.readouterr().out


@pytest.mark.parametrize(("photos", "labeled"), [(1, 0), (4, 2)])
def test_photos_among_the_videos_hide_none_of_their_labels(photos, labeled, capsys):
    film(".mp4", (11,))
    for k in range(photos):
        write_png(Path(f"footage/shot{k}.png"), pan(5 + k)[0])
    for k in range(labeled):
        write_png(Path(f"marked/shot{k}.png"), IDS)
    assert labels(prepare_data_set(init().data_sets["target"], Path("target").absolute())) == [0, 3 + labeled]
    assert f"target: 3 videos and {photos} image" in capsys.readouterr().out


def test_a_video_beside_folders_of_images_is_named(capsys):
    film("", (11,))
    write_video("footage/more.mp4", pan(5))
    assert labels(prepared()) == [0, 3]
    assert "left out 1 video, first footage/more.mp4" in capsys.readouterr().out


@pytest.mark.medium
@both_kinds
def test_the_oracle_gets_a_model_that_is_scored_on_the_labels_it_has_not_learned(suffix, monkeypatch):
    film(suffix, (2, 3), 18)
    init("--lean", "--recipe", "oracle")
    monkeypatch.chdir("mine")
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    raw = yaml.safe_load(Path("params.yaml").read_text())
    raw["pairs"]["own"]["size"] = [64, 96]
    raw["networks"] = {"small": {"preset": "mobilenet", "encoder": "test_efficientnet", "pretrained": False}}
    raw["pretraining"]["training"] = raw["adaptation"] = {"steps": 1, "batch": 2}
    methods = {"source_only": {"name": "supervised"}, "oracle": raw["recipes"]["oracle"]["method"]}
    raw["recipes"] = {name: {"network": "small", "method": method} for name, method in methods.items()}
    raw["continued"] = {"heir": raw["recipes"]["source_only"] | {"start": "oracle"}}
    Path("params.yaml").write_text(yaml.safe_dump(raw))
    place, params = Workspace(), read_params()
    for recipe, count in {"source_only": 6, "oracle": 2, "heir": 2}.items():
        assert main(["train", "--pair", "own", "--recipe", recipe, "--device", "cpu", "--workers", "1"]) == 0
        assert score_folder(place, params, "own", place.model("own", recipe, 0), "cpu").metrics["frames"] == count
    assert "it has learned 4 of the scored labels" in score(place, params, "own", "oracle", 0, "cpu")
    assert [each.name for each in read_results("own", place.pair_metrics("own")).left_out] == ["oracle"]


@pytest.mark.parametrize(
    "k, status, said", [(11, 2, "shows the same frame"), (9, 2, "less than 0.5 s from it"), (17, 0, "never scored")]
)
def test_init_checks_the_labels_to_train_on_against_the_scored_ones(k, status, said, capsys):
    film(".mp4", (11,))
    init()
    write_png(Path(f"few/door_{k}.png"), IDS)
    words = "init next --source sim --target footage --target-labels marked --labels few"
    assert main(words.split()) == status
    assert said in "".join(capsys.readouterr())
