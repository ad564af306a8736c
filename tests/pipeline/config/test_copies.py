"""Copies of a project that git or DVC made find the files that git does not keep."""

import subprocess

import pytest
import yaml

from crossfade.pipeline.config.copies import originals, with_originals
from crossfade.pipeline.config.paths import read_paths

AUTHOR = ("-c", "user.name=t", "-c", "user.email=t@example.org")


def git(folder, *arguments):
    subprocess.run(["git", *AUTHOR, *arguments], cwd=folder, check=True, capture_output=True)


def worktree(project, copy):
    git(project, "worktree", "add", str(copy))


def clone(project, copy):
    git(project.parent, "clone", str(project), str(copy))


def queued(project, copy):
    """As `dvc exp run --temp` does, wherever the folder is that is asked for."""
    inside = project / "sub/.dvc/tmp/exps/standalone/tmp1"
    inside.parent.mkdir(parents=True)
    git(project, "clone", str(project), str(inside))
    copy.symlink_to(inside)


@pytest.fixture
def project(tmp_path):
    """A repository with a project in a folder, whose data git does not keep."""
    root = tmp_path / "repository"
    (root / "sub/data/camvid").mkdir(parents=True)
    (root / "sub/drive.mp4").write_bytes(b"video")
    (root / "sub/labels").mkdir()
    (root / "sub/paths.yaml").write_text("footage: {videos: drive.mp4}\ncamvid: {}\n")
    (root / "sub/params.yaml").write_text("seeds: [0]")
    git(tmp_path, "init", "-q", str(root))
    git(root, "add", "sub/params.yaml")
    git(root, "commit", "-qm", "project")
    return root


@pytest.mark.parametrize("copied", [worktree, clone, queued])
def test_a_copy_reads_the_data_of_the_project(project, tmp_path, copied):
    copied(project, tmp_path / "copy")
    copy, original = tmp_path / "copy/sub", project / "sub"
    assert next(originals(copy)) == original
    assert read_paths(copy / "paths.yaml") == yaml.safe_load((original / "paths.yaml").read_text())
    section = {"kind": "labels", "videos": ["drive.mp4", "*.mp4"], "labels": {"folder": "labels", "table": "camvid11"}}
    found = {"folder": str(original / "labels"), "table": "camvid11"}
    videos = [str(original / "drive.mp4"), str(original / "*.mp4")]
    assert with_originals(section, copy) == section | {"videos": videos, "labels": found}
    assert with_originals({"root": "data/camvid", "videos": "drive.mp4"}, copy) == {
        "root": str(original / "data/camvid"),
        "videos": "drive.mp4",  # in `root`
    }
    (copy / "labels").mkdir()
    assert with_originals(section, copy)["labels"] == section["labels"]


def test_other_folders_are_left_alone(project, tmp_path):
    assert not [*originals(project / "sub")]
    assert not [*originals(tmp_path)]
    section = {"videos": "nothing.mp4", "labels": {"folder": "nowhere"}}
    assert with_originals(section, project / "sub") == section


@pytest.mark.parametrize("text", ["", ".", "~", "a\0b", "x" * 300, "**", "[", "***/a", "/", "/nowhere"])
def test_any_text_may_stand_for_a_path(project, tmp_path, text):
    clone(project, tmp_path / "copy")
    assert with_originals({"videos": text}, tmp_path / "copy/sub") == {"videos": text}
