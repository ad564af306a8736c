"""`crossfade adapt --source`, whose student has a detail branch, and the commands that take its result."""

import shutil
from pathlib import Path

import numpy as np
import pytest
import torch
import yaml
from helpers.small_adaptation import make_small, part
from helpers.toy_lines import CLASSES, draw_lines, write_pan, write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.data.dataset import Domain, frame_to_tensor
from crossfade.data.label_space import OWN
from crossfade.data.manifest import Manifest
from crossfade.evaluation.config import EvaluationConfig
from crossfade.inference.together import last_labels, segment_places
from crossfade.labels.classes.class_list import typed_classes
from crossfade.media.video.reader import open_frames
from crossfade.methods import mean_teacher
from crossfade.models.checkpoint_io import published_tensors, save_model
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.starting_weights import with_classes
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation import compare
from crossfade.pipeline.adaptation.report import Findings, Report
from crossfade.pipeline.adaptation.result import keep_model
from crossfade.pipeline.adaptation.teaching import has_learned, open_lesson
from crossfade.pipeline.adaptation.write import as_control
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.run import Run
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import Answer, write_answers
from crossfade.teachers.overview import Understood
from crossfade.teachers.vote.count import Vote

pytestmark = pytest.mark.medium

SHAPE, MEMORY = (144, 192), "adapted/models/memory"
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
        assert adapt(folder, "--classes", *CLASSES, "--memory") == 0
    return folder


@pytest.fixture
def place(made, tmp_path, monkeypatch):
    """The folder of the video and the source; a copy of their result is in the current one."""
    monkeypatch.chdir(tmp_path)
    make_small(monkeypatch)
    shutil.copytree(made / "adapted", "adapted")
    return made


def changed(step):
    return part("adapted", step).joinpath("run.json").stat().st_mtime_ns


def test_the_size_follows_the_source_and_nothing_is_done_twice(place, capsys):
    before = [*map(changed, ("pretrained", "control", "adapted"))]
    assert adapt(place, "--classes", *CLASSES) == 0
    assert [*map(changed, ("pretrained", "control", "adapted"))] == before
    assert "frames are read at 160 by 120 pixels, because the source's labels show thin" in capsys.readouterr().out
    model, settings = cf.load_model("adapted"), yaml.safe_load(Path("adapted/settings.yaml").read_text())
    assert (model.config.frame.kind, model.size, model.network.frame.shrink) == ("detailed_vit", (120, 160), 2.5)
    assert {name: each["training"]["steps"] for name, each in settings["recipes"].items()} == {
        "control": 3,
        "adapted": 3,
    }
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


def test_the_control_is_the_source_model_and_can_be_kept(place, monkeypatch):
    out = Path("adapted")
    assert weights("adapted/models/source") == weights(part(out, "control")) != weights("adapted")
    assert "target" not in cf.load_model("adapted/models/source").description["trained_on"]
    assert Report.read(out).findings.agreement is None
    monkeypatch.setattr("crossfade.pipeline.adaptation.deliver.as_control", lambda *given: bolder(as_control(*given)))
    assert adapt(place, "--classes", *CLASSES, "--force") == 0
    page = (out / "index.html").read_text()
    assert "Where the two models differ most" in page
    assert "Shrunk: wire (from " in page
    assert keep_model(out, "source").kept == "source"
    assert weights("adapted") == weights("adapted/models/source")
    assert not open_lesson(out, "cpu").has_source_model  # so classes can be added
    assert main(["pick", "adapted", "--frames", "1", "--out", "picked"]) == 0
    assert main(["init", "project", "--from", "adapted"]) == 0


def test_a_sign_of_harm_keeps_the_source_model_unless_frames_are_labeled(place, monkeypatch, capsys):
    assert "is not known without labels. The folder holds the adapted model." in Report.read(Path("adapted")).summary
    monkeypatch.setattr(Findings, "favored", "source")
    assert main(["adapt", str(place / "pan.mp4"), "--out", "adapted", *OPTIONS]) == 0
    assert "a sign of harm, but its gain is not known. The folder holds the control." in capsys.readouterr().out
    assert weights("adapted") == weights("adapted/models/source")
    write_png(Path("few/pan_3.png"), draw_lines(0, SHAPE)[1])
    assert adapt(place, "--classes", *CLASSES, "--labels", "few") == 0
    assert weights("adapted") == weights("adapted/models/adapted")


@pytest.mark.parametrize(("other", "passes"), [("source", 1), ("adapted", 2)])
def test_both_models_share_a_pass_if_their_encoders_are_the_same(place, monkeypatch, other, passes):
    models = [cf.load_model(f"adapted/models/{which}").without_memory() for which in ("source", other)]
    bolder(models[1])
    clips, space = Manifest.load(part("adapted", "footage")), typed_classes(CLASSES).label_space(OWN)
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
    assert Manifest.load(part("large", "footage")).videos[0].size == cf.load_model("large").size == (528, 704)


