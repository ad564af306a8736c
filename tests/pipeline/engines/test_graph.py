"""What a kill of DVC leaves behind does not stop the next flow."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from dvc.dvcfile import Lockfile
from dvc.repo import Repo

from crossfade.core.files import part_of
from crossfade.pipeline.engines.graph import _repair

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[3]


@pytest.fixture
def repo(tmp_path):
    with Repo.init(str(tmp_path), no_scm=True) as repo:
        yield repo


def test_an_incomplete_list_of_files_in_use_is_removed_unless_dvc_is_running(repo, tmp_path):
    file = tmp_path / ".dvc/tmp/rwlock"
    _repair(repo)
    file.write_text("{}")
    _repair(repo)
    assert file.read_text() == "{}"
    file.write_text('{"write": {"artifacts/da')
    (tmp_path / "dvc").write_text("print(1, flush=True); import time; time.sleep(60)")
    with subprocess.Popen([sys.executable, "dvc"], cwd=tmp_path, stdout=subprocess.PIPE) as running:
        running.stdout.readline()
        _repair(repo)
        assert file.exists()
        running.kill()
    _repair(repo)
    assert not file.exists()


def test_whole_stages_of_an_incomplete_dvc_lock_are_kept(repo, tmp_path):
    """DVC writes the file in place, so that a kill may leave any part of it."""
    lock = tmp_path / "dvc.lock"
    outs = "    outs:\n    - path: {0}\n      md5: 900150983cd24fb0d6963f7d28e17f72\n      size: 3\n"
    head, first, second = "schema: '2.0'\nstages:\n", *(f"  {n}:\n    cmd: ü\n{outs.format(n)}" for n in "ab")
    whole = (head + first + second).encode()
    lock.write_bytes(whole)
    _repair(repo)
    assert lock.read_bytes() == whole
    for length in range(len(whole)):
        lock.write_bytes(whole[:length])
        _repair(repo)
        if length and whole[:length].endswith(b"\n"):
            continue  # it may be what someone has written
        assert not lock.exists() or Lockfile(repo, str(lock)).load()
        assert length < len((head + first).encode()) or lock.read_text().startswith(head + first)


def test_a_dvc_lock_that_ends_among_data_sets_keeps_its_stages(repo, tmp_path):
    """`dvc ds add` writes them after the stages."""
    lock, stages = tmp_path / "dvc.lock", "schema: '2.0'\nstages:\n  a:\n    cmd: b\n"
    data = "datasets:\n- name: data\n  url: /data\n  type: dvc\n  rev_lock: 4a5b"
    for length in range(1, len(data)):
        lock.write_text(stages + data[:length])
        _repair(repo)
        assert lock.read_text().startswith(stages)
        assert data[:length].endswith("\n") or Lockfile(repo, str(lock)).load()


def test_a_dvc_lock_with_conflicts_is_left_alone(repo, tmp_path):
    text = "schema: '2.0'\nstages:\n<<<<<<< ours\n  a:\n    cmd: b\n"
    (tmp_path / "dvc.lock").write_text(text)
    _repair(repo)
    assert (tmp_path / "dvc.lock").read_text() == text


def test_dvc_does_not_compare_what_a_killed_process_was_writing(tmp_path):
    shutil.copy(ROOT / ".dvcignore", tmp_path)
    with Repo.init(str(tmp_path), no_scm=True) as repo:
        model = tmp_path / "artifacts" / "pretrained" / "street" / "seed-0" / "lite0"
        assert repo.dvcignore.is_ignored_file(str(part_of(model)))
        assert repo.dvcignore.is_ignored_dir(str(part_of(model)))
        assert not repo.dvcignore.is_ignored_dir(str(model))
