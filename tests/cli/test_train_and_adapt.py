"""`crossfade train` and `crossfade adapt`, in their smallest form: results, reuse of finished work, budgets."""

import json
import runpy
import shutil
import sys
from functools import cache, partial
from pathlib import Path

import cv2
import numpy as np
import pytest
import yaml
from helpers.shallow import shorten_resnet
from test_smallest import SMALLEST

from crossfade.adaptation import adapt, page, verdict
from crossfade.adaptation.verdict import Verdict, comparison_frames
from crossfade.cli.main import main
from crossfade.config.experiments import experiment_text
from crossfade.config.load import parse
from crossfade.data.label_space import load_label_space
from crossfade.data.video.reader import open_frames
from crossfade.data.video.writer import FAST_CODEC, VideoWriter
from crossfade.errors import UserError
from crossfade.legacy.kept import second_round
from crossfade.models.checkpoint_io import annotate_model, load_model, read_description, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.shipped import model_path
from crossfade.pipeline import teachers
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

ROOT = Path(__file__).resolve().parents[2]
ADAPT = ["adapt", "drive.mp4", "--out", "adapted", "--device", "cpu", "--workers", "1"]
EXTRAS = ("dvc", "prefect", "mlflow")
"""What a plain installation lacks, with which a model is adapted all the same."""

load_once = cache(load_model)
"""The larger model that labels the videos takes seconds to load."""


def small_description(folder):
    """As if the start model had been made for tiny frames."""
    return read_description(folder) | {"size": [36, 48]}


def small_experiment(name):
    """The experiment with tiny frames and trainings."""
    raw = parse(experiment_text(name))
    pair = raw["pairs"]["street_footage"]
    source = raw["data_sets"][pair["source"]]
    pair["size"] = source["size"] = raw["adaptation"]["crop"] = [48, 64]
    raw["adaptation"] |= {"steps": 4, "batch": 2}
    raw["recipes"]["self_training"]["method"]["teacher"]["offline"]["frames"] = 6
    return yaml.safe_dump(raw)


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """A folder with drive.mp4, three seconds of a pan over a picture of its own, and a model adapted to it."""
    folder = tmp_path_factory.mktemp("place")
    wide = np.random.default_rng(0).integers(0, 255, (5, 24), np.uint8)
    wide = cv2.resize(wide, (96 * 6, 72), interpolation=cv2.INTER_CUBIC)
    with VideoWriter(folder / "drive.mp4", 12.0) as writer:
        for t in range(36):
            writer.add(np.repeat(wide[:, 3 * t : 3 * t + 96, None], 3, 2))
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setattr(adapt, "experiment_text", small_experiment)
        patch.setattr(adapt, "read_description", small_description)
        patch.setattr(adapt, "COMPARED", 4)
        patch.setattr(adapt, "TIMED", 2)
        patch.setattr(teachers, "load_model", load_once)
        patch.setattr(verdict, "THIRD_HEIGHT", 112)  # quicker
        for name in {*EXTRAS, *(name for name in sys.modules if name.partition(".")[0] in EXTRAS)}:
            patch.setitem(sys.modules, name, None)
        assert main(ADAPT) == 0
    return folder


@pytest.fixture
def out(place, monkeypatch):
    """The result, in the folder from which it was made. The third model is left out."""
    monkeypatch.chdir(place)
    monkeypatch.setattr(adapt, "experiment_text", small_experiment)
    monkeypatch.setattr(adapt, "read_description", small_description)
    monkeypatch.setattr(adapt, "COMPARED", 4)
    monkeypatch.setattr(adapt, "TIMED", 2)
    monkeypatch.setattr(page, "BROWSER_CODEC", FAST_CODEC)
    monkeypatch.setattr(teachers, "load_model", load_once)
    monkeypatch.setattr(adapt, "comparison_frames", partial(comparison_frames, reference=False))
    return place / "adapted"


def times(folder):
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*.safetensors")}


def test_adapt_writes_a_model_and_resumes(out, capsys):
    trained = times(out / ".work")
    assert len(trained) == 2  # the start model and the adapted one
    assert main([*ADAPT, "--force"]) == 0
    assert times(out / ".work") == trained  # nothing was trained again
    assert "crossfade predict VIDEO --model adapted" in capsys.readouterr().out
    page = (out / "index.html").read_text()
    assert "kept as requested" in page or "better than the one it started from, by an estimated +" in page
    assert "read 36 frames of 1 video," in page
    assert "street-dinov2-base has labeled the frames" in page
    assert "data:video/mp4" in page
    model = load_model(out)
    assert (model.label_space, model.size, model.checkpoint["which"]) == ("cityscapes19", (48, 64), "step 4")
    video = open_frames(out / "before_after.mp4")
    assert len(list(video)) == 24  # three seconds
    assert video.rate == pytest.approx(8.0)
    card = (out / "README.md").read_text()
    assert "drive.mp4, without labels" in card
    assert "rendered by crossfade" in card
    assert "Never labeled in training" in card or "Every class occurs" in card


