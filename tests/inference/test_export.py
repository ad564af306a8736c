"""A graph that was read back gives the network's logits, over a whole video and without crossfade's schedule."""

import json
from pathlib import Path

import pytest
import torch
from helpers.toy_network import ToyFrame
from helpers.toy_video import SPACE

from crossfade.cli.main import main
from crossfade.inference.enlarging import labels_at
from crossfade.inference.export import FORMATS, export, runner_for, with_onnx_runtime
from crossfade.inference.graphs import Graphs, plan_of
from crossfade.inference.resizing import resize_in_graph
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.config import Arguments
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FRAME_MODELS, FrameModelConfig

pytestmark = pytest.mark.slow

SIZE = (32, 48)
TEMPORAL_MODULES = {
    "none": {},
    "fusion": {},
    "tmanet": {"frames": 2, "key_channels": 8, "value_channels": 8},
    "davss": {"width": 0.1, "interval": 3},
    "dtern": {"exemplars": 5, "channels": 8, "kernels": [5, 3], "offsets": [-4, -2]},
    "residual": {"inner": {"kind": "tmanet", "key_channels": 8, "value_channels": 8}},
}


class RegisteredToy(ToyFrame):
    config_class = Arguments

    def __init__(self, config, num_classes):
        super().__init__(num_classes)


@pytest.fixture(autouse=True)
def _small_network(monkeypatch):
    monkeypatch.setitem(FRAME_MODELS, "toy", RegisteredToy)


def model(folder, kind, **more):
    torch.manual_seed(0)
    temporal = {"kind": kind, **TEMPORAL_MODULES[kind], **more}
    config = VideoNetworkConfig(frame=FrameModelConfig(kind="toy"), temporal=temporal)
    built = build_video_network(config, 4)
    if kind == "fusion":
        torch.nn.init.normal_(built.temporal.sf_layer.weight)
    if kind == "residual":
        torch.nn.init.normal_(built.temporal.gate.weight)
    save_model(folder, built, config, SPACE, SIZE)
    return folder


class Player:
    """Runs exported graphs by their JSON description, as a program without crossfade would."""

    def __init__(self, description):
        self.description = json.loads(description.read_text())
        self.graphs = {
            name: torch.export.load(description.with_name(graph["file"])).module()
            for name, graph in self.description["graphs"].items()
        }
        state = self.description["state"].items()
        self.state = {name: torch.zeros(s["shape"], dtype=getattr(torch, s["dtype"])) for name, s in state}
        self.t = 0

    def step(self, frame, flow, valid):
        turn = {"graph": "step", "reads": []}
        if plan := self.description["plan"]:
            turns, over = plan["turns"], self.t - len(plan["turns"])
            turn = turns[self.t] if over < 0 else turns[len(turns) - plan["repeat"] + over % plan["repeat"]]
        given = {"frame": frame, "flow": flow, "valid": valid, "reads": torch.tensor(turn["reads"])}
        given |= {f"state_{name}": value for name, value in self.state.items()}
        graph = self.description["graphs"][turn["graph"]]
        result = self.graphs[turn["graph"]](*(given[name] for name in graph["inputs"]))
        logits, *state = result
        self.state = dict(zip(self.state, state, strict=True))
        self.t += 1
        return logits


@pytest.mark.parametrize("kind", TEMPORAL_MODULES)
def test_exported_graphs_equal_the_network(kind, tmp_path, capsys, monkeypatch):
    if kind == "tmanet":  # without the head that only training needs
        monkeypatch.delattr(ToyFrame, "decode")
    folder, out = model(tmp_path / "model", kind), tmp_path / "graph.pt2"
    assert main(["export", str(folder), "--out", str(out)]) == 0
    assert "differ from the network by" in capsys.readouterr().out
    names = {"graph.pt2", "graph.json"} | (set() if kind == "none" else {"graph-start.pt2"})
    assert {path.name for path in tmp_path.iterdir()} == names | {"model"}
    player, stream = Player(tmp_path / "graph.json"), load_model(folder).network.stream()
    assert ("flow" in player.description["graphs"]["step"]["inputs"]) == (kind == "fusion")
    torch.manual_seed(5)
    for t in range(8):
        frame, flow, valid = torch.rand(1, 3, *SIZE), torch.randn(1, 2, *SIZE) * 3, torch.rand(1, 1, *SIZE) > 0.2
        with torch.no_grad():
            expected = stream.step(frame, OpticalFlow(flow, valid) if t else None)
            torch.testing.assert_close(player.step(frame, flow, valid), expected, rtol=1e-4, atol=1e-4)


