"""A stage that runs in another clone: what it reads travels there, and its result back, without a common folder."""

import shutil
import subprocess
from pathlib import Path

import pytest
from helpers.slow_project import create, settings

from crossfade.pipeline.config.project import create_project
from crossfade.pipeline.engines.exchange import pack, pack_inputs, pull, push, unpack
from crossfade.pipeline.engines.graph import REPRO, is_done, read_graph

pytestmark = pytest.mark.slow

GRAPH = """
  versions: {cmd: mkdir none && echo 1 > versions.json, outs: [versions.json: {cache: false}, none: {cache: false}]}
  data: {cmd: mkdir data && echo 1 > data/frame, outs: [data]}
  index: {cmd: ls data/* > list, deps: [data, none], outs: [list], meta: {refers: true}}
  train:
    cmd: cat $(cat list) > weights && echo 5 > metrics.json
    deps: [list]
    outs: [weights: {persist: true}]
    metrics: [metrics.json: {cache: false}]
"""


def test_a_stage_runs_in_another_clone(tmp_path, monkeypatch):
    def call(*command):
        subprocess.run(command, env=settings(), check=True, capture_output=True)

    head, node = tmp_path / "head", tmp_path / "node"
    head.mkdir()
    create(head, GRAPH)
    monkeypatch.chdir(head)
    call("dvc", "remote", "add", "--default", "store", str(tmp_path / "remote"))
    shutil.copytree(head, node)
    call("dvc", "repro", "index")
    call(*push())
    stages = read_graph()
    (train,) = (stage for stage in stages if stage.name == "train")
    inputs = pack_inputs(train, stages)

    monkeypatch.chdir(node)
    unpack(inputs)
    call(*pull(inputs.recorded))
    assert Path("none").is_dir()
    call(*REPRO, "train")
    call(*push(["train"]))
    result = pack(train.small, ["train"])

    monkeypatch.chdir(head)
    assert not is_done("train")
    unpack(result)
    call(*pull(["train"]))
    assert is_done("train")
    assert [Path(name).read_text() for name in ("weights", "metrics.json")] == ["1\n", "5\n"]


def test_a_continued_recipe_is_sent_the_model_that_it_starts_from(tmp_path, monkeypatch):
    create_project(tmp_path, "footage")
    monkeypatch.chdir(tmp_path)
    reads = {stage.name: stage.reads for stage in read_graph()}
    for stage in ("continue", "evaluate_continued"):
        assert "adapt@street_footage-self_training-0" in reads[f"{stage}@street_footage-second_round-0"]