def test_the_second_round_is_trained_when_an_earlier_program_asks_for_its_verdict(out, tmp_path, monkeypatch):
    monkeypatch.setattr(second_round, "comparison_frames", adapt.comparison_frames)
    monkeypatch.chdir(shutil.copytree(out.parent, tmp_path / "copy"))
    result = adapt.adapt_footage([str(out.parent / "drive.mp4")], Path("adapted"), 3.0, 0, Runtime(device="cpu"))
    assert list(result.verdicts) == ["self_training"]
    assert "second_round" in result.verdicts
    assert len(times(Path("adapted/.work"))) == 2
    with pytest.warns(DeprecationWarning, match="it takes another training"):
        found = result.verdicts["second_round"]
    assert len(times(Path("adapted/.work"))) == 3
    assert isinstance(found, Verdict)
    assert found is result.verdicts.get("second_round")
    assert result.verdicts.get("third_round") is None


def test_the_start_model_is_kept_unless_an_adapted_one_is_better(out, monkeypatch, capsys):
    monkeypatch.setattr(adapt, "decide", lambda _: Verdict("worse", -3.0, 2.0, ("classes have lost pixels",)))
    assert main(ADAPT) == 0
    assert (
        "The adapted model is worse than the one it started from (an estimated -3.0 ± 2.0 points of mIoU), and the "
        "folder holds the start model."
    ) in capsys.readouterr().out
    start = Workspace(out / ".work").pretrained("street_footage", "street", 0)
    assert load_model(out).description["weights"] == load_model(start).description["weights"]
    assert load_model(out).size == (36, 48)  # its own, not that of the training


def test_training_takes_at_most_the_given_minutes(out, capsys, caplog):
    """By way of examples/adapt_footage.py."""
    other = shutil.copytree(out, out.with_name("out"))  # the data are there, the models have another number of steps
    example = runpy.run_path(str(ROOT / "examples/adapt_footage.py"))
    example["main"]("out", "0.0001", "drive.mp4")
    assert "mean confidence on drive.mp4" in capsys.readouterr().out
    trained = Workspace(other / ".work").model("street_footage", "self_training", 0)
    assert load_model(trained).checkpoint["which"] == "step 1"
    assert "1 training steps fit into 0.0001 min, and fewer than 20 hardly change the model: allow" in caplog.text
    note = json.loads((other / ".work/artifacts/checkpoints/steps/minutes.json").read_text())
    assert note["steps"] == 1
    page = (other / "index.html").read_text()
    assert "self_training" in page


def test_more_minutes_bring_more_steps_and_more_labeled_frames(out, monkeypatch):
    monkeypatch.setattr(adapt, "_seconds_per_step", lambda *_: 0.001)
    params, rest = adapt.footage_params(["drive.mp4"], None), (1, Runtime(device="cpu"))
    steps = {minutes: adapt._within(minutes, Workspace("steps"), None, params, *rest) for minutes in (1.0, 3.0, 12.0)}
    assert steps == {1.0: 4, 3.0: 4, 12.0: 16}
    longer = adapt.footage_params(["drive.mp4"], None, steps[12.0])
    frames = [each.recipes["self_training"].method.offline.frames for each in (params, longer)]
    assert frames[1] == 2 * frames[0]


def test_the_start_model_gives_its_classes_and_its_size(out, monkeypatch):
    """Here one with 11 classes, for small frames."""
    space, size = load_label_space("camvid11"), (96, 128)
    shorten_resnet(monkeypatch, 1)
    config = VideoNetworkConfig(frame=FrameModelConfig(kind="deeplab_v2", pretrained=False), temporal="fusion")
    save_model(out.with_name("mine"), build_video_network(config, 11), config, space, size)
    params = adapt.footage_params([str(out.with_name("drive.mp4"))], "mine")
    pair = params.pairs["street_footage"]
    assert (pair.label_space, pair.size, params.data_sets[pair.source].size) == ("camvid11", size, size)
    assert params.adaptation.crop == (72, 96)
    assert params.adaptation.optimizer.frozen_stride == 4  # the experiment has 8, which this network does not have
    assert params.networks["street"].model.temporal.kind == "fusion"
    assert params.data_sets[pair.source].splits["train"].frames == 2  # which a network with a memory reads


