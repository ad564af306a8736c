"""What runs in one process leaves DVC nothing to do, and labels that no recipe learns from cost nothing."""

import shutil
import subprocess
from pathlib import Path

import pytest
import yaml
from dvc.repo import Repo
from helpers.toy_towns import TOWNS

from crossfade.cli import stages
from crossfade.pipeline.compare import compare_pair
from crossfade.pipeline.config.project import CHECKOUT, create_project
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.evaluate import score
from crossfade.pipeline.placeholders import UNUSED
from crossfade.pipeline.running_stage import running_stage
from crossfade.pipeline.train import train_recipe
from crossfade.pipeline.unrecorded_results import entered_into_graph
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

pytestmark = pytest.mark.slow

NETWORK = {"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False, "channels": 16, "skip_channels": 8}
TAUGHT = {"name": "self_training", "teacher": {"kind": "pseudo_labels", "name": "given"}, "batch_norm": {"batches": 1}}
PLAIN = {"network": "other", "method": {"name": "supervised"}}
PARAMS = TOWNS | {
    "networks": {"small": NETWORK, "other": NETWORK},
    "teachers": {"given": {"kind": "model", "folder": "street-lite0", "frames": 2}},
    "recipes": {"taught": {"network": "small", "method": TAUGHT}, "plain": PLAIN},
    "continued": {"longer": PLAIN | {"start": "plain"}},
}
PLACE = Workspace()


@pytest.fixture(scope="module")
def finished(tmp_path_factory):
    folder = tmp_path_factory.mktemp("finished")
    create_project(folder, text=yaml.safe_dump(PARAMS))
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        with entered_into_graph(PLACE, params := read_params()) as outputs:
            for recipe in params.recipe_names:
                train_recipe(PLACE, params, "town", recipe, 0, Runtime(device="cpu"))
                score(PLACE, params, "town", recipe, 0, "cpu")
                outputs.append(PLACE.evaluation("town", recipe, 0))
            outputs.append(compare_pair(PLACE, params, "town"))
    return folder


@pytest.fixture
def project(finished, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(finished, tmp_path / "project"))
    monkeypatch.setenv("PYTHONPATH", str(CHECKOUT))
    yield
    running_stage.cache_clear()


def changed(*targets):
    update_versions(PLACE)
    with Repo() as repo:
        return {stage.addressing for stage in repo.reproduce(targets or None, dry=True)} - {"versions"}


def change_recipes(**recipes):
    Path("params.yaml").write_text(yaml.safe_dump(PARAMS | {"recipes": PARAMS["recipes"] | recipes}))


def test_dvc_finds_nothing_to_do(project):
    assert changed() == set()


def test_unused_labels_are_a_note_until_a_recipe_learns_from_them(project, monkeypatch, capsys):
    folder = PLACE.pseudo_labels("town", "given", "other", 0)
    shutil.rmtree(folder)  # as DVC does
    monkeypatch.setenv("DVC_STAGE", "label@town-given-other-0")
    monkeypatch.setattr("sys.argv", ["label", "--pair=town", "--teacher=given", "--network=other", "--seed=0"])
    stages.label()
    assert "nothing to do" in capsys.readouterr().out
    assert [file.name for file in folder.iterdir()] == [UNUSED]
    change_recipes(new={"network": "other", "method": TAUGHT})
    assert changed("label@town-given-other-0") == {"candidates@town-given-other-0", "label@town-given-other-0"}
    stages.label()
    assert [*folder.glob("*.png")]
    assert not (folder / UNUSED).exists()


def test_a_continued_recipe_follows_its_start_alone(project):
    def finish_time_after_repro():
        subprocess.run(["dvc", "repro", "continue@town-longer-0"], check=True)
        return (PLACE.model("town", "longer", 0) / "run.json").read_text()

    before = (PLACE.model("town", "longer", 0) / "run.json").read_text()
    change_recipes(new=PLAIN)
    assert finish_time_after_repro() == before
    change_recipes(plain=PLAIN | {"training": {"steps": 1}})
    assert finish_time_after_repro() != before


def test_a_clone_without_the_notes_trains_nothing(project, monkeypatch):
    shutil.rmtree(PLACE.artifacts / "trained")
    monkeypatch.setattr("sys.argv", ["versions"])
    stages.versions()
    assert changed() == set()
