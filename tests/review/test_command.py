"""`crossfade review --keep` on a small adaptation, and mistakes in the command."""

import shutil
from pathlib import Path

import pytest
from helpers.small_adaptation import make_small, write_pan

import crossfade as cf
from crossfade.cli.main import main
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.adaptation.report import Report

pytestmark = pytest.mark.slow

ADAPT = ["--out", "adapted", "--device", "cpu", "--workers", "1", "--force"]


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    folder = tmp_path_factory.mktemp("place")
    write_pan(folder / "drive.mp4", 36)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch)
        assert main(["adapt", "drive.mp4", *ADAPT]) == 0
    return folder


@pytest.fixture
def out(place, tmp_path, monkeypatch):
    """A copy of the adaptation in the current folder."""
    monkeypatch.chdir(tmp_path)
    return Path(shutil.copytree(place / "adapted", "adapted"))


def holds(out):
    """Which of its two models a result has in use."""
    weights = {name: module_hash(cf.load_model(out / "models" / name).network) for name in ("adapted", "source")}
    (name,) = [name for name in weights if weights[name] == module_hash(cf.load_model(out).network)]
    assert name == Report.read(out).kept
    return name


def test_the_user_chooses_the_model(out, capsys):
    page = (out / "index.html").read_text()
    assert "<code>crossfade review adapted --keep source</code> switches to the source model" in page
    assert all(name in page for name in ("agreement with the teacher", "scale consistency", "flicker"))
    for which, other in (("source", "adapted"), ("adapted", "source")):
        assert main(["review", "adapted", "--keep", which]) == 0
        assert (holds(out), "The gain in mIoU is not checked." in capsys.readouterr().out) == (which, True)
        page = (out / "index.html").read_text()
        assert (f"--keep {other}</code>" in page, "data:video/mp4" in page) == (True, True)


def test_a_damaged_model_is_not_put_in_use(out, capsys):
    (out / "models/source/model.safetensors").write_bytes(b"")
    assert main(["review", "adapted", "--keep", "source"]) == 2
    assert "is damaged, missing, or not what report.json describes" in capsys.readouterr().err
    assert Report.read(out).kept == "adapted"


def test_only_a_result_is_reviewed(out, capsys):
    assert main(["review", str(out / "models/adapted")]) == 2
    assert "is not a finished result of crossfade adapt" in capsys.readouterr().err
