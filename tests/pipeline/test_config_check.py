"""A project is checked again if, and only if, something has changed that the check reads."""

import shutil
from pathlib import Path

import pytest
import yaml
from helpers.toy_towns import TOWNS

from crossfade.core.errors import UserError
from crossfade.pipeline import versions
from crossfade.pipeline.config_check import check
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow

PARAMS = TOWNS | {
    "pairs": {"own": TOWNS["pairs"]["town"] | {"target": "footage"}},
    "data_sets": {"plain": TOWNS["data_sets"]["plain"], "footage": {"kind": "footage"}},
    "optical_flow": {name: {"estimator": "none"} for name in ("plain", "footage")},
    "recipes": {},
}


@pytest.fixture
def checked(tmp_path, monkeypatch):
    """Checks the project in the current folder, which has footage, and says whether anything had to be read for it."""
    monkeypatch.chdir(tmp_path)
    Path("drives").mkdir()
    Path("drives/first.mp4").write_bytes(b"1")
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS))
    Path("paths.yaml").write_text("footage: {videos: drives}")
    calls, update = [], versions.update_versions
    monkeypatch.setattr(versions, "update_versions", lambda workspace: calls.append(1) or update(workspace))

    def anew():
        calls.clear()
        check(Workspace())
        return bool(calls)

    assert anew()
    assert not anew()
    return anew


@pytest.mark.parametrize(
    "change",
    [
        lambda: Path("drives/first.mp4").write_bytes(b"other"),
        lambda: Path("drives/second.mp4").write_bytes(b"2"),
        lambda: Path("paths.yaml").write_text("footage: {videos: drives/first.mp4}"),
        lambda: Path("params.yaml").write_text(yaml.safe_dump(PARAMS | {"seeds": [4]})),
        lambda: Path("artifacts/versions.json").unlink(),
        lambda: Path("artifacts/.checked").write_bytes(b"\xff damaged"),
    ],
)
def test_a_change_is_found_once(checked, change):
    change()
    assert checked()
    assert not checked()
    assert Path("artifacts/versions.json").is_file()


def test_the_library_is_one_of_the_files(checked, tmp_path, monkeypatch):
    library = shutil.copytree(Path(versions.__file__).parent, tmp_path / "library")
    monkeypatch.setattr("crossfade.pipeline.config_check.LIBRARY", library)
    assert checked()
    assert not checked()
    (library / "versions.py").write_text("# another version")
    assert checked()


def test_a_mistake_is_found_every_time(checked):
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS | {"seeds": ["one"]}))
    for _ in range(2):
        with pytest.raises(UserError, match="seeds"):
            checked()


def test_what_a_pattern_or_a_module_stands_for_is_always_looked_up(checked):
    Path("paths.yaml").write_text("footage: {videos: drives/*.mp4}")
    assert checked()
    assert checked()
    Path("paths.yaml").write_text("footage: {videos: drives}")
    Path("own_methods.py").touch()
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS | {"extensions": ["own_methods"]}))
    assert checked()
    assert checked()
