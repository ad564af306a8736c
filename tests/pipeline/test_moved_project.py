"""A project that is moved or copied reads the data inside of it from its new place, and makes nothing again."""

import shutil
from pathlib import Path

import numpy as np
import pytest
import yaml
from helpers.toy_photos import photo
from helpers.toy_towns import TOWNS
from labels.test_reader import CLASSES, save

from crossfade.data import manifest
from crossfade.data.manifest import Manifest
from crossfade.datasets.places import within_project
from crossfade.pipeline import prepare
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.index import is_indexed
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow

PARAMS = TOWNS | {
    "pairs": {"own": TOWNS["pairs"]["town"] | {"source": "inside", "target": "outside"}},
    "data_sets": {name: {"kind": "folder", "table": "cityscapes19"} for name in ("inside", "outside")},
    "optical_flow": {name: {"estimator": "none"} for name in ("inside", "outside")},
    "recipes": {},
}


def make(folder, monkeypatch):
    for first, root in ((0, folder / "data/inside"), (5, folder.parent / "outside")):
        for k in range(5):
            save(f"{root}/images/{k}.png", photo(first + k, CLASSES.shape))
            save(f"{root}/labels/{k}.png", CLASSES)
    monkeypatch.chdir(folder)
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS))
    Path("paths.yaml").write_text(f"outside: {{root: {folder.parent / 'outside'}}}")
    update_versions(Workspace())
    prepare.prepare_pair(Workspace(), read_params(), "own")


def roots():
    return [Manifest.load(Workspace().data(name)).bases["root"] for name in ("inside", "outside")]


@pytest.mark.parametrize("how", [shutil.move, lambda *both: shutil.copytree(*both, copy_function=shutil.copy)])
@pytest.mark.parametrize("names_its_project", [True, False])
def test_data_inside_move_with_the_project(tmp_path, monkeypatch, how, names_its_project):
    with monkeypatch.context() as patch:
        if not names_its_project:
            patch.setattr(manifest, "project_of", lambda folder: None)
        make(tmp_path / "before", patch)
    (tmp_path / "elsewhere").mkdir()
    monkeypatch.chdir(after := Path(how(tmp_path / "before", tmp_path / "elsewhere/after")))
    monkeypatch.setattr(prepare, "make_data_set", None)
    assert roots() == [after / "data/inside", tmp_path / "outside"]
    assert not update_versions(Workspace())
    assert is_indexed(Workspace(), "own", read_params().pairs["own"])
    prepare.prepare_pair(Workspace(), read_params(), "own")
    shutil.rmtree(tmp_path / "before", ignore_errors=True)
    inside = Manifest.load(Workspace().data("inside"))
    assert np.array_equal(inside.image(inside.videos[0].frames[0].image), photo(0, CLASSES.shape))
    assert all(Path(file).is_file() for file in inside.files)


def test_a_copy_without_the_data_reads_those_of_the_original(tmp_path, monkeypatch):
    make(tmp_path / "before", monkeypatch)
    shutil.copytree("artifacts", tmp_path / "worktree/artifacts")
    monkeypatch.chdir(tmp_path / "worktree")
    assert roots()[0] == tmp_path / "before/data/inside"


def test_init_writes_the_paths_inside_of_a_project_relative_to_it(tmp_path):
    assert within_project({"root": str(tmp_path / "mine/sim")}, tmp_path / "mine") == {"root": "sim"}
    assert within_project({"root": str(tmp_path / "sim")}, tmp_path / "mine") == {"root": str(tmp_path / "sim")}
