"""A stage that had to do without a download runs again once the weights can be had."""

import os
import shutil
from pathlib import Path

import pytest
import yaml
from dvc.repo import Repo
from helpers.toy_towns import NETWORK, TOWNS

import stages
from crossfade.core.errors import DownloadError
from crossfade.core.files import write_json
from crossfade.models.frame import encoders
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import LEFT_OUT, STAND_IN, Workspace
from stages import versions

pytestmark = pytest.mark.slow

PARAMS = TOWNS | {
    "seeds": [0, 1],
    "networks": {"own": NETWORK | {"pretrained": True, "optional": True}},
    "teachers": {"own": {"kind": "foundation", "encoder": "test_vit", "optional": True}},
    "recipes": {},
}


@pytest.mark.parametrize(
    ("section", "output", "mark"), [("networks", "own", LEFT_OUT), ("teachers", "own.teacher", STAND_IN)]
)
def test_new_weights_repeat_a_stage_once_and_other_seeds_get_their_results_back(
    section, output, mark, tmp_path, monkeypatch, caplog
):
    monkeypatch.chdir(tmp_path)
    Repo.init(no_scm=True).close()
    folders = {name: Workspace().pretrained("town", output, seed) for seed, name in enumerate(("lacking", "whole"))}
    stage = {"cmd": "true", "params": ["pretraining", {"artifacts/versions.json": [f"{section}.own"]}]}
    graph = {name: stage | {"outs": [os.path.relpath(folder)]} for name, folder in folders.items()}
    write_json(Path("dvc.yaml"), {"stages": graph})
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS))

    def offline(name):
        raise DownloadError("there is no network")

    def due():
        versions.main()
        assert not update_versions(Workspace())  # or the next stage would refuse to start
        with Repo() as repo:
            return {*repo.status()}

    def record():
        with Repo() as repo:
            repo.commit(force=True)

    def restores():
        shutil.rmtree(folders["whole"])
        with Repo() as repo:
            monkeypatch.setattr(stages, "_running", lambda: repo.stage.collect("whole")[0])
            return stages.restore_outputs(only_after=Workspace().versions) and folders["whole"].is_dir()

    monkeypatch.setattr(encoders, "hub_weights", offline)
    versions.main()
    write_json(folders["lacking"] / mark, {})
    write_json(folders["whole"] / "result.json", {})
    record()
    assert not due()
    assert f"{section}.own of params.yaml still lacks its weights, because there is no network" in caplog.text

    monkeypatch.setattr(encoders, "hub_weights", lambda name: encoders.load_timm().create_model(name).state_dict())
    assert due() == due() == {*folders}
    assert "attempt 2" in Workspace().versions.read_text()
    assert restores()
    (folders["lacking"] / mark).rename(folders["lacking"] / "result.json")
    record()
    assert not due()
    Workspace().versions.unlink()  # as in a clone
    assert not due()
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS | {"pretraining": {}}))
    assert not restores()
