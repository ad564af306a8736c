"""`--distill`: a small network learns the adapted model's masks, in a result and in a project."""

from pathlib import Path

import pytest
import torch
from helpers.quick_adaptation import make_quick, pan, write_video
from helpers.small_adaptation import part
from helpers.toy_lines import draw_lines, write_source

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.evaluation.report import read_results
from crossfade.evaluation.report.speed_figure import speed_caption
from crossfade.evaluation.tradeoff import Tradeoff
from crossfade.models.factory import build_video_network
from crossfade.models.weight_files import module_hash
from crossfade.pipeline import compare, fit
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.select import labeled_frames
from crossfade.training.config import Runtime
from crossfade.training.trainer import Trainer

pytestmark = [pytest.mark.slow, pytest.mark.long]

NAMES, SMALL = ("--classes", "water", "reef", "fish", "--steps", "3"), "mine/models/distilled"


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    make_quick(monkeypatch)
    for week in (1, 2):
        write_video(f"week{week}.mp4", pan(week, 24))


def adapt(*words):
    assert main(["adapt", *words, "--out", "mine", "--device", "cpu", "--workers", "1"]) == 0


def weights(model):
    return module_hash(cf.load_model(model).network)


def untrained():
    """The small network as its training has started."""
    params = read_params(Path("mine/params.yaml"))
    torch.manual_seed(0)
    return build_video_network(params.network_of("distilled").model, len(params.pairs["own"].space.classes))


def test_a_finished_result_gets_a_small_model_which_follows_new_footage_until_it_is_dropped(capsys):
    adapt("week1.mp4", *NAMES)
    trained = part("mine", "adapted").joinpath("run.json").read_bytes()
    adapt("week1.mp4", "--distill")
    assert part("mine", "adapted").joinpath("run.json").read_bytes() == trained
    for said in (capsys.readouterr().out, Path("mine/index.html").read_text()):
        assert "The IoU between their masks" in said
    large, small, first = cf.load_model("mine"), cf.load_model(SMALL), weights(SMALL)
    assert (small.classes, small.colors.tolist(), small.network.memory) == (large.classes, large.colors.tolist(), None)
    before, after = untrained().state_dict(), small.network.state_dict()
    moved = {(".encoder." in key, "running" in key) for key in before if not before[key].equal(after[key])}
    assert moved == {(True, False), (False, False), (False, True)}, "all but the encoder's statistics"
    assert main(["predict", "week2.mp4", "--model", SMALL, "--labels", "masks"]) == 0
    adapt("week2.mp4", *NAMES)
    assert weights(SMALL) != first
    adapt("week2.mp4", "--no-distill")
    assert not Path(SMALL).exists()


def test_a_project_from_the_result_trains_the_same_small_model_at_its_own_size(monkeypatch):
    adapt("week1.mp4", *NAMES, "--size", "96", "128", "--distill")
    assert cf.load_model(SMALL).size == (64, 96)
    assert main(["init", "project", "--from", "mine"]) == 0
    place, params = Workspace(Path("project")), read_params(Path("project/params.yaml"))
    assert [*params.networks] == ["student"]
    assert weights(train_recipe(place, params, "own", "distilled", 0, Runtime(device="cpu"))) == weights(SMALL)
    assert "The IoU between their masks" in score(place, params, "own", "distilled", 0, "cpu")
    monkeypatch.setattr(compare, "read_results", lambda pair, folder, **_: read_results(pair, folder, ["distilled"]))
    comparison = compare.read_comparison(place, params, "own")
    assert "The recipe distilled reads 64×96." in speed_caption(comparison)
    note = comparison.notes[-1]
    assert note.startswith("distilled, seed 0: ")
    assert "The IoU between their masks" in note


@pytest.fixture
def truth():
    """Writes photos, and returns the label of the first."""
    for k in range(8):
        write_png(Path(f"photos/{k}.png"), draw_lines(20 + k, (72, 96))[0])
    write_png(Path("labels/0.png"), label := draw_lines(20, (72, 96))[1])
    return label


@pytest.mark.usefixtures("truth")
@pytest.mark.parametrize("student", [(), ("--student", "dinov2-small")])
def test_the_small_model_learns_from_the_source_and_a_labeled_frame_too(monkeypatch, student):
    write_source(Path("sim"), (72, 96))
    Path("sim/classes.txt").write_text("background\nwire\n")
    trained, train = [], Trainer.fit
    monkeypatch.setattr(Trainer, "fit", lambda *arguments: trained.append(arguments[1:3]) or train(*arguments))
    adapt("photos", "--source", "sim", "--labels", "labels", "--steps", "2", "--distill", *student)
    method, domains = trained[-1]
    assert (method.config.name, method.source_needs.labels, method.config.shapes) == ("etc", True, 0)
    assert len(labeled_frames(domains.source.target)) == 1 < len(labeled_frames(domains.source.source))
    assert weights(SMALL) != module_hash(untrained())


def test_without_a_source_a_labeled_frame_replaces_the_large_models_mask(truth, monkeypatch):
    taught, overrule = [], fit.overrule_labels

    def recorded(*arguments):
        domain = overrule(*arguments)
        taught.extend(domain.at(truth.shape).label_of(*place) for place in labeled_frames(domain))
        return domain

    monkeypatch.setattr(fit, "overrule_labels", recorded)
    whole = "--size", *map(str, truth.shape)  # a smaller one would lose the wires
    adapt("photos", "--classes", "background", "wire", "--labels", "labels", "--steps", "2", "--distill", *whole)
    assert len(taught) > 1
    assert sum((ids & truth).sum() / (ids | truth).sum() > 0.6 for ids in taught) == 1
    assert cf.load_model(SMALL).classes == cf.load_model("mine").classes
    assert weights(SMALL) != module_hash(untrained())


def test_for_a_street_the_small_model_starts_from_the_bundled_one():
    adapt("week1.mp4", "--classes", "road", "car", "sky", "--steps", "2", "--distill")
    small = cf.load_model(SMALL)
    assert small.classes == cf.load_model("mine").classes
    assert small.description["trained_on"]["initial_weights"] == "model street-lite0"


def test_a_lost_class_and_one_that_was_not_compared_are_named():
    speeds, ious, lost, absent = Tradeoff(8, {"water": 0.9, "fish": 0.2, "diver": None}, (5.0, 40.0)).sentences()
    assert "distilled model segments 40.0 frames a second, and the adapted one 5.0" in speeds
    assert ious.endswith("water 90%, fish 20%. In new scenes, it can be far lower.")
    assert lost.startswith("The distilled model loses fish:")
    assert absent.endswith(": diver.")
