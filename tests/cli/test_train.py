"""`crossfade train` in its smallest form: results, and reuse of finished work."""

import pytest
import yaml
from test_smallest import SMALLEST

from crossfade.cli.main import main
from crossfade.models.checkpoint_io import load_model
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow


def times(folder):
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*.safetensors")}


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
