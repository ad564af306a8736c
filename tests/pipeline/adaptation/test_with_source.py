"""`crossfade adapt --source`, whose student has a detail branch, and the commands that take its result."""

import shutil
from pathlib import Path

import numpy as np
import pytest
import torch
import yaml
from helpers.quick_adaptation import answer
from helpers.small_adaptation import make_small
from helpers.toy_lines import CLASSES, draw_lines, write_pan, write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import DownloadError
from crossfade.core.files import read_json, write_json, write_png
from crossfade.data.dataset import Domain, frame_to_tensor
from crossfade.data.label_space import OWN
from crossfade.data.manifest import Manifest
from crossfade.data.transforms import zoomed_crop
from crossfade.evaluation.config import EvaluationConfig
from crossfade.inference.together import last_labels, segment_places
from crossfade.labels.classes.class_list import typed_classes
from crossfade.media.video.reader import open_frames
from crossfade.models.checkpoint_io import published_tensors, save_model
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.starting_weights import with_classes
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation import start
from crossfade.pipeline.adaptation.layout import ResultWorkspace
from crossfade.pipeline.adaptation.report import Findings, Report
from crossfade.pipeline.adaptation.result import open_review, take_review
from crossfade.pipeline.adaptation.teaching import has_learned, open_lesson
from crossfade.pipeline.adaptation.write import as_pretrained
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.run import Run
from crossfade.review.predictions import PREDICTIONS, Predictions
from crossfade.teachers.answers.file import Answer, write_answers
from crossfade.teachers.overview import Understood
from crossfade.teachers.vote.count import Vote

pytestmark = pytest.mark.medium

SHAPE = (144, 192)
OPTIONS = ["--device", "cpu", "--workers", "1", "--steps", "3"]


def adapt(place, *more, out="adapted"):
    return main(["adapt", str(place / "pan.mp4"), "--source", str(place / "sim"), "--out", out, *OPTIONS, *more])


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    folder = tmp_path_factory.mktemp("place")
    write_pan(folder / "pan.mp4", SHAPE)
    write_source(folder / "sim", (160, 120))
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch)
        assert adapt(folder, "--classes", *CLASSES) == 0
    return folder


@pytest.fixture
def place(made, tmp_path, monkeypatch):
    """The folder of the video and the source; a copy of their result is in the current one."""
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    shutil.copytree(made / "adapted", "adapted")
    return made


def changed(step):
    return Path(f"adapted/.work/{step}/run.json").stat().st_mtime_ns


def test_the_size_follows_the_source_and_nothing_is_done_twice(place, capsys):
    before = [*map(changed, ("pretrained", "student"))]
    assert adapt(place, "--classes", *CLASSES) == 0
    assert [*map(changed, ("pretrained", "student"))] == before
    assert "frames are read at 160 by 120 pixels, because the source's labels show thin" in capsys.readouterr().out
    model, settings = cf.load_model("adapted"), yaml.safe_load(Path("adapted/settings.yaml").read_text())
    assert (model.config.frame.kind, model.size, model.network.frame.shrink) == ("detailed_vit", (120, 160), 2.5)
    assert (settings["recipe"], settings["pretraining"]["training"]["steps"]) == ("tuned_mean_teacher", 3)
    assert cf.load_model("adapted/models/teacher").size == (48, 64)


@torch.no_grad()
def bolder(model):
    """Make a model draw wires, which it does not after three steps."""
    frame = model.network.frame
    ground, wire = frame(frame_to_tensor(draw_lines(50, SHAPE, 3, 0.8)[0], model.size)[1]).logits[0]
    frame.detail.classifier.bias[1] += (ground - wire).quantile(0.3)
    return model


def weights(folder):
    return module_hash(cf.load_model(folder).network)


def test_the_pretrained_student_is_the_source_model_and_a_review_can_keep_it(place, monkeypatch):
    out = Path("adapted")
    assert weights("adapted/models/source") == weights("adapted/.work/pretrained") != weights("adapted")
    assert "target" not in cf.load_model("adapted/models/source").description["trained_on"]
    assert Report.read(out).findings.agreement is None
    monkeypatch.setattr(
        "crossfade.pipeline.adaptation.adapt.as_pretrained", lambda *given: bolder(as_pretrained(*given))
    )
    assert adapt(place, "--classes", *CLASSES, "--force") == 0
    page = (out / "index.html").read_text()
    assert "Where the two models differ most" in page
    assert "Shrunk: wire (from " in page
    answer(review := open_review(out), 40, siding_with=1)
    assert take_review(out, review).kept == "source"
    assert weights("adapted") == weights("adapted/models/source")
    assert not open_lesson(out, "cpu").has_source_model  # so classes can be added
    assert main(["pick", "adapted", "--frames", "1", "--out", "picked"]) == 0
    assert main(["init", "project", "--from", "adapted"]) == 0


