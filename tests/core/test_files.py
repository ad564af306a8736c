"""At any moment a reader finds the old content or the new one, and nothing else stays behind."""

import errno
import os
import sys
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import torch

from crossfade.core import files as io
from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, atomic_path, expanded
from crossfade.models.weight_files import read_state

pytestmark = [pytest.mark.slow, pytest.mark.forks]

CHANGES = {"open", "os.mkdir", "os.remove", "os.rename", "os.rmdir", "shutil.rmtree"}


def write(path, text):
    with (atomic_folder if path.name == "folder" else atomic_path)(path) as temporary:
        if path.name == "folder":
            (temporary / "deep").mkdir()
            (temporary / "deep" / "text").write_text(text)
        (temporary / "text" if path.name == "folder" else temporary).write_text(text)


def killed(work, point):
    """Do something in a process that ends without any cleaning before its change number `point` of the disk."""
    process = os.fork()
    if process:
        return os.waitstatus_to_exitcode(os.waitpid(process, 0)[1]) != 0
    io._sweep.cache_clear()  # which a process that was not forked begins without
    seen = count(1)
    sys.addaudithook(lambda event, _: event in CHANGES and next(seen) == point and os._exit(9))
    work()
    os._exit(0)


def content(path):
    files = [path] if path.is_file() else [path / "text", path / "deep" / "text"]
    return {file.read_text() for file in files}


@pytest.mark.parametrize("name", ["file", "folder"])
def test_a_kill_before_any_change_leaves_the_old_or_the_new(tmp_path, name):
    path = tmp_path / name
    seen = []
    for point in count(1):
        write(path, "old")
        done = not killed(lambda: write(path, "new"), point)
        seen.append(*content(path))
        assert not killed(lambda: write(path, "later"), 0)
        assert [*tmp_path.iterdir()] == [path]  # what the killed process left is gone
        if done:
            break
    assert seen[0] == "old"
    assert seen[-1] == "new"
    assert len(seen) > 4


def test_leftovers_go_without_another_writer_unless_their_process_lives(tmp_path):
    path = tmp_path / "steps" / "folder"
    write(path, "old")
    with atomic_path(tmp_path / "file") as mine:
        mine.write_text("still being written")
        assert killed(lambda: write(path, "new"), 4)
        assert len([*path.parent.iterdir()]) == 2
        io.remove_leftovers(tmp_path)
        assert [*path.parent.iterdir()] == [path]
    assert (tmp_path / "file").read_text() == "still being written"


@pytest.mark.parametrize("name", ["file", "folder"])
def test_everything_is_on_the_disk_before_and_after_it_is_renamed(tmp_path, name, monkeypatch):
    synced, sync = [], os.fsync
    monkeypatch.setattr(os, "fsync", lambda file: (synced.append(os.fstat(file).st_ino), sync(file)))
    write(tmp_path / name, "new")
    path = tmp_path / name
    files = [path, *path.rglob("*")]
    assert {file.stat().st_ino for file in files} == set(synced[:-1])
    assert synced[-1] == tmp_path.stat().st_ino


def test_without_a_swap_in_one_step_a_folder_is_replaced_too_and_kept_if_that_fails(tmp_path, monkeypatch):
    monkeypatch.setattr(io, "ctypes", SimpleNamespace(CDLL=lambda *_, **__: None))
    path = tmp_path / "folder"
    write(path, "old")
    write(path, "new")
    assert content(path) == {"new"}
    replace = type(path).replace

    def failing(self, target):
        if target == path and "new" in (self / "text").read_text():
            raise OSError(5, "Input/output error")
        return replace(self, target)

    write(path, "old")
    monkeypatch.setattr(type(path), "replace", failing)
    with pytest.raises(UserError, match="Input/output"):
        write(path, "new")
    assert content(path) == {"old"}
    assert [*tmp_path.iterdir()] == [path]


def test_a_folder_does_not_replace_a_file(tmp_path):
    (tmp_path / "folder").write_text("kept")
    with pytest.raises(UserError, match="cannot write"):
        write(tmp_path / "folder", "new")
    assert (tmp_path / "folder").read_text() == "kept"


def test_the_home_folder_is_found_in_every_path(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    torch.save({"weight": torch.ones(2)}, tmp_path / "w.pth")
    assert read_state(Path("~/w.pth"))["weight"].tolist() == [1, 1]
    assert expanded("~absent/a") == Path("~absent/a")


def test_a_disk_may_refuse_to_flush_a_folder_but_not_a_file(tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(errno.EINVAL, "Invalid argument")))
    io.sync(tmp_path)
    with pytest.raises(OSError, match="Invalid"):
        io.sync(tmp_path / "file")
