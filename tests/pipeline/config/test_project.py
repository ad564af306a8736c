"""`crossfade update` renews the files of a project, and never one that the user has changed."""

import shutil

import pytest

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_json
from crossfade.core.migrations.projects import RECORD
from crossfade.core.yaml_files import dump, parse
from crossfade.pipeline.config import project
from crossfade.pipeline.config.paths import read_paths
from crossfade.pipeline.config.project import Update, create_project, update_project


@pytest.fixture
def library(tmp_path, monkeypatch):
    """The files that a library gives to projects."""
    packaged = tmp_path / "library"
    (packaged / "stages").mkdir(parents=True)
    for name in ("dvc.yaml", "stages/adapt.py", "stages/show.py"):
        (packaged / name).write_text("stages: {}\n# 1\n")
    monkeypatch.setattr(project, "PACKAGED", packaged)
    return packaged


def test_what_the_user_changed_is_kept_and_the_new_version_lies_beside_it(library, tmp_path):
    folder = tmp_path / "mine"
    create_project(folder)
    assert update_project(folder) == Update()
    (folder / "dvc.yaml").write_text("mine")
    (folder / "stages/show.py").write_text("mine, too")
    for name in ("dvc.yaml", "stages/adapt.py", "stages/new.py"):
        (library / name).write_text("2")
    update = update_project(folder)
    assert update == Update(["stages/adapt.py", "stages/new.py"], ["dvc.yaml", "stages/show.py"], ["dvc.yaml.new"])
    assert [(folder / name).read_text() for name in ("dvc.yaml", "dvc.yaml.new", "stages/show.py")] == (
        ["mine", "2", "mine, too"]
    )
    (folder / "dvc.yaml.new").unlink()
    assert update_project(folder) == Update([], ["dvc.yaml", "stages/show.py"], [])


def test_files_that_are_gone_from_the_library_go_unless_they_were_changed(library, tmp_path):
    folder = tmp_path / "mine"
    create_project(folder)
    (folder / "stages/own.py").write_text("mine")
    (folder / "stages/show.py").write_text("mine")
    shutil.rmtree(library / "stages")
    assert update_project(folder) == Update(["stages/adapt.py"], ["stages/show.py"], [])
    assert sorted(file.name for file in (folder / "stages").iterdir()) == ["own.py", "show.py"]


def test_an_interrupted_update_is_completed(library, tmp_path):
    folder = tmp_path / "mine"
    create_project(folder)
    record = read_json(folder / RECORD)
    for name in ("dvc.yaml", "stages/adapt.py"):
        (library / name).write_text("2")
    update_project(folder)
    (folder / "stages/adapt.py").write_text((library / "stages/show.py").read_text())  # as it was before
    write_json(folder / RECORD, record)
    assert update_project(folder) == Update(["stages/adapt.py"])


def test_only_a_project_is_updated(tmp_path):
    with pytest.raises(UserError, match=r"there is no params.yaml in .*: change to the project's folder"):
        update_project(tmp_path)


def test_the_source_checkout_gets_its_files_from_git(library, tmp_path, monkeypatch):
    create_project(tmp_path / "mine")
    monkeypatch.setattr(project, "CHECKOUT", tmp_path / "mine")
    (library / "dvc.yaml").write_text("2")
    assert update_project(tmp_path / "mine") == Update()


def test_locations_move_into_paths_yaml(tmp_path):
    sets = {"a": {"kind": "bdd", "root": "/a", "videos": "clips"}, "b": {"kind": "footage", "videos": "old.mp4"}}
    (tmp_path / "params.yaml").write_text(dump({"data_sets": sets}))
    (tmp_path / "paths.yaml").write_text("{a: {}, b: {videos: new.mp4}}")
    update_project(tmp_path)
    assert read_paths(tmp_path / "paths.yaml") == {"a": {"root": "/a"}, "b": {"videos": "new.mp4"}}
    left = {"a": {"kind": "bdd", "videos": "clips"}, "b": {"kind": "footage"}}
    assert parse((tmp_path / "params.yaml").read_text()) == {"data_sets": left}


def test_the_command_ends_with_one_sentence(tmp_path, monkeypatch, capsys):
    create_project(tmp_path)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "dvc.yaml").write_text((tmp_path / "dvc.yaml").read_text() + "# mine\n")
    (tmp_path / "stages/label.py").write_text("outdated")
    record = read_json(tmp_path / RECORD) | {"dvc.yaml": "0"}
    write_json(tmp_path / RECORD, record | {"stages/label.py": project.sha256(tmp_path / "stages/label.py")})
    assert main(["update"]) == 0
    assert capsys.readouterr().out.splitlines()[-1] == (
        "updated stages/label.py, kept dvc.yaml as you have changed it: merge what you need from dvc.yaml.new, "
        "delete it, and type crossfade run"
    )