def test_the_memory_draws_borders_between_key_frames_also_in_other_classes(place):
    model = cf.load_model(MEMORY)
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
    assert main(["export", MEMORY, "--out", "graph.onnx", *(["--int8", str(place / "pan.mp4")] * int8)]) == 0
    frames = [*open_frames(place / "pan.mp4")][:4]
    found = [[each.labels for each in cf.predict(cf.load_model(name), frames)] for name in (MEMORY, "graph.onnx")]
    assert np.mean(np.equal(*found)) > 0.99


def test_answers_reach_the_student_without_another_pretraining(place, monkeypatch):
    said, labels, before = [], Vote.labels, changed("pretrained")
    monkeypatch.setattr(Vote, "labels", lambda *given: said.append(given[1].answered) or labels(*given))
    line = Answer(video=str(place / "pan.mp4"), frame=0, seconds=0, x=0.1, y=0.5, label="wire", stroke=((0.9, 0.5),))
    write_answers(Path("adapted/answers.json"), [line])
    assert adapt(place, "--classes", *CLASSES) == 0
    assert changed("pretrained") == before
    assert min(each.max() for each in said) > 0
    assert [row[2:] for row in Understood.read(part("adapted", "teacher")).answers] == [(0.1, 0.5, 1)]
    assert has_learned(Path("adapted"), open_lesson(Path("adapted"), "cpu"))


@pytest.mark.parametrize(("source", "method"), [((), "mean_teacher"), (("--source", "none"), "frozen_head")])
def test_it_is_adapted_further_with_its_size_and_its_branch(place, source, method):
    assert adapt(place, "--model", "adapted", "--force", *source, out="further") == 0
    model = cf.load_model("further")
    assert (model.size, model.network.frame.shrink) == ((120, 160), 2.5)
    assert read_params(Path("further/params.yaml")).recipes["adapted"].method.name == method


def test_the_pretrained_student_has_its_say_in_the_verdict(place, monkeypatch):
    monkeypatch.setattr(Vote, "labels", lambda vote, *_: np.ones(vote.size, np.uint8))
    references, score = [], compare._mean_iou
    monkeypatch.setattr(compare, "_mean_iou", lambda *given: references.append(given[1]) or score(*given))
    assert adapt(place, "--model", "adapted", out="further") == 0
    assert (references[0] == 1).all()


def test_the_source_may_be_a_video_with_every_frame_labeled(place):
    write_pan(Path("sim/run.mp4"), SHAPE)
    for k in range(36):
        write_png(Path(f"sim/labels/run_{k}.png"), draw_lines(k, SHAPE)[1])
    shutil.copy(place / "pan.mp4", "pan.mp4")
    assert adapt(Path(), "--classes", *CLASSES, "--steps", "1", out="filmed") == 0
    assert len(Manifest.load(part("filmed", "source")).split("train")) == 36


def test_it_needs_a_source(place, capsys):
    assert adapt(place, "--classes", "fish", "--student", "dinov2-tuned", "--source", "none") == 2
    assert "give --source" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "flips"), [(["left wire"], {0.0}), (["wire", "--no-flip"], {0.0}), (["left wire", "--flip"], {0.5})]
)
def test_no_training_flips_classes_that_have_a_side(place, monkeypatch, capsys, words, flips):
    drawn, cut = set(), mean_teacher.zoomed_crops
    monkeypatch.setattr(mean_teacher, "zoomed_crops", lambda clip, config: drawn.add(config.flip) or cut(clip, config))
    assert adapt(place, "--classes", "background", *words, out="sided") == 0
    assert drawn == flips
    assert ("left wire, so no frame is flipped" in capsys.readouterr().out) == (len(words) == 1)


def coarse(folder):
    return frozen_vit(cf.load_model(folder).network)


def test_the_control_and_the_adaptation_change_the_encoder_and_the_memory_does_not(place):
    steps = part("adapted", "pretrained"), "adapted/models/source", "adapted", MEMORY
    *hashes, delivered = (module_hash(coarse(step).encoder) for step in steps)
    assert len({*hashes}) == 3
    assert delivered == hashes[-1]
    assert cf.load_model(MEMORY).network.memory is not None


def test_no_cache_serves_the_features_of_the_earlier_encoder(place):
    image = draw_lines(0, SHAPE)[0]
    before, after = (
        FeatureCache(coarse(step), Path("cache")).of(image) for step in ("adapted/models/source", "adapted")
    )
    assert not torch.equal(before, after)


@pytest.mark.parametrize("blocks", [0, 6])
def test_a_logged_model_leaves_out_only_an_encoder_that_is_frozen(place, blocks):
    model, space = cf.load_model("adapted"), read_params(Path("adapted/params.yaml")).pairs["own"].space
    frame = model.config.frame.model_copy(update={"pretrained": True, "trained_blocks": blocks})
    save_model(Path("saved"), model.network, model.config.model_copy(update={"frame": frame}), space, model.size)
    assert bool(published_tensors(Path("saved"))) == (blocks == 0)


def test_the_recipe_starts_from_the_source_model(place):
    params, folder = read_params(Path("adapted/params.yaml")), part("adapted", "pretrained")
    run = Run.adaptation(indexed_pair(Workspace("adapted"), params, "own"), params, "adapted", 0)
    assert module_hash(run.start.network) == weights(folder)
