"""`crossfade evaluate` prints and writes the results of `evaluate`; user errors are one sentence."""

import json
from dataclasses import replace

import pytest
import torch
import yaml
from helpers.golden_rule import key_list, synthetic
from helpers.toy_video import video_on_disk, write_optical_flow

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.dataset import Domain
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Manifest
from crossfade.evaluation.evaluator import evaluate
from crossfade.media.images import read_image
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.pipeline.config.schema import Pair, read_params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.prepare import _inputs, _record_inputs
from crossfade.pipeline.train import adapt, pretrain
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

SIZE = (32, 48)
PAIR = {"source": "drawn", "target": "toy", "label_space": "camvid11", "size": list(SIZE), "source_split": "val"}
PAIR |= {"adapt_on": ["val"], "evaluate_on": "val"}
MARKED = {"which": "step 3", "rule": "last step"}


@pytest.fixture
def project(tmp_path, monkeypatch):
    """A folder with params.yaml, a pair of one labeled video, indexed, and one of the same without labels."""
    monkeypatch.chdir(tmp_path)
    for name, labeled in (("drawn", True), ("toy", True), ("bare", False)):
        manifest = video_on_disk(tmp_path / "raw" / name, optical_flow=False, labeled=labeled).manifest
        for file in (tmp_path / "raw" / name).glob("video/?.png") if name == "drawn" else ():
            write_png(file, read_image(file.parent, file.name)[::-1].copy())  # a source shows other pictures
        manifest = replace(manifest, data_set=name, labels="camvid11")
        manifest.save(Workspace().data(name))
        write_optical_flow(Workspace().optical_flow(name), 8, SIZE)
    pairs = {"toys": PAIR, "void": PAIR | {"label_space": "camvid12"}, "bare": PAIR | {"target": "bare"}, "later": PAIR}
    splits = {"val": {"videos": 1, "frames": 8}}
    data_sets = {n: {"kind": "street", "look": "plain", "seed": 1, "splits": splits} for n in ("drawn", "toy", "bare")}
    params = {
        "seeds": [0],
        "pairs": pairs,
        "data_sets": data_sets,
        "optical_flow": {name: {"estimator": "exact"} for name in data_sets},
        "networks": {"tiny": {"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False}},
        "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 1, "batch": 1}},
        "adaptation": {"steps": 1, "batch": 1},
        "recipes": {"source_only": {"network": "tiny", "method": {"name": "supervised"}}},
    }
    (tmp_path / "params.yaml").write_text(yaml.safe_dump(params))
    for name, config in read_params().data_sets.items():
        _record_inputs(Workspace(), name, _inputs(Workspace(), name, config))
    for name in ("toys", "void", "bare"):
        index_pair(Workspace(), name, Pair.model_validate(pairs[name]))
    return tmp_path


def trained(folder, space="camvid11", size=SIZE, temporal="fusion", **notes):
    """A tiny model, as a recipe writes it."""
    torch.manual_seed(0)
    network = FrameModelConfig(
        kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=16, skip_channels=8
    )
    config = VideoNetworkConfig(frame=network, temporal=temporal)
    known = load_label_space(space)
    built = build_video_network(config, len(known.classes))
    torch.nn.init.normal_(built.frame.classifier.weight, std=20)  # otherwise it predicts one class everywhere
    save_model(folder, built, config, known, size, **notes)
    return folder


def found(folder, size=SIZE):
    """The numbers, computed with the library."""
    space = load_label_space("camvid11")
    domain = Domain(Manifest.load(Workspace().data("toy")), Workspace().optical_flow("toy"), space, size, ("val",))
    return evaluate(load_model(folder).network, domain, checkpoint={})


def test_a_trained_model(project, capsys):
    folder = trained(project / "model", checkpoint=MARKED)
    arguments = ["evaluate", str(folder), "--pair", "toys", "--device", "cpu"]
    arguments += ["--json", "out/numbers.json", "--out", "out"]
    assert main(arguments) == 0
    lines = [line.split() for line in capsys.readouterr().out.splitlines()]
    numbers, wanted = json.loads((project / "out/numbers.json").read_text()), found(folder)
    assert numbers["checkpoint"] == MARKED
    untimed = {"checkpoint", "frames_per_second"}
    assert {k: v for k, v in numbers.items() if k not in untimed} == {
        k: v for k, v in wanted.metrics.items() if k not in untimed
    }
    assert ["mIoU", f"{100 * numbers['miou']:.1f}", "%"] in lines
    assert ["TC", f"{100 * numbers['temporal_consistency']['value']:.1f}", "%"] in lines
    assert ["VC8", f"{100 * numbers['video_consistency']['vc8']:.1f}", "%"] in lines
    assert ["IoU", "sky", f"{100 * numbers['iou']['sky']:.1f}", "%"] in lines
    assert ["IoU", "car", "–"] in lines  # the labels contain no car
    assert any(line[:2] == ["network", "fps"] for line in lines)
    assert ["TC", "is", "measured", "with", "optical", "flow:", "exact"] in lines
    assert {"confusion.csv", "classes.csv", "index.json", "strips", "side_by_side.mp4"} <= {
        path.name for path in (project / "out").iterdir()
    }


def test_an_imported_model_is_evaluated_at_its_own_size(project, capsys):
    """Weights by the golden rule, of eleven classes."""
    classes = {key: [11 if n == 19 else n for n in shape] for key, shape in key_list("etc_psp18").items()}
    torch.save(synthetic(classes), "etc.pth")
    size = (40, 64)
    imported = ["import-weights", "etc", "etc.pth", "--out", "imported", "--label-space", "camvid11", "--size"]
    assert main([*imported, *map(str, size)]) == 0
    assert main(["evaluate", "imported", "--pair", "toys", "--device", "cpu", "--json", "numbers.json"]) == 0
    assert "(etc.pth, imported)" in capsys.readouterr().out
    numbers = json.loads((project / "numbers.json").read_text())
    assert numbers["checkpoint"] == {"which": "etc.pth", "rule": "imported"}
    wanted = found(project / "imported", size).metrics
    assert (numbers["miou"], numbers["label_free"]) == (wanted["miou"], wanted["label_free"])
    assert numbers["label_free"] != found(project / "imported").metrics["label_free"]  # at the pair's size


def test_a_pair_is_scored_with_and_without_steady_video(project):
    folder, numbers = trained(project / "model", steady=True), {}
    for name, words in (("steady", []), ("plain", ["--no-steady"])):
        assert main(["evaluate", str(folder), "--pair", "toys", "--device", "cpu", "--json", "n.json", *words]) == 0
        numbers[name] = json.loads((project / "n.json").read_text())
    assert numbers["plain"]["label_free"] == found(folder).metrics["label_free"] != numbers["steady"]["label_free"]


def test_frames_that_are_far_apart_in_time_are_not_blended(project):
    network, manifest = load_model(trained(project / "model")).network, Manifest.load(Workspace().data("toy"))
    (video,) = manifest.videos
    slow = replace(video, frames=tuple(replace(frame, time=float(k)) for k, frame in enumerate(video.frames)))
    for each, same in ((video, False), (slow, True)):
        domain = Domain(replace(manifest, videos=(each,)), None, load_label_space("camvid11"), SIZE, ("val",))
        plain, steady = (evaluate(network, domain, steady=on).metrics["label_free"] for on in (False, True))
        assert (plain == steady) == same


def test_a_steady_recipe_trains_the_same_weights_and_is_scored_steady(project):
    raw = yaml.safe_load((project / "params.yaml").read_text())
    raw["recipes"]["steady"] = raw["recipes"]["source_only"] | {"steady": True}
    (project / "params.yaml").write_text(yaml.safe_dump(raw))
    place, params, runtime = Workspace(), read_params(), Runtime(device="cpu")
    pretrain(place, params, "toys", "tiny", 0, runtime)
    plain, steady = (load_model(adapt(place, params, "toys", name, 0, runtime)) for name in ("source_only", "steady"))
    assert (plain.steady, steady.steady) == (False, True)
    assert plain.description["weights"] == steady.description["weights"]
    score(place, params, "toys", "steady", 0, "cpu")
    strip, *_ = json.loads((place.evaluation("toys", "steady", 0) / "index.json").read_text())["strips"]
    assert [*strip["panels"]] == ["frame", "truth", "steady"]  # a control is shown alone
    assert json.loads(place.metrics("toys", "steady", 0).read_text())["steady"]


def test_unscored_classes_are_marked(project, capsys):
    assert main(["evaluate", str(trained(project / "model", "camvid12")), "--pair", "void", "--device", "cpu"]) == 0
    lines = [line.split() for line in capsys.readouterr().out.splitlines()]
    assert ["IoU", "void", "(not", "scored)", "–"] in lines
    assert any(line[:2] == ["IoU", "sky"] and line[-1] == "%" for line in lines)


def test_a_model_without_checkpoint_information(project, capsys):
    assert main(["evaluate", str(trained(project / "model", temporal="none")), "--pair", "toys"]) == 0
    assert "toys: 8 labeled frames\n" in capsys.readouterr().out


def test_user_errors_are_one_sentence(project, capsys):
    folder = trained(project / "model")
    other = trained(project / "other", "cityscapes19")
    (project / "mine").mkdir()
    (project / "mine" / "thesis.txt").write_text("do not delete")
    for arguments, words in (
        (
            [folder, "--pair", "toy"],
            "unknown pair (of those that are active in params.yaml) 'toy'; did you mean 'toys'",
        ),
        ([project, "--pair", "toys"], "is not a model folder"),
        ([other, "--pair", "toys"], "'cityscapes19', not 'camvid11'"),
        ([folder, "--pair", "later"], "dvc repro index@later first"),
        ([folder, "--pair", "bare"], "the split 'val' of bare has no labels"),
        ([folder, "--pair", "toys", "--out", project / "mine"], "not an empty folder"),
        ([folder, "--pair", "toys", "--json", project / "mine"], "is a folder: give the name of a file"),
        ([folder, "--pair", "toys", "--device", "tpu9"], "torch finds no device 'tpu9'"),
    ):
        assert main(["evaluate", *map(str, arguments)]) == 2, arguments
        message = capsys.readouterr().err.strip()
        assert words in message, message
        assert "\n" not in message
    assert (project / "mine" / "thesis.txt").exists()


def test_the_stage_refers_to_the_command_for_imported_models(project):
    trained(Workspace().model("toys", "source_only", 0))
    with pytest.raises(UserError, match=r"no run\.json.*crossfade evaluate .* --pair toys"):
        score(Workspace(), read_params(), "toys", "source_only", 0, "cpu")
