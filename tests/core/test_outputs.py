"""Places for results are checked before the work; a complete result is never lost."""

import os
from pathlib import Path

import pytest

from crossfade.core import outputs
from crossfade.core.errors import UserError
from crossfade.core.outputs import NotReplacedError, check_file, check_folder, new_folder


@pytest.fixture
def place(tmp_path, monkeypatch):
    """A folder with an empty one, a link to it, a mount point whose name has a blank, and one with content."""
    for name in ("empty", "mounted here", "full/inside"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "link").symlink_to(tmp_path / "empty")
    (tmp_path / "file").write_text("mine")
    table = tmp_path / "full/mountinfo"
    escaped = str(tmp_path / "mounted here").replace(" ", "\\040")
    table.write_text(f"22 1 0:21 / /proc rw - proc proc rw\n25 1 0:2 /x {escaped} rw - tmpfs tmpfs rw\n")
    monkeypatch.setattr(outputs, "MOUNTS", table)
    monkeypatch.chdir(tmp_path / "full/inside")
    return tmp_path


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("mounted here", "is a mount point"),
        ("link", "is a link"),
        ("full/inside", "is the current folder"),
        ("full", "is not an empty folder"),
        ("file", "is not an empty folder"),
        ("file/below", "cannot write"),
        ("x" * 300, "File name too long"),
    ],
)
def test_folders_that_cannot_be_replaced_are_refused(place, name, words):
    with pytest.raises((UserError, OSError), match=words):
        check_folder(place / name)


def test_files_that_cannot_be_replaced_are_refused(place):
    (place / "latest").symlink_to(place / "file")
    os.mkfifo(place / "pipe")
    for name, words in (
        ("empty", "is a folder"),
        ("file/below", "cannot write"),
        ("latest", "is a link or a device"),
        ("pipe", "is a link or a device"),
    ):
        with pytest.raises(UserError, match=words):
            check_file(place / name)
    check_file(place / "file")
    check_file(place / "new/file")
    check_folder(place / "empty")
    assert (place / "file").read_text() == "mine"
    assert not list(place.rglob(".*"))


def test_a_folder_appears_whole_or_not_at_all(place):
    with new_folder(place / "empty") as folder:
        (folder / "a").write_text("a")
    assert [file.name for file in (place / "empty").iterdir()] == ["a"]
    with pytest.raises(FileNotFoundError), new_folder(place / "new") as folder:
        (folder / "lacking" / "a").write_text("a")
    assert not (place / "new").exists()
    assert not list(place.glob(".*"))


def test_a_result_that_cannot_get_its_name_is_kept_and_named(place):
    with pytest.raises(NotReplacedError) as error, new_folder(place / "new") as folder:
        [(path / "a").mkdir(parents=True) for path in (place / "new", folder)]
    kept = Path(str(error.value).rpartition("the result is complete, move it from ")[2])
    assert [file.name for file in kept.iterdir()] == ["a"]
    assert not kept.name.startswith(".")  # else a later process would take it for unfinished
