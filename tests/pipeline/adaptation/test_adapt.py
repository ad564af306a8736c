"""`crossfade adapt` in its smallest form: results, reuse of finished work, budgets, and the user's own data."""

import json
import runpy
import shutil
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import cv2
import numpy as np
import pytest
import torch
from helpers.shallow import shorten_resnet
from helpers.small_adaptation import finished_steps, make_small, part, write_pan

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import DownloadError, UserError
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Manifest
from crossfade.datasets import prepare_data_set
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation import deliver
from crossfade.pipeline.adaptation.compare import judge
from crossfade.pipeline.adaptation.footage import moment_of
from crossfade.pipeline.adaptation.page import write_before_after
from crossfade.pipeline.adaptation.report import Findings, Report
from crossfade.pipeline.adaptation.verdict import Verdict
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import ANSWERS, Answer, read_answers, write_answers
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.teach import load_fitted
from crossfade.training.trainer import Trainer

pytestmark = [pytest.mark.slow, pytest.mark.long]

ROOT = Path(__file__).resolve().parents[3]
ADAPT = ["adapt", "drive.mp4", "--out", "adapted", "--device", "cpu", "--workers", "1"]
EXTRAS = ("dvc", "prefect", "mlflow")
"""What a plain installation lacks, with which a model is adapted all the same."""


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """A folder with drive.mp4, three seconds long, and a model adapted to it."""
    folder = tmp_path_factory.mktemp("place")
    write_pan(folder / "drive.mp4", 36)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch, whole=True)
        for name in {*EXTRAS, *(name for name in sys.modules if name.partition(".")[0] in EXTRAS)}:
            patch.setitem(sys.modules, name, None)
        assert main([*ADAPT, "--force", "--source", "rendered-streets"]) == 0
    return folder


@pytest.fixture
def out(place, tmp_path, monkeypatch):
    """A copy of the result, in the current folder, beside a link to the video."""
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    monkeypatch.setattr(sys.modules[__name__], "ADAPT", ["adapt", str(place / "drive.mp4"), *ADAPT[2:]])
    Path("drive.mp4").symlink_to(place / "drive.mp4")
    return shutil.copytree(place / "adapted", tmp_path / "adapted")


def times(out):
    """When each step has last finished."""
    return finished_steps(out)


def repeated(out, *words):
    """The steps that run again with further options."""
    before = times(out)
    assert main([*ADAPT, "--force", *words]) == 0
    return {name for name, time in times(out).items() if before.get(name) != time}


def weights(folder):
    return module_hash(load_model(folder).network)


def test_adapt_writes_a_model_and_resumes(out, capsys):
    assert set(times(out)) == {"footage", "source", "teacher", "labels", "adapted"}
    assert repeated(out) == set()
    assert "crossfade predict VIDEO --model adapted" in capsys.readouterr().out
    page = (out / "index.html").read_text()
    assert "the folder holds it. The gain in mIoU is not checked." in page
    assert "read 36 frames of 1 video," in page
    assert "test_vit has labeled 4 frames, and optical flow has warped the labels onto" in page
    assert "data:video/mp4" in page
    model = load_model(out)
    assert (model.label_space, model.size, model.checkpoint["which"]) == ("cityscapes19", (48, 64), "step 4")
    assert model.steady
    video = open_frames(out / "before_after.mp4")
    assert len(list(video)) == 24  # three seconds
    assert video.rate == pytest.approx(8.0)
    card = (out / "README.md").read_text()
    assert "drive.mp4, without labels" in card
    assert "rendered streets, with labels" in card
    assert "rendered by crossfade" in card


def test_smoothing_alone_is_no_difference_between_two_models(out):
    model = load_model(out)
    shown = write_before_after(Path("drive.mp4"), model.with_steady(False), model, Path("both.mp4"), "cpu")
    assert shown.flicker[0] == shown.flicker[1] > 0
    assert all(before == after for before, after in shown.shares.values())
    page = (out / "index.html").read_text()
    assert "flicker, both smoothed" in page
    assert "Both models run with temporal smoothing." in page


def test_the_rendered_source_is_not_called_the_users_labels(out):
    origins = load_model(out / "models/teacher").description["learned_from"]
    assert origins["road"] == "rendered streets"


