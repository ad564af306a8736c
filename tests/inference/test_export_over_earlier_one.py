"""An export over an earlier one, and the check of a graph against its description."""

import json
import shutil
from pathlib import Path

import numpy as np
import pytest
from helpers.toy_network import ToyFrame
from helpers.toy_video import SPACE

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.results import replacing_files
from crossfade.inference.export import export
from crossfade.models.checkpoint_io import CARD, DESCRIPTION, WEIGHTS, Model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

pytestmark = pytest.mark.slow

pytest.importorskip("onnxruntime")
FRAME = np.zeros((32, 48, 3), np.uint8)
MODEL = Model(VideoNetwork(ToyFrame(4), NoMemory()).eval(), (32, 48), SPACE.name, SPACE.classes, SPACE.colors, {})


@pytest.fixture(scope="module")
def exports(tmp_path_factory):
    """The graphs a.onnx and b.onnx, of two sizes."""
    folder = tmp_path_factory.mktemp("exports")
    for name, size in (("a", (32, 48)), ("b", (48, 64))):
        export(MODEL, "onnx", folder / f"{name}.onnx", size=size)
    return folder


@pytest.fixture
def graph(exports, tmp_path):
    shutil.copytree(exports, tmp_path, dirs_exist_ok=True)
    return tmp_path / "a.onnx"


def describe(graph, earlier_release=False, **changes):
    description = json.loads(graph.with_suffix(".json").read_text()) | changes
    if earlier_release:
        del description["version"], description["graphs"]["step"]["sha256"]
    graph.with_suffix(".json").write_text(json.dumps(description))


def test_the_graph_of_another_export_is_refused_also_if_it_comes_after_loading(graph):
    loaded = cf.load_model(graph)
    graph.with_stem("b").replace(graph)
    for call in (lambda: cf.load_model(graph), lambda: cf.predict(loaded, FRAME)):
        with pytest.raises(UserError, match=r"a\.onnx is not the graph that .*a\.json describes \(its checksum"):
            call()


@pytest.mark.parametrize("runtime", ["onnx", "openvino"])
def test_an_export_without_checksums_loads_and_is_checked_by_its_shapes(graph, runtime):
    pytest.importorskip(runtime)
    expected = cf.predict(cf.load_model(graph), FRAME, runtime=runtime).labels
    describe(graph, earlier_release=True)
    assert (cf.predict(cf.load_model(graph), FRAME, runtime=runtime).labels == expected).all()
    describe(graph, classes=["a", "b"])
    with pytest.raises(UserError, match="not logits of 2 classes"):
        cf.predict(cf.load_model(graph), FRAME, runtime=runtime)
    graph.with_stem("b").replace(graph)
    with pytest.raises(UserError, match="it fails on a frame of 48x32"):
        cf.predict(cf.load_model(graph), FRAME, runtime=runtime)


def test_a_later_version_is_refused(graph):
    describe(graph, version=3)
    with pytest.raises(UserError, match="update crossfade"):
        cf.load_model(graph)


@pytest.mark.parametrize("is_listed", [True, False])
def test_a_start_graph_is_removed_only_if_it_belongs_to_the_earlier_export(graph, is_listed):
    graph.with_stem("a-start").touch()
    if is_listed:
        describe(graph, graphs={"start": {"file": "a-start.onnx"}})
    export(MODEL, "onnx", graph)
    assert graph.with_stem("a-start").exists() != is_listed


@pytest.mark.parametrize(
    ("renames", "expected"), [(2, ["old", None, "old"]), (5, ["old", None, "old"]), (6, ["new"] * 3)]
)
def test_ctrl_c_between_the_renames_leaves_one_result(renames, expected, tmp_path, monkeypatch):
    files, done, replace = [tmp_path / name for name in "abc"], [], Path.replace
    for file in files[::2]:
        file.write_text("old")

    def interrupted(*paths):
        done.append(replace(*paths))
        if len(done) == renames:
            raise KeyboardInterrupt

    monkeypatch.setattr(Path, "replace", interrupted)
    with pytest.raises(KeyboardInterrupt), replacing_files(files) as staged:
        [(staged / file.name).write_text("new") for file in files]
    assert [file.read_text() if file.exists() else None for file in files] == expected


@pytest.mark.parametrize("out", [".", "../link"])
def test_a_model_replaces_that_in_the_current_folder_or_behind_a_link(out, tmp_path, monkeypatch):
    (tmp_path / "model").mkdir()
    (tmp_path / "other").mkdir()
    (tmp_path / "link").symlink_to("model")
    monkeypatch.chdir(tmp_path / ("model" if out == "." else "other"))
    config = VideoNetworkConfig(frame={"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False})
    for size in ((32, 48), (48, 64)):
        save_model(tmp_path / f"{size[0]}", build_video_network(config, 4), config, SPACE, size)
        assert main(["export", str(tmp_path / f"{size[0]}"), "--format", "half", "--out", out]) == 0
    assert {file.name for file in Path(out).iterdir()} == {CARD, DESCRIPTION, WEIGHTS}
    assert cf.load_model(tmp_path / "model").size == (48, 64)
    assert (tmp_path / "link").is_symlink()
