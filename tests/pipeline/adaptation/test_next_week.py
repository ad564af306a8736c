"""`crossfade adapt` into a folder that holds a result: it goes on from there, and a result becomes a project."""

import shutil
from contextlib import chdir
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml
from helpers.quick_adaptation import make_quick, pan, write_video
from helpers.small_adaptation import TEACHER, finished_steps, part
from helpers.toy_lines import write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import read_json, write_json
from crossfade.data.dataset import Domain
from crossfade.data.manifest import Manifest
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation.adapt import _budget
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import Answer, read_answers, write_answers
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.select import varied_frames
from crossfade.training.config import Runtime

pytestmark = [pytest.mark.slow, pytest.mark.long]

CLASSES = ["water", "reef = coral, rock", "fish: a small fish"]
NAMES = ("water", "reef", "fish")
ANSWER = {"frame": 0, "seconds": 0, "x": 0.5, "y": 0.5}


def adapt(*words, out="mine"):
    return main(["adapt", *words, "--out", out, "--device", "cpu", "--workers", "1"])


def weights(model):
    return module_hash(cf.load_model(model).network)


def taught_frames(out="mine"):
    """The pixels of the frames that the teacher reads."""
    clips = Domain(Manifest.load(part(out, "footage")), None, None, (48, 64), ("train",))
    return {clips.image(*place).tobytes() for place in varied_frames(clips, 4)}


@pytest.fixture(scope="module")
def first_week(tmp_path_factory):
    folder = tmp_path_factory.mktemp("weeks") / "here"
    for week in (1, 2):
        write_video(folder / f"week{week}.mp4", pan(week, 24))
    with pytest.MonkeyPatch.context() as patch, chdir(folder):
        make_quick(patch)
        assert adapt("week1.mp4", "--classes", *CLASSES, "--steps", "3") == 0
    return folder, shutil.copytree(folder, folder.with_name(".copy"))


@pytest.fixture(autouse=True)
def here(first_week, monkeypatch):
    """The current folder has two videos, and `mine`, a model of the first."""
    folder, copy = first_week
    shutil.rmtree(folder)
    monkeypatch.chdir(shutil.copytree(copy, folder))
    make_quick(monkeypatch)


def test_new_footage_keeps_the_classes_the_answers_the_old_frames_and_the_old_model(capsys):
    before, frames = weights("mine"), taught_frames()
    write_answers(Path("mine/answers.json"), [Answer(video=str(Path("week1.mp4").absolute()), label="fish", **ANSWER)])
    assert adapt("week2.mp4") == 0
    said = capsys.readouterr().out
    assert "as in the last adaptation of mine: --steps 3 --classes water 'reef = coral, rock' 'fish: a small" in said
    assert "the earlier footage of mine stays among the inputs: 1 video" in said
    model = cf.load_model("mine")
    assert (model.classes, model.description["words"]["fish"]) == (NAMES, ["a small fish"])
    assert weights("mine/models/previous") == before != weights("mine")
    assert frames < taught_frames()
    assert len(taught_frames()) == 2 * len(frames)
    assert [each.taught for each in read_answers(Path("mine/answers.json"))] == [True]
    steps = finished_steps(Path("mine"))
    assert adapt("week2.mp4") == 0
    assert (finished_steps(Path("mine")), weights("mine/models/previous")) == (steps, before)


def test_a_folder_that_has_grown_keeps_its_old_frames_whatever_the_new_video_is_called():
    frames = taught_frames()
    Path("week2.mp4").rename("a_later_week.mp4")
    assert adapt("*.mp4") == 0
    assert yaml.safe_load(Path("mine/params.yaml").read_text())["data_sets"]["footage"]["batches"] == [1, 0]
    assert frames < taught_frames()


def test_an_interrupted_adaptation_neither_adds_nor_loses_footage(monkeypatch):
    frames = taught_frames()
    write_video("mistake.mp4", pan(3, 24))
    with monkeypatch.context() as patch:
        patch.setattr("crossfade.pipeline.prepare.prepare_data_set", Mock(side_effect=KeyboardInterrupt))
        assert adapt("mistake.mp4") == 130
    assert adapt("week2.mp4") == 0
    assert (frames < taught_frames(), len(taught_frames())) == (True, 2 * len(frames))