@pytest.mark.parametrize(("size", "scale"), [((240, 320), 2.0), ((512, 768), 1.0), ((1024, 2048), 0.5)])
def test_the_teacher_reads_frames_neither_too_small_nor_too_large(out, tmp_path, size, scale):
    annotate_model(shutil.copytree(model_path("street-lite0"), tmp_path / "mine"), size=size)
    params = adapt.footage_params(["drive.mp4"], str(tmp_path / "mine"))
    assert params.recipes["self_training"].method.offline.scales == (scale,)


def test_a_model_with_key_frames_is_refused(out):
    """The sentence names no recipe of a params.yaml that this command does not have."""
    config = VideoNetworkConfig(frame=FrameModelConfig(kind="deeplab", pretrained=False), temporal="davss")
    save_model(out.with_name("keys"), build_video_network(config, 11), config, load_label_space("camvid11"), (96, 128))
    with pytest.raises(UserError, match="from key frames, which cannot be adapted: adapt a model"):
        adapt.footage_params([str(out.with_name("drive.mp4"))], "keys")


def test_footage_is_refused_before_a_town_is_rendered(place, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(adapt, "experiment_text", small_experiment)
    frames = list(open_frames(place / "drive.mp4"))
    for name, shown in (("short", frames[:4]), ("parked", frames[:1] * 24)):
        with VideoWriter(tmp_path / f"{name}.mp4", 12.0) as writer:
            for frame in shown:
                writer.add(frame)
        assert main(["adapt", str(tmp_path / f"{name}.mp4"), "--out", str(tmp_path / name), "--device", "cpu"]) == 2
    messages = capsys.readouterr().err
    assert "short.mp4 is too short: 6 frames without a cut are needed" in messages
    assert "nothing moves in" in messages
    assert not list(tmp_path.rglob("street_varied"))


def test_adapt_refuses_unusable_inputs(tmp_path, capsys):
    drive = tmp_path / "drive.mp4"
    with VideoWriter(drive, 12.0) as writer:
        writer.add(np.zeros((48, 64, 3), np.uint8))
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "thesis.txt").write_text("do not delete")
    for words, sentence in (
        ([drive, "--out", tmp_path / "mine"], "is not the result of an earlier `crossfade adapt`"),
        ([tmp_path / "absent.mp4", "--out", tmp_path / "new"], "there is nothing at"),
        ([drive, "--out", tmp_path / "new", "--minutes", "0"], "'0' is not a number above 0"),
        ([drive, "--out", tmp_path / "new", "--model", tmp_path / "mine"], "is not a model folder"),
        ([drive, "--out", tmp_path / "mine", "--model", tmp_path / "mine"], "--model and --out are the same folder"),
        ([drive, "--out", tmp_path / "new", "--model", "street-dinov2"], "labels the videos that others learn from"),
        ([drive, "--out", tmp_path / "new", "--model", "street-dinov2-base"], "street-dinov2-base labels the videos"),
    ):
        assert main(["adapt", *map(str, words)]) == 2
        message = capsys.readouterr().err.strip()
        assert sentence in message
        assert "\n" not in message
    assert (tmp_path / "mine" / "thesis.txt").exists()


def test_train_prepares_pretrains_and_keeps_what_is_current(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    params = SMALLEST | {"adaptation": {"steps": 2, "batch": 2}}
    (tmp_path / "params.yaml").write_text(yaml.safe_dump(params, sort_keys=False))
    command = ["train", "--pair", "street", "--recipe", "stcl", "--device", "cpu", "--workers", "1"]
    assert main(command) == 0
    folder = Workspace().model("street", "stcl", 0)
    assert f"crossfade evaluate {folder} --pair street" in capsys.readouterr().out
    licenses = load_model(folder).description["licenses"]
    assert licenses == dict.fromkeys(("plain", "camera"), "rendered by crossfade, Apache-2.0")
    trained = times(tmp_path)
    assert len(trained) == 2
    assert main(command) == 0
    assert times(tmp_path) == trained
    params["adaptation"]["steps"] = 3
    (tmp_path / "params.yaml").write_text(yaml.safe_dump(params, sort_keys=False))
    assert main(command) == 0
    changed = {path for path, time in times(tmp_path).items() if trained[path] != time}
    assert changed == {path for path in trained if "pretrained" not in path.parts}
    assert load_model(folder).checkpoint["which"] == "step 3"
    assert main(["train", "--pair", "street", "--recipe", "stlc"]) == 2
    assert "did you mean 'stcl'?" in capsys.readouterr().err