@pytest.mark.parametrize("propagate", ["warp", "splat"])
def test_published_fusion_without_validity(propagate, tmp_path):
    folder = model(tmp_path / "model", "fusion", validity=False, propagate=propagate)
    exported = export(load_model(folder), "torch-export", tmp_path / "graph.pt2")
    assert exported.difference is not None
    description = json.loads((tmp_path / "graph.json").read_text())
    assert description["enlargement"] == {"mode": "bilinear", "align_corners": False}


def test_plan_follows_the_schedule(tmp_path):
    network = load_model(model(tmp_path, "dtern")).network
    plan = plan_of(network)
    assert [plan.turn(t).graph for t in range(8)] == ["start", "start", *["step"] * 6]
    assert [plan.turn(t).reads for t in (2, 3, 4, 9)] == [(2, 3), (1, 3), (0, 2), (0, 2)]
    plan = plan_of(load_model(model(tmp_path / "davss", "davss")).network)
    assert [plan.turn(t).graph for t in range(7)] == ["start", "step", "step", "start", "step", "step", "start"]


def test_interval_1_is_exported_as_one_graph(tmp_path):
    folder = model(tmp_path / "model", "davss", interval=1, align_corners=True)
    exported = export(load_model(folder), "torch-export", tmp_path / "graph.pt2")
    assert [file.name for file in exported.files] == ["graph.pt2", "graph.json"]
    assert exported.difference is not None
    player = Player(tmp_path / "graph.json")
    assert player.description["enlargement"]["align_corners"] is True
    network = load_model(folder).network
    frame = torch.rand(1, 3, *SIZE)
    with torch.no_grad():
        torch.testing.assert_close(player.step(frame, None, None), network.frame(frame).logits, rtol=1e-4, atol=1e-4)


def test_a_graph_with_wrong_output_is_not_written(tmp_path, monkeypatch, capsys):
    suffix, write, read = FORMATS["torch-export"]

    def spoiled(file, inputs):
        run = read(file, inputs)
        return lambda *given: [value + 1 for value in run(*given)]

    monkeypatch.setitem(FORMATS, "torch-export", (suffix, write, spoiled))
    folder = model(tmp_path / "model", "none")
    assert main(["export", str(folder), "--out", str(tmp_path / "graph.pt2")]) == 2
    assert "the graph differs from the network by" in capsys.readouterr().err
    assert [path.name for path in tmp_path.iterdir()] == ["model"]


def test_user_errors_are_one_sentence(tmp_path, capsys, monkeypatch):
    folder = model(tmp_path / "model", "none")
    adaptive = model(tmp_path / "adaptive", "davss", threshold=0.5)
    monkeypatch.setattr("importlib.util.find_spec", lambda name: None)
    for arguments, words in (
        ([tmp_path, "--out", tmp_path / "a.pt2"], "is not a model folder"),
        ([folder, "--out", tmp_path / "a.pt"], "must end in .pt2"),
        ([folder, "--out", tmp_path / "a.pt2", "--int8", tmp_path], "--int8 writes ONNX"),
        ([adaptive, "--out", tmp_path / "a.pt2"], "chosen by a threshold cannot be exported"),
        ([folder, "--format", "onx", "--out", tmp_path / "a.onnx"], "did you mean 'onnx'"),
        ([folder, "--format", "half", "--labels", "--out", tmp_path / "a"], "are for graphs: leave them out"),
        ([folder, "--format", "onnx", "--out", tmp_path / "a.onnx"], "pip install onnx onnxscript onnxruntime"),
    ):
        assert main(["export", *map(str, arguments)]) == 2
        message = capsys.readouterr().err.strip()
        assert words in message
        assert "\n" not in message
    assert {path.name for path in tmp_path.iterdir()} == {"model", "adaptive"}