def test_promote_compares_two_models_as_adapt_does(out):
    pair = indexed_pair(Workspace(out), read_params(out / "params.yaml"), "own")
    teacher = load_fitted(
        part(out, "teacher"), TeacherContext(pair.label_space, out, part(out, "cache"), torch.device("cpu"))
    )
    before, after = (load_model(out / "models" / which) for which in ("source", "adapted"))
    verdict = judge(before, after, teacher, pair.evaluation, source_pixels=pair.class_pixels, target=pair.target)
    assert verdict == Report.read(out).verdict
    assert verdict.reasons[0].startswith("agreement with the teacher on held-out frames goes from")


def test_without_the_extras_all_stages_have_run(out):
    assert weights(part(out, "adapted")) == weights(out) != module_hash(cf.load_model("street-lite0").network)
    assert (out / "artifacts/reports/own/index.html").is_file()
    assert not any((out / name).exists() for name in ("dvc.lock", "mlflow.db"))


def test_within_a_stage_of_the_user_the_result_is_a_plain_folder(out, monkeypatch):
    """DVC would record a project as an empty output."""
    monkeypatch.setenv("DVC_STAGE", "mine")
    assert main([*ADAPT, "--out", "plain", "--force"]) == 0
    assert cf.load_model("plain").classes == cf.load_model(out).classes
    assert not [*Path("plain").glob("*dvc*"), *Path("plain").rglob("*.ckpt")]


def test_a_result_that_git_ignores_gets_a_repository_and_keeps_the_users_files(out):
    subprocess.run(["git", "init", "-q"], check=True)
    Path(".gitignore").write_text("runs/\n")
    Path("runs/first").mkdir(parents=True)
    Path("runs/first/.gitignore").write_text("mine\n")
    assert main([*ADAPT, "--out", "runs/first", "--force"]) == 0
    assert Path("runs/first/.gitignore").read_text() == "mine\n"
    assert Path("runs/first/.git").is_dir()


def test_an_edited_plan_is_kept_beside_the_new_one(out, caplog):
    planned = (out / "params.yaml").read_text()
    repeated(out, "--steps", "3")
    assert not (out / "params.yaml.bak").exists()
    (out / "params.yaml").write_text(mine := planned.replace("seeds: [0]", "seeds: [0, 1]"))
    repeated(out, "--steps", "4")
    assert [(out / name).read_text() for name in ("params.yaml", "params.yaml.bak")] == [planned, mine]
    assert "is planned anew" in caplog.text


def test_rendered_streets_join_only_if_they_are_named(out, capsys):
    assert main([*ADAPT[:2], "--out", "bare", *ADAPT[4:]]) == 0
    params = read_params(Path("bare/params.yaml"))
    assert (params.pairs["own"].source, params.teachers["dinov2"].towns) == ("none", 0)
    assert "--source rendered-streets mixes" in capsys.readouterr().out


def test_steps_take_the_place_of_minutes(out):
    four = weights(out)
    assert repeated(out, "--steps", "3", "--minutes", "0.0001") == {"adapted"}
    assert load_model(out).checkpoint["which"] == "step 3"
    assert repeated(out, "--steps", "4") == {"adapted"}
    assert weights(out) == four


def test_a_teacher_that_is_fitted_again_reads_no_frame_again(out):
    features = {path: path.stat().st_mtime_ns for path in part(out, "cache").glob("features/*")}
    assert len(features) == 3 + 4 + 3  # of the source, the target, and the held-out clip
    shutil.rmtree(part(out, "teacher"))
    assert repeated(out) == {"teacher"}
    assert {path: path.stat().st_mtime_ns for path in part(out, "cache").glob("features/*")} == features


def test_the_verdict_sees_no_frame_that_was_trained_on(out, monkeypatch):
    seen, compare = {}, deliver.compare

    def compared(before, after, fitted, project, *more):
        domains = {"target": project.pair.target, "held_out": project.pair.evaluation}
        seen.update({name: {video.name for video in domain.videos} for name, domain in domains.items()})
        return compare(before, after, fitted, project, *more)

    monkeypatch.setattr(deliver, "compare", compared)
    assert main(ADAPT) == 0
    assert seen["held_out"]
    assert seen["held_out"].isdisjoint(seen["target"])


