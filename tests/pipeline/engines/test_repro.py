"""dvc.lock is written as DVC writes it, though only one stage of it."""

import subprocess
import sys

import dvc
import pytest
import yaml
from dvc import rwlock
from dvc.utils.serialize import dump_yaml, load_yaml, modify_yaml
from helpers.slow_project import create, settings

from crossfade.pipeline.engines.repro import modify_lock, release_known

pytestmark = pytest.mark.slow

LONG = {"label_spaces": {"a very long name of a key, so that its value": "0123456789abcdef" * 4}}
ENTRIES = {
    "index@street": {
        "cmd": "a\nb 'c' \"d\": e",
        "params": {"params.yaml": {"n": [1, 2.5, None, True, "yes", "12e34"]}},
    },
    "index@street_2": {"cmd": "python -m stages.index " * 9, "outs": [{"path": "a", "md5": "1" * 32, "size": 3}]},
    "a: 'b'": {"cmd": "python", "params": {"artifacts/versions.json": LONG}},
}


@pytest.mark.parametrize("changed", ENTRIES)
def test_a_stage_is_replaced_as_dvc_does(tmp_path, changed):
    ours, theirs = tmp_path / "ours.lock", tmp_path / "theirs.lock"
    with modify_lock(ours) as lock:
        lock["stages"].update(ENTRIES)
    with modify_yaml(theirs) as lock:
        lock.update({"schema": "2.0", "stages": ENTRIES})
    assert ours.read_text() == theirs.read_text()
    for path, modify in ((ours, modify_lock), (theirs, modify_yaml)):
        with modify(path) as lock:
            lock["stages"][changed] = {"cmd": "new", "deps": [{"path": "x"}]}
    assert ours.read_text() == theirs.read_text()
    assert load_yaml(ours)["stages"][changed]["cmd"] == "new"


@pytest.mark.parametrize("first_writer", [modify_lock, modify_yaml])
def test_values_that_params_yaml_names_by_aliases_leave_the_file_readable(tmp_path, first_writer):
    path, shared = tmp_path / "dvc.lock", {"steps": 1}
    entries = {name: {"params": {"pretraining": shared, "adaptation": shared}} for name in "abcd"}
    with first_writer(path) as lock:
        lock.update({"schema": "2.0", "stages": {name: entries[name] for name in "ab"}})
    for name in "acd":
        with modify_lock(path) as lock:
            lock["stages"][name] = entries[name]
    assert load_yaml(path)["stages"] == entries


DATASETS = {"datasets": [{"name": "data", "url": "/data", "type": "dvc", "rev_lock": "a" * 40}]}


@pytest.mark.parametrize("order", ["datasets first", "datasets last", "no stages yet"])
def test_a_stage_stays_among_the_stages_beside_what_dvc_ds_add_writes(tmp_path, order):
    files = ours, theirs = tmp_path / "ours.lock", tmp_path / "theirs.lock"
    stages = {"stages": {} if order == "no stages yet" else dict(ENTRIES)}
    content = {"schema": "2.0", **(stages | DATASETS if order == "datasets last" else DATASETS | stages)}
    for path, modify in zip(files, (modify_lock, modify_yaml), strict=True):
        dump_yaml(path, content)
        for name in ("new", "index@street"):
            with modify(path) as lock:
                lock["stages"][name] = {"cmd": "new", "deps": [{"path": "x"}]}
    assert load_yaml(ours) == load_yaml(theirs)
    assert load_yaml(ours)["datasets"] == DATASETS["datasets"]
    assert ours.read_text() == theirs.read_text()


@pytest.mark.parametrize("style", [{"indent": 4}, {"default_flow_style": True}], ids=str)
def test_a_file_that_another_program_has_formatted_keeps_its_stages(tmp_path, style):
    path = tmp_path / "dvc.lock"
    path.write_text(yaml.safe_dump({"schema": "2.0", "stages": {"a": {"cmd": "a"}, "b": {"cmd": "b"}}}, **style))
    with modify_lock(path) as lock:
        lock["stages"]["b"] = {"cmd": "new"}
    assert load_yaml(path)["stages"] == {"a": {"cmd": "a"}, "b": {"cmd": "new"}}


def test_dvc_uses_what_is_replaced_in_it(tmp_path):
    """Checked with DVC 3.67.1. A later version that fails here needs another `adapt_dvc`, or none."""
    program = """
import sys
from dvc import dvcfile, rwlock
from dvc.cli import main
from crossfade.pipeline.engines import repro

called = set()
repro.adapt_dvc()
for module, name in ((dvcfile, "modify_yaml"), (rwlock, "_release_read"), (rwlock, "_release_write")):
    def note(*arguments, function=getattr(module, name), name=name, **options):
        called.add(name)
        return function(*arguments, **options)
    setattr(module, name, note)
status = main(["repro", "--quiet", "made"])
print(*sorted(called))
sys.exit(status)
"""
    create(tmp_path, "  made: {cmd: echo 1 > made, outs: [made]}\n")
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=tmp_path, env=settings(), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    used = done.stdout.split()
    assert used == ["_release_read", "_release_write", "modify_yaml"], f"DVC {dvc.__version__} uses only {used}"


def test_nothing_is_written_without_a_stage(tmp_path):
    """DVC refuses such a file."""
    with modify_lock(tmp_path / "dvc.lock"):
        pass
    assert not (tmp_path / "dvc.lock").exists()


def test_files_are_released_although_dvc_on_another_machine_has_released_some():
    process, other = {"pid": 1, "cmd": "ours"}, {"pid": 2, "cmd": "theirs"}
    users = {"read": {"a": [other], "b": [process, other], "c": [process]}, "write": {}}
    release_known(rwlock._release_read, users, process, ["a", "b", "c", "d"])
    assert users["read"] == {"a": [other], "b": [other]}
    release_known(rwlock._release_write, users, process, ["e"])
