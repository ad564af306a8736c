"""The stages of dvc.yaml request a GPU if they need one."""

import shutil
from pathlib import Path

import pytest
from dvc.repo import Repo

from crossfade.core.errors import UserError
from crossfade.core.yaml_files import parse
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.engines.graph import Resources, read_graph

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize(("experiment", "gpus"), [("street", {0}), ("viper_cityscapes_resnet101", {1})])
def test_optical_flow_requests_a_gpu_only_for_raft(tmp_path, monkeypatch, experiment, gpus):
    monkeypatch.chdir(tmp_path)
    Repo.init(str(tmp_path), no_scm=True).close()
    shutil.copy(ROOT / "dvc.yaml", tmp_path)
    (tmp_path / "params.yaml").write_text(experiment_text(experiment), encoding="utf-8")
    sections = parse(experiment_text(experiment))["optical_flow"]
    requested = {stage.name: stage.resources.gpu for stage in read_graph(("optical_flow",))}
    found = {name: requested[f"optical_flow@{name}"] for name in sections}
    assert found == {name: int(section["estimator"] == "raft") for name, section in sections.items()}
    assert gpus <= set(found.values())


def test_a_condition_that_is_no_mapping_is_refused():
    with pytest.raises(UserError, match="`gpu_if` in the meta of flow"):
        Resources.of("flow", {"gpu_if": "raft"})
