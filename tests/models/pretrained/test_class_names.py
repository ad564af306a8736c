"""A checkpoint's outputs get the meaning that its own names of classes give them, whatever their order."""

import json

import pytest
import torch
from helpers.golden_rule import key_list, synthetic

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.data.label_space import load_label_space
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.checkpoint_io import load_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.pretrained import IMPORTERS
from crossfade.models.pretrained.convert import _resolve_label_space
from crossfade.models.starting_weights import reordered_weights
from crossfade.models.weight_files import Weights, class_names, read_weights

pytestmark = pytest.mark.slow

CITYSCAPES = load_label_space("cityscapes19").classes


@pytest.fixture(scope="module")
def segformer(tmp_path_factory):
    """As transformers saves it."""
    file = tmp_path_factory.mktemp("segformer") / "pytorch_model.bin"
    torch.save(synthetic(key_list("segformer_b0")), file)
    return file


def imported(file, out, names):
    labels = None if names is None else {str(k): name for k, name in enumerate(names)}
    file.with_name("config.json").write_text(json.dumps({"model_type": "segformer", "id2label": labels}))
    status = main(["import-weights", "segformer", str(file), "--out", str(out)])
    return load_model(out) if status == 0 else None


def test_a_segformer_with_classes_by_alphabet_predicts_the_same_names(segformer, tmp_path, caplog):
    names = sorted(CITYSCAPES)
    theirs = imported(segformer, tmp_path / "theirs", CITYSCAPES)
    assert not caplog.messages
    ours = imported(segformer, tmp_path / "ours", [name.title() for name in names])
    assert "orders its classes differently from 'cityscapes19'" in caplog.text
    image = torch.rand(1, 3, 64, 96)
    with torch.no_grad():
        output, sorted_output = theirs.network.frame(image).logits[0], ours.network.frame(image).logits[0]
    for k, name in enumerate(names):  # output k of the file means this class
        torch.testing.assert_close(sorted_output[ours.classes.index(name)], output[k])


@pytest.mark.parametrize(
    ("names", "words"),
    [
        (["hair", "skin", *CITYSCAPES[2:]], "are not the classes that any label space has"),
        (["road", "road", *CITYSCAPES[2:]], "are not the classes that any label space has"),
        (CITYSCAPES[:5], "has 19 classes, but 5 names come with it (road, sidewalk, building and 2 more)"),
    ],
)
def test_other_classes_are_refused(segformer, tmp_path, capsys, names, words):
    assert imported(segformer, tmp_path / "model", names) is None
    message = capsys.readouterr().err.strip()
    assert words in message
    assert "\n" not in message
    assert not (tmp_path / "model").exists()


@pytest.mark.parametrize("names", [None, [f"LABEL_{k}" for k in range(19)]])
def test_without_names_the_assumed_order_is_said(segformer, tmp_path, caplog, names):
    assert imported(segformer, tmp_path / "model", names).classes == CITYSCAPES
    assert "assuming those of 'cityscapes19', in this order: road, sidewalk" in caplog.text


def test_names_in_a_file_of_mmsegmentation(tmp_path):
    names, state = ["sky", "road"], {"state_dict": {"weight": torch.zeros(2)}}
    for meta in ({"CLASSES": tuple(names), "PALETTE": [[0, 0, 0]]}, {"dataset_meta": {"classes": names}}):
        torch.save(state | {"meta": meta}, tmp_path / "model.pth")
        assert read_weights(tmp_path / "model.pth").classes == ("sky", "road")
    assert class_names({"id2label": {"1": "b", "10": "c", "0": "a"}}) == ("a", "b", "c")
    assert class_names({"classes": 19}) is None


@pytest.mark.parametrize("system", IMPORTERS)
def test_every_system_takes_the_names_that_come_with_a_checkpoint(system, tmp_path):
    known = IMPORTERS[system]
    for count, (space, _) in known.published.items():
        classes = load_label_space(space).classes
        state = {known.classifier: torch.zeros(count, 1)}
        found, order = _resolve_label_space(known, Weights(state, classes[::-1]), None, tmp_path)
        assert (found.name, order) == (space, [*range(count)][::-1])
        with pytest.raises(UserError, match="are not the classes that label space"):
            _resolve_label_space(known, Weights(state, ("nose", *classes[1:])), space, tmp_path)


def test_names_of_the_published_tmanet_and_the_background_that_networks_leave_out(tmp_path):
    names = [
        "void",
        "sky",
        "building",
        "column_pole",
        "road",
        "sidewalk",
        "tree",
        "sing_symbol",
        "fence",
        "car",
        "pedestrian",
        "bicyclist",
    ]
    state = {IMPORTERS["tmanet"].classifier: torch.zeros(12, 1)}
    space, order = _resolve_label_space(IMPORTERS["tmanet"], Weights(state, tuple(names)), None, tmp_path)
    assert (space.name, order) == ("camvid12", [*range(12)])
    classes = load_label_space("vspw124").classes
    state = {IMPORTERS["dtern"].classifier: torch.zeros(124, 1)}
    space, order = _resolve_label_space(IMPORTERS["dtern"], Weights(state, ("others", *classes)), None, tmp_path)
    assert (space.name, order) == ("vspw124", [*range(124)])


@pytest.mark.parametrize(
    "temporal",
    [
        {"kind": "none"},
        {"kind": "fusion"},
        {"kind": "tmanet", "key_channels": 8, "value_channels": 8},
        {"kind": "davss", "width": 0.1},
        {"kind": "dtern", "exemplars": 5, "channels": 8, "kernels": [5, 3], "offsets": [-2, -1]},
    ],
)
def test_every_output_of_a_reordered_network_moves(temporal):
    torch.manual_seed(0)
    frame = {"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False, "channels": 8, "skip_channels": 4}
    config = VideoNetworkConfig(frame=frame, temporal=temporal)
    first, second = (build_video_network(config, 5).eval() for _ in range(2))
    if temporal["kind"] == "fusion":
        torch.nn.init.normal_(first.temporal.sf_layer.weight)
    order = [3, 0, 4, 1, 2]
    second.load_state_dict(reordered_weights(first, config, order))
    one, other = first.stream(), second.stream()
    for t in range(4):
        image, flow = torch.rand(1, 3, 64, 64), OpticalFlow(torch.randn(1, 2, 64, 64), torch.ones(1, 1, 64, 64) > 0)
        with torch.no_grad():
            expected = one.step(image, flow if t else None)[:, order]
            torch.testing.assert_close(other.step(image, flow if t else None), expected)
