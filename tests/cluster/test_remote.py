"""Machines without a shared disk: two nodes of Ray, each with a clone of its own at the same path, and DVC's remote."""

import os
import shutil
import subprocess

import pytest
from helpers.local_ray import separate
from helpers.slow_project import finish, flow, settings
from helpers.tiny_layouts import camvid_segnet
from test_smallest import PARAMS, clone, write

from crossfade.core.files import read_json

pytest.importorskip("ray", reason="needs pip install 'crossfade[ray]'")
pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(os.geteuid() != 0 or shutil.which("unshare") is None, reason="needs root and unshare"),
]

__all__ = ["clone"]  # the fixture
GRAPH = """
stages:
  data: {cmd: mkdir data && echo 1 > data/frame && touch prepared, outs: [data], meta: {local: true}}
  index: {cmd: ls data/* > list, deps: [data], outs: [list], meta: {refers: true, cpus: 1}}
  train:
    foreach: [a, b]
    do:
      cmd: mkdir model-${item} && cat $(cat list) > model-${item}/weights && pwd -P >> where && echo 5 > ${item}.json
      deps: [list]
      outs: ["model-${item}"]
      metrics: ["${item}.json": {cache: false}]
      meta: {gpu: 1, cpus: 1}
  table: {cmd: cat a.json b.json > table, deps: [a.json, b.json], outs: [table], meta: {cpus: 1}}
"""


def call(folder, *command):
    names = {f"GIT_{role}_{kind}": "a@localhost" for role in ("AUTHOR", "COMMITTER") for kind in ("NAME", "EMAIL")}
    subprocess.run(command, cwd=folder, env=settings(**names), check=True, capture_output=True)


def copies(head, number):
    """Commit the project, name a remote, and clone it for other machines."""
    call(head, "dvc", "remote", "add", "--default", "store", str(head.with_name("remote")))
    call(head, "git", "add", "-A")
    call(head, "git", "commit", "-qm", "a")
    clones = [head.with_name(f"clone-{k}") for k in range(number)]
    for folder in clones:
        call(head, "git", "clone", "-q", ".", str(folder))
    return clones


@pytest.mark.timeout(600)
def test_stages_on_machines_without_a_shared_disk_read_and_return_their_results(tmp_path):
    head = tmp_path / "project"
    head.mkdir()
    (head / "dvc.yaml").write_text(GRAPH)
    call(head, "git", "init", "-q")
    call(head, "dvc", "init", "-q")
    clones = copies(head, 2)
    with separate(head, clones) as address, flow(head, "--on", address, "--no-shared-disk") as process:
        output = finish(process)
    assert process.returncode == 0, output
    assert (head / "table").read_text() == "5\n5\n"
    assert (head / "model-a/weights").read_text() == "1\n"
    assert (head / "prepared").exists()
    assert not (head / "where").exists()  # nothing was trained here
    assert "".join(file.read_text() for clone in clones for file in clone.glob("where")) == f"{head}\n" * 2
    assert "Data and pipelines are up to date." in subprocess.run(
        ["dvc", "repro"], cwd=head, env=settings(), capture_output=True, text=True, check=True
    ).stdout  # fmt: skip


@pytest.mark.timeout(900)
def test_a_packed_data_set_is_only_needed_where_the_flow_starts(clone, tmp_path):
    """CamVid lies beside the project; the machine that trains and evaluates sees an empty folder there."""
    head = shutil.copytree(clone, tmp_path / "project")
    camvid_segnet(tmp_path / "camvid", row=(0, 1, 2, 3, 4, 8, 9, 11))
    (head / "paths.yaml").write_text(f"camvid: {{root: {tmp_path}/camvid}}\n")
    pair = PARAMS["pairs"]["street"] | {"target": "camvid"}
    recipe = {"network": "tiny", "method": {"name": "self_training"}, "training": {"steps": 2}}
    changed = {
        "pairs": {"street": pair},
        "data_sets": {"plain": PARAMS["data_sets"]["plain"], "camvid": {"kind": "camvid", "pack": True}},
        "optical_flow": {"plain": {"estimator": "exact"}, "camvid": {"estimator": "dis", "max_gap": 0.1}},
        "recipes": {"self_training": recipe},
        "continued": {},
    }
    write(head, PARAMS | changed)
    (machine,) = copies(head, 1)
    with (
        separate(head, [machine], cpus=4, only_here=tmp_path / "camvid") as address,
        flow(head, "--on", address, "--no-shared-disk", CROSSFADE_TRACKING="off", PYTHONPATH=str(head)) as process,
    ):
        output = finish(process, 600)
    assert process.returncode == 0, output
    assert read_json(head / "artifacts/metrics/street/self_training/seed-0.json")["miou"] > 0
    assert (machine / "artifacts/models/street/self_training/seed-0").is_dir()