def test_a_sign_of_harm_keeps_the_source_model_unless_frames_are_labeled(place, monkeypatch, capsys):
    assert "is not known without labels. The folder holds the adapted model." in Report.read(Path("adapted")).summary
    monkeypatch.setattr(Findings, "favored", "source")
    assert main(["adapt", str(place / "pan.mp4"), "--out", "adapted", *OPTIONS]) == 0
    assert "a sign of harm, but its gain is not known. The folder holds the source model." in capsys.readouterr().out
    assert weights("adapted") == weights("adapted/models/source")
    write_png(Path("few/pan_3.png"), draw_lines(0, SHAPE)[1])
    assert adapt(place, "--classes", *CLASSES, "--labels", "few") == 0
    assert weights("adapted") == weights("adapted/models/adapted")


@pytest.mark.parametrize(("other", "passes"), [("source", 1), ("adapted", 2)])
def test_both_models_share_a_pass_if_their_encoders_are_the_same(place, monkeypatch, other, passes):
    models = [cf.load_model(f"adapted/models/{which}").without_memory() for which in ("source", other)]
    bolder(models[1])
    clips, space = Manifest.load(Path("adapted/.work/footage")), typed_classes(CLASSES).label_space(OWN)
    domain, calls, encode = Domain(clips, None, space, models[0].size, ("val",)), [], FrozenViT.encode
    alone = [last_labels(model, [domain.image(domain.videos[0], 1)], "cpu") for model in models]
    monkeypatch.setattr(FrozenViT, "encode", lambda *given: calls.append(1) or encode(*given))
    assert np.array_equal(segment_places(models, domain, [(domain.videos[0], 1)], "cpu")[:, 0], alone)
    assert not np.array_equal(*alone)
    assert len(calls) == passes


def test_a_given_size_holds_for_the_stored_frames_too(place):
    write_pan(Path("pan.mp4"), (576, 768), frames=24)
    shutil.copytree(place / "sim", "sim")
    assert adapt(Path(), "--classes", *CLASSES, "--size", "528", "704", "--steps", "1", out="large") == 0
    assert Manifest.load(Path("large/.work/footage")).videos[0].size == cf.load_model("large").size == (528, 704)


def test_the_memory_draws_borders_between_key_frames_also_in_other_classes(place):
    model = cf.load_model("adapted")
    swapped = with_classes(model, typed_classes(CLASSES[::-1]).label_space(OWN))
    streams = [EvaluationConfig().stream(network) for network in (model.network, swapped)]
    frame = torch.rand(1, 3, *model.size)
    with torch.no_grad():
        for _ in range(2):
            own, other = (stream.step(frame, None) for stream in streams)
    assert (streams[0].read, own.shape[-2:]) == (0, (64, 80))
    torch.testing.assert_close(own.flip(1), other)


@pytest.mark.parametrize("int8", [False, True])
def test_its_graphs_give_its_labels(place, int8):
    assert main(["export", "adapted", "--out", "graph.onnx", *(["--int8", str(place / "pan.mp4")] * int8)]) == 0
    frames = [*open_frames(place / "pan.mp4")][:4]
    found = [[each.labels for each in cf.predict(cf.load_model(name), frames)] for name in ("adapted", "graph.onnx")]
    assert np.mean(np.equal(*found)) > 0.99


def test_answers_reach_the_student_without_another_pretraining(place, monkeypatch):
    said, labels, before = [], Vote.labels, changed("pretrained")
    monkeypatch.setattr(Vote, "labels", lambda *given: said.append(given[1].answered) or labels(*given))
    line = Answer(video=str(place / "pan.mp4"), frame=0, seconds=0, x=0.1, y=0.5, label="wire", stroke=((0.9, 0.5),))
    write_answers(Path("adapted/answers.json"), [line])
    assert adapt(place, "--classes", *CLASSES) == 0
    assert changed("pretrained") == before
    assert min(each.max() for each in said) > 0
    assert [row[2:] for row in Understood.read(Path("adapted/.work/teacher")).answers] == [(0.1, 0.5, 1)]
    assert has_learned(Path("adapted"), open_lesson(Path("adapted"), "cpu"))


@pytest.mark.parametrize(("source", "recipe"), [((), "tuned_mean_teacher"), (("--source", "none"), "dinov2_head")])
def test_it_is_adapted_further_with_its_size_and_its_branch(place, source, recipe):
    assert adapt(place, "--model", "adapted", "--force", *source, out="further") == 0
    model = cf.load_model("further")
    assert (model.size, model.network.frame.shrink) == ((120, 160), 2.5)
    assert model.description["trained_on"]["recipe"] == recipe