def test_clips_of_every_video_are_held_out(out, place):
    shutil.copy(place / "drive.mp4", "second.mp4")
    planned = read_params(out / "params.yaml").data_sets["footage"]
    footage = planned.model_copy(update={"videos": (str(place / "drive.mp4"), "second.mp4"), "validation": 0.2})
    clips = prepare_data_set(footage, Path("footage"))
    assert [video.name for video in clips.split("val")] == ["000-000028", "000-000032", "001-000028", "001-000032"]


def test_the_source_model_is_kept_unless_an_adapted_one_is_better(out, monkeypatch, capsys):
    monkeypatch.setattr(Findings, "verdict", Verdict.without_labels(-3.0, ("it agrees less",)))
    assert main(ADAPT) == 0
    assert (
        "The adapted model agrees less with the teacher than the source model does, so the folder holds the source "
        "model. The gain in mIoU is not checked."
    ) in capsys.readouterr().out
    kept, start = load_model(out), cf.load_model("street-lite0")
    assert (module_hash(kept.network), kept.size, kept.steady) == (module_hash(start.network), (36, 48), False)


def test_the_minutes_scale_the_steps(out, place, capsys):
    """By way of examples/adapt_footage.py."""
    runpy.run_path(str(ROOT / "examples/adapt_footage.py"))["main"]("adapted", "0.0001", str(place / "drive.mp4"))
    assert "mean confidence on" in capsys.readouterr().out
    assert json.loads((part(out, "adapted").joinpath("run.json")).read_text())["parameters"]["training"]["steps"] == 1


def test_labeled_frames_reach_teacher_and_student(out, monkeypatch):
    Path("labels").mkdir()
    cv2.imwrite("labels/drive_5.png", np.full((72, 96), 13, np.uint8))
    domains, fit = [], Trainer.fit
    monkeypatch.setattr(Trainer, "fit", lambda *given: domains.append(given[2]) or fit(*given))
    assert repeated(out, "--labels", "labels", "--steps", "2") == {"footage", "teacher", "labels", "adapted"}
    few = domains[-1].source.target
    ((video, k),) = [(video, k) for video in few.videos for k, frame in enumerate(video.frames) if frame.label]
    assert (few.label_of(video, k) == 13).all()
    assert "with the labels of a few frames" in (part(out, "teacher").joinpath("README.md")).read_text()


def test_a_source_of_ones_own_teaches_classes_that_no_street_has(out):
    for kind in ("images", "labels"):
        Path("sim", kind).mkdir(parents=True)
    for k in range(3):
        ids = np.roll(np.repeat([[0, 1]], 32, 1).repeat(48, 0).astype(np.uint8), 8 * k, 1)
        cv2.imwrite(f"sim/images/{k}.png", np.dstack([200 * ids] * 3))
        cv2.imwrite(f"sim/labels/{k}.png", ids)
    module, about = torch.nn.Conv2d(3, 2, 1), {"classes": ["slag", "melt"], "size": (48, 64), "mean": [0.5] * 3}
    with pytest.raises(UserError, match="nothing can teach the classes c1, c2: give labeled images by --source"):
        cf.adapt(module, "drive.mp4", out="melt", **about | {"classes": ["c1", "c2"]})
    adapted = cf.adapt(module, "drive.mp4", out="melt", source="sim", steps=2, force=True, device="cpu", **about)
    assert not torch.equal(adapted.model.weight, module.weight)
    assert load_model(part("melt", "teacher")).classes == ("slag", "melt")
    assert not part("melt", "cache").joinpath("streets").exists()
    about["mean"] = [0.1] * 3  # the same weights with other colors are another model
    again = cf.adapt(module, "drive.mp4", out="melt", source="sim", steps=2, force=True, device="cpu", **about)
    assert not torch.equal(again.model.weight, adapted.model.weight)


def test_answers_teach_without_new_features_and_are_marked_when_the_model_is_written(out, monkeypatch, caplog):
    moment = moment_of((Manifest.load(part(out, "footage")).split("val")[0], 0), [Path(ADAPT[1])])
    point = {"video": moment.video, "frame": 0, "seconds": moment.seconds, "x": 0.5, "y": 0.5}
    write_answers(out / ANSWERS, [Answer(**point, label=label) for label in ("sky", None, "no such class")])
    features, weights = (
        set(part(out, "cache").glob("features/*")),
        module_hash(load_model(part(out, "teacher")).network),
    )
    with monkeypatch.context() as patch:
        patch.setattr(Trainer, "fit", Mock(side_effect=UserError("interrupted")))
        assert main(ADAPT) != 0
    assert not any(answer.taught for answer in read_answers(out / ANSWERS))
    assert repeated(out) == {"adapted"}
    assert [answer.taught for answer in read_answers(out / ANSWERS)] == [True, False, False]
    assert module_hash(load_model(part(out, "teacher")).network) != weights
    assert set(part(out, "cache").glob("features/*")) == features
    assert "1 answers are not used" in caplog.text


