"""DVC records the parameters that it finds after a stage: they must be those that the stage read."""

import pytest
from dvc.repo import Repo

from crossfade.core.errors import UserError
from crossfade.pipeline.running_stage import running_stage, unchanged_parameters

GRAPH = "stages: {train: {cmd: 'true', params: [steps, recipes.stcl, versions.json: [data]]}}"


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Repo.init(no_scm=True).close()
    (tmp_path / "dvc.yaml").write_text(GRAPH)
    monkeypatch.setenv("DVC_STAGE", "train")
    running_stage.cache_clear()
    yield tmp_path / "params.yaml"
    running_stage.cache_clear()


def run(work):
    with unchanged_parameters():
        work()


def test_a_stage_fails_if_a_value_that_it_depends_on_was_changed_meanwhile(project):
    project.write_text("{steps: 1, other: 1, recipes: {stcl: {lr: 1}}}")
    run(lambda: project.write_text("{steps: 1, other: 2, recipes: {stcl: {lr: 1}}}"))
    with pytest.raises(UserError, match=r"params\.yaml was changed while this stage ran"):
        run(lambda: project.write_text("{steps: 1, recipes: {stcl: {lr: 2}}}"))
    with pytest.raises(UserError, match="a file of a data set was changed while this stage ran"):
        run(lambda: (project.parent / "versions.json").write_text('{"data": "b"}'))