@pytest.mark.parametrize("kind", ["davss", "dtern"])  # the tests below have the others
def test_onnx(kind, tmp_path):
    for package in ("onnx", "onnxscript", "onnxruntime"):
        pytest.importorskip(package)
    exported = export(load_model(model(tmp_path / "model", kind)), "onnx", tmp_path / "graph.onnx")
    assert exported.difference is not None


@pytest.mark.parametrize("kind", ["none", "fusion", "tmanet"])  # the second has an operation that is not traced
def test_onnx_runtime_streams_a_video_as_the_network_does(kind, tmp_path, capfd):
    network = load_model(model(tmp_path, kind)).network
    graphs = with_onnx_runtime(network, SIZE)
    print("still printed")
    assert capfd.readouterr().out == "still printed\n"
    assert graphs.align_corners == network.align_corners
    torch.manual_seed(1)
    streams = network.stream(), graphs.stream(), graphs.stream()
    for t in range(7):
        frame, flow = torch.rand(1, 3, *SIZE), OpticalFlow(torch.randn(1, 2, *SIZE), torch.ones(1, 1, *SIZE) > 0)
        with torch.no_grad():
            expected, *found = (stream.step(frame, flow if t else None) for stream in streams)
        for logits in found:
            torch.testing.assert_close(logits, expected, rtol=1e-4, atol=1e-4)


def test_a_video_waits_only_for_graphs_that_save_time(tmp_path, capfd):
    plain, fusion = (load_model(model(tmp_path / kind, kind)).network for kind in ("none", "fusion"))
    assert runner_for(plain, SIZE, 99, None) is plain
    assert isinstance(runner_for(plain, SIZE, 100, None), Graphs)
    assert runner_for(fusion, SIZE, 499, None) is fusion
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize(("form", "kind"), [("torch-export", "none"), ("onnx", "fusion")])
def test_labels_have_the_size_of_the_frame(form, kind, tmp_path):
    folder, out = model(tmp_path / "model", kind), (tmp_path / "graph").with_suffix(FORMATS[form][0])
    assert main(["export", str(folder), "--format", form, "--out", str(out), "--labels", "--size", "64", "96"]) == 0
    description = json.loads((tmp_path / "graph.json").read_text())
    first = description["graphs"]["step" if kind == "none" else "start"]
    assert description["size"] == [64, 96]
    assert first["outputs"][0] == "labels"
    run, network = FORMATS[form][2](out.with_name(first["file"]), first["inputs"]), load_model(folder).network
    rest = {"flow": torch.zeros(1, 2, 64, 96), "valid": torch.zeros(1, 1, 64, 96, dtype=torch.bool)}
    for name, state in description["state"].items():
        rest[f"state_{name}"] = torch.zeros(state["shape"], dtype=getattr(torch, state["dtype"]))
    for size in ((16, 24), (64, 96), (111, 90)):
        frame = torch.rand(1, 3, *size)
        with torch.no_grad():
            small = resize_in_graph(frame, (64, 96))
            expected = labels_at(network.stream().step(small, None), size, network.align_corners)
        labels = run(frame, *(rest[name] for name in first["inputs"][1:]))[0]
        assert labels.shape == expected.shape
        assert (labels == expected).float().mean() > 0.999


@pytest.mark.parametrize("form", FORMATS)
def test_no_exported_file_names_a_path_of_this_machine(tmp_path, form):
    out = tmp_path / "out" / f"graph{FORMATS[form][0]}"
    assert main(["export", str(model(tmp_path / "model", "none")), "--format", form, "--out", str(out)]) == 0
    written = b"".join(file.read_bytes() for file in out.parent.iterdir())
    assert not [
        path for path in (tmp_path, Path(__file__).parents[2], Path(torch.__file__).parent) if bytes(path) in written
    ]