def test_the_pretrained_student_has_its_say_in_the_verdict(place, monkeypatch):
    monkeypatch.setattr(Vote, "winners", lambda vote, *_: np.ones(vote.size))
    assert adapt(place, "--model", "adapted", out="further") == 0
    assert (Predictions.load(Path("further") / PREDICTIONS).teacher == 1).all()


def test_the_source_may_be_a_video_with_every_frame_labeled(place):
    write_pan(Path("sim/run.mp4"), SHAPE)
    for k in range(36):
        write_png(Path(f"sim/labels/run_{k}.png"), draw_lines(k, SHAPE)[1])
    shutil.copy(place / "pan.mp4", "pan.mp4")
    assert adapt(Path(), "--classes", *CLASSES, "--steps", "1", out="filmed") == 0
    assert len(Manifest.load(Path("filmed/.work/source")).split("train")) == 36


def test_it_needs_a_source(place, capsys):
    assert adapt(place, "--classes", "fish", "--student", "dinov2-detail", "--source", "none") == 2
    assert "give --source" in capsys.readouterr().err


def test_without_a_connection_the_street_model_takes_its_place(monkeypatch, caplog):
    def offline(name, load=start.load_named_model):
        if name != start.DEFAULT_MODEL:
            raise DownloadError("there is no connection")
        return load(name)

    monkeypatch.setattr(start, "load_named_model", offline)
    assert start.Start.of(None, {}, None, None, has_source=True).student is None
    assert "street-lite0 is trained in place of the student on DINOv2" in caplog.text


@pytest.mark.parametrize(
    ("words", "flips"), [(["left wire"], {0.0}), (["wire", "--no-flip"], {0.0}), (["left wire", "--flip"], {0.5})]
)
def test_no_training_flips_classes_that_have_a_side(place, monkeypatch, capsys, words, flips):
    drawn, draw = set(), zoomed_crop.draw_placement
    monkeypatch.setattr(
        zoomed_crop, "draw_placement", lambda clip, config: drawn.add(config.flip) or draw(clip, config)
    )
    assert adapt(place, "--classes", "background", *words, out="sided") == 0
    assert drawn == flips
    assert ("left wire, so no frame is flipped" in capsys.readouterr().out) == (len(words) == 1)


def coarse(step):
    return frozen_vit(cf.load_model(f"adapted/{step}").network)


def test_the_candidate_and_the_adaptation_change_the_encoder_and_the_memory_does_not(place):
    steps = ".work/pretrained", ".work/candidates/recolored", ".work/student", ""
    *hashes, delivered = (module_hash(coarse(step).encoder) for step in steps)
    assert len({*hashes}) == 3
    assert delivered == hashes[-1]
    assert cf.load_model("adapted").network.memory is not None


def test_no_cache_serves_the_features_of_the_earlier_encoder(place):
    image = draw_lines(0, SHAPE)[0]
    before, after = (FeatureCache(coarse(step), Path("cache")).of(image) for step in ("models/source", ""))
    assert not torch.equal(before, after)


@pytest.mark.parametrize("blocks", [0, 6])
def test_a_logged_model_leaves_out_only_an_encoder_that_is_frozen(place, blocks):
    model, space = cf.load_model("adapted"), read_params(Path("adapted/.work/params.yaml")).pairs["own"].space
    frame = model.config.frame.model_copy(update={"pretrained": True, "trained_blocks": blocks})
    save_model(Path("saved"), model.network, model.config.model_copy(update={"frame": frame}), space, model.size)
    assert bool(published_tensors(Path("saved"))) == (blocks == 0)


@pytest.mark.parametrize(("best", "step"), [("source_model", "pretrained"), ("recolored", "candidates/recolored")])
def test_the_vote_gives_the_start_and_the_anchor(place, best, step):
    work = ResultWorkspace("adapted/.work")
    file, params = work.root / "labels/labels.json", read_params(work.root / "params.yaml")
    write_json(file, read_json(file) | {"best_student": best, "teacher_share": 0.125})
    run = Run.adaptation(indexed_pair(work, params, "own"), params, "tuned_mean_teacher", 0)
    assert module_hash(run.start.network) == module_hash(cf.load_model(work.root / step).network)
    assert run.method.anchor == 0.125


@pytest.mark.slow
def test_a_result_keeps_its_frozen_student_even_if_nobody_has_named_it(place):
    assert adapt(place, "--classes", *CLASSES, "--student", "dinov2-detail", "--force", out="frozen") == 0
    before = weights("frozen")
    assert adapt(place, "--classes", *CLASSES, "--force", out="frozen") == 0
    assert weights("frozen") == before
    assert adapt(place, "--model", "frozen", "--force", out="further") == 0
    assert cf.load_model("further").description["trained_on"]["recipe"] == "detail_stcl"