def test_a_stream_is_refused_without_its_password(out, capsys):
    assert main(["adapt", "rtsp://ann:secret@127.0.0.1/live?token=secret", "--out", "other"]) != 0
    error = capsys.readouterr().err
    assert "is a stream" in error
    assert "secret" not in error


def test_another_teacher_and_no_source(out):
    assert repeated(out, "--teacher", "street-lite0", "--source", "none") == {"teacher", "labels", "adapted"}
    page = (out / "index.html").read_text()
    assert "street-lite0 has labeled 4 frames" in page
    assert "No source was mixed in" in page


def test_a_failed_download_stops_the_adaptation_and_keeps_the_model(out, monkeypatch, capsys):
    before = weights(out)
    monkeypatch.setattr(FoundationTeacher, "fit", Mock(side_effect=DownloadError("there is no connection")))
    assert main([*ADAPT, "--seed", "2"]) == 2
    assert "there is no connection" in capsys.readouterr().err
    assert weights(out) == before


def test_the_source_model_gives_its_classes_and_its_size(out, monkeypatch):
    """Here one with 11 classes and a temporal module, whose clips STCL mixes."""
    space, size = load_label_space("camvid11"), (48, 64)
    shorten_resnet(monkeypatch, 1)
    network = VideoNetworkConfig(frame=FrameModelConfig(kind="deeplab_v2", pretrained=False), temporal="fusion")
    save_model(Path("mine"), build_video_network(network, 11), network, space, size)
    repeated(out, "--model", "mine", "--steps", "2")
    params = read_params(out / "params.yaml")
    pair, training = params.pairs["own"], params.training_of("adapted")
    assert (pair.space, pair.size, training.crop) == (space, size, (36, 48))
    assert training.optimizer.frozen_stride == 4  # the plan has 8, which this network does not have
    assert (load_model(out).classes, load_model(out).config.temporal.kind) == (space.classes, "fusion")


def test_footage_is_refused_before_a_town_is_rendered(out, tmp_path, capsys):
    frames = list(open_frames(Path("drive.mp4")))
    with VideoWriter(tmp_path / "short.mp4", 12.0) as writer:
        for frame in frames[:4]:
            writer.add(frame)
    assert main(["adapt", "short.mp4", "--out", "short", "--source", "rendered-streets", "--device", "cpu"]) == 2
    assert not part("short", "source").exists()
    assert "short.mp4 is too short: 6 frames without a cut are needed" in capsys.readouterr().err


def test_adapt_refuses_unusable_inputs(out, capsys):
    Path("mine").mkdir()
    Path("mine/thesis.txt").write_text("do not delete")
    for words, sentence in (
        ("drive.mp4 --out mine", "is not the result of an earlier `crossfade adapt`"),
        ("adapted --out adapted", "is both the footage and --out"),
        ("absent.mp4 --out new", "there is nothing at"),
        ("drive.mp4 --out new --minutes 0", "'0' is not a number above 0"),
        ("drive.mp4 --out new --model mine", "is not a model folder"),
        ("drive.mp4 --out mine --model mine", "--model and --out are the same folder"),
        ("drive.mp4 --out new --teacher dinov2-bas", "if it is none of dinov2-small, dinov2-base, dinov2-large"),
        ("drive.mp4 --out new --source absent", "--source"),
        ("drive.mp4 --out new --labels absent", "--labels"),
        ("drive.mp4 --out new --memory", "only a student on DINOv2 can have a memory"),
        ("drive.mp4 --out new --classes reef fish --source rendered-streets", "fewer than half of the classes"),
    ):
        assert main(["adapt", *words.split()]) == 2
        message = capsys.readouterr().err.strip()
        assert sentence in message
        assert "\n" not in message
    assert Path("mine/thesis.txt").exists()
    assert not Path("new").exists()