def test_footage_that_is_gone_stops_the_adaptation_and_is_used_when_it_is_back(capsys):
    before = weights("mine")
    Path(".card").mkdir()
    Path("week1.mp4").rename(".card/stored")
    assert (adapt("week2.mp4"), weights("mine")) == (2, before)
    assert "week1.mp4, which is missing" in capsys.readouterr().err
    Path("week1.mp4").symlink_to(".card/stored")
    assert adapt("week2.mp4", "--classes", *CLASSES) == 0
    printed = capsys.readouterr().out
    assert "week1.mp4; a new --out" in printed
    assert "as in the last adaptation of mine: --steps 3" in printed


def test_without_a_record_the_street_model_does_not_replace_other_classes(capsys):
    before = weights("mine")
    shutil.rmtree("mine/.work")
    assert adapt("week2.mp4") == 2
    assert "add --classes water 'reef = coral, rock' 'fish: a small fish', or" in capsys.readouterr().err
    assert weights("mine") == before


def test_a_teacher_that_was_an_object_does_not_keep_the_rest_from_going_on(tmp_path, capsys):
    cf.adapt(
        "week1.mp4",
        classes=CLASSES,
        teacher=FoundationOptions(**TEACHER, names="siglip2-base"),
        steps=2,
        out="mine",
    )
    here = Path.cwd()
    (here / "water").mkdir()  # which is no list of classes
    with chdir(tmp_path):
        assert adapt(str(here / "week2.mp4"), out=str(here / "mine")) == 0
    assert "assumed: the default teacher" in capsys.readouterr().out
    assert cf.load_model("mine").classes == NAMES


@pytest.mark.parametrize(("words", "out"), [((), "mine"), (("--model", "mine"), "next")])
def test_a_class_is_added(words, out):
    frames, features = taught_frames(), {file.name for file in part("mine", "cache").joinpath("features").iterdir()}
    assert adapt("week2.mp4", *words, "--classes", *CLASSES, "diver", "--steps", "2", out=out) == 0
    assert cf.load_model(out).classes == (*NAMES, "diver")
    assert frames < taught_frames(out)
    assert features < {file.name for file in part(out, "cache").joinpath("features").iterdir()}


def test_a_result_as_the_source_model_brings_its_footage_and_its_descriptions():
    assert adapt("week2.mp4", "--model", "mine", "--steps", "2", out="next") == 0
    assert taught_frames() < taught_frames("next")
    assert read_json(part("next", "labels").joinpath("labels.json"))["words"]["fish"] == ["a small fish"]


@pytest.mark.parametrize("other", ["background", "road"])
def test_a_model_of_people_and_cars_is_no_street_model_without_a_road(other):
    model = replace(cf.load_model("mine"), classes=(other, "person", "car"))
    assert Start.of(model, {}, None, None).is_street == (other == "road")


@pytest.mark.parametrize("record", ["arguments", "settings"])
def test_the_budget_is_that_of_the_result_and_not_of_the_machine(record, caplog):
    file, cpu = Path("mine/.work/arguments.json"), Runtime(device="cpu")
    known = read_json(file)
    assert known.pop("budget") == "laptop"
    write_json(file, known | ({"budget": "gpu"} if record == "arguments" else {}), checked=True)
    Path("mine/settings.yaml").write_text(f"presets: [{'gpu' * (record == 'settings')}]")
    assert [_budget(given, Path("mine"), cpu) for given in (None, "laptop")] == ["gpu", "laptop"]
    assert "mine keeps the gpu budget that it was made with; --budget laptop changes it" in caplog.text
    assert _budget(None, Path("new"), cpu) == "laptop"


@pytest.mark.parametrize("start", ["names", "names and answers", "source", "model"])
def test_a_result_and_its_project_have_equal_weights(start):
    out = "mine"
    if start == "names and answers":
        video = str(Path("week1.mp4").absolute())
        write_answers(Path("mine/answers.json"), [Answer(video=video, label="eel", new_class=True, **ANSWER)])
        assert adapt("week2.mp4") == 0
    elif start != "names":
        write_source(Path("sim"), (72, 96))
        words = ["--source", "sim", "--classes", "wire"] if start == "source" else ["--model", "mine/models/adapted"]
        out = "other"
        assert adapt("week1.mp4", *words, "--steps", "3", "--force", out=out) == 0
    expected = weights(out)
    assert main(["init", "project", "--from", out]) == 0
    shutil.rmtree(out)
    with chdir("project"):
        Path("dvc.yaml").unlink()  # so that no time goes into recording the results
        params = read_params()
        folder = train_recipe(Workspace(), params, "own", "adapted", 0, Runtime(device="cpu"))
        assert weights(folder) == expected
