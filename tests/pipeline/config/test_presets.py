"""An entry that names a preset equals one in which it is written out, and DVC notices when the presets change."""

import shutil
from pathlib import Path

import pytest
import yaml
from helpers.toy_towns import TOWNS

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.pipeline import versions
from crossfade.pipeline.config import presets
from crossfade.pipeline.config.presets import with_presets
from crossfade.pipeline.config.schema import check_params, read_params
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import SOURCE, TARGET, Workspace

RECIPE = {"preset": "dinov2_stcl", "network": "small"}
SHORT = TOWNS | {"teachers": {"dinov2": {"preset": "dinov2"}}, "recipes": {"taught": RECIPE}}


def checked(**sections):
    return check_params(yaml.safe_dump(SHORT | sections))


def test_a_preset_equals_its_settings_written_out():
    teacher = {
        "kind": "foundation", "encoder": "dinov2", "names": "siglip2-base", "regions": "sam2.1-tiny",
        "source_frames": 24, "frames": 40, "propagate": 2,
        "refine": {"edges": 5, "start_weight": 0.0, "spatial_prior": 0.0, "surfaces_only": False, "islands": 0.0},
    }  # fmt: skip
    method = {"name": "frozen_head", "teacher": {"kind": "pseudo_labels", "name": "dinov2"}}
    long = checked(teachers={"dinov2": teacher}, recipes={"a": {"network": "small", "steady": True, "method": method}})
    short = checked(teachers={"dinov2": {"preset": "dinov2_names"}}, recipes={"a": RECIPE | {"preset": "dinov2_head"}})
    assert (short.teachers, short.recipes) == (long.teachers, long.recipes)


def test_an_entry_changes_only_the_keys_that_it_has():
    changes = {"method": {"source_photometric": {"noise": 0.5}, "alignment": {"spans": [2]}}, "steady": False}
    again = RECIPE | {"start": "taught", "training": {"optimizer": {"lr": 0.5}}}
    params = checked(recipes={"taught": RECIPE, "changed": RECIPE | changes}, continued={"again": again})
    taught, changed = params.recipe("taught"), params.recipe("changed")
    assert changed.method.source_photometric == taught.method.source_photometric.model_copy(update={"noise": 0.5})
    assert (changed.method.alignment.spans, changed.steady, taught.steady) == ((2,), False, True)
    assert params.recipe("again").method == taught.method == checked().recipe("taught").method
    assert params.training_of("again").optimizer == params.training_of("taught").optimizer.model_copy(
        update={"lr": 0.5}
    )


def test_a_preset_can_build_on_another(tmp_path, monkeypatch):
    file = tmp_path / "presets.yaml"
    file.write_text("teachers: {a: {frames: 1, refine: {edges: 2}}, b: {preset: a, refine: {islands: 0}}}")
    monkeypatch.setattr(presets, "FILE", file)
    resolved = with_presets({"teachers": {"mine": {"preset": "b", "frames": 3}}})
    assert resolved == {"teachers": {"mine": {"frames": 3, "refine": {"edges": 2, "islands": 0}}}}


@pytest.mark.parametrize(
    ("sections", "message"),
    [
        ({"recipes": {"a": RECIPE | {"preset": "dinov2_stlc"}}}, r"recipes\.a\.preset.*did you mean 'dinov2_stcl'"),
        ({"teachers": {"dinov2": {"preset": "dino2"}}}, r"teachers\.dinov2\.preset.*did you mean 'dinov2'"),
        ({"continued": {"a": {"preset": ["dinov2"]}}}, r"continued\.a\.preset"),
        ({"recipes": {"a": RECIPE | {"method": {"dice_wieght": 1}}}}, "did you mean 'dice_weight'"),
        ({"teachers": {}}, "teacher .*'dinov2'"),
    ],
)
def test_mistakes_are_said(sections, message):
    with pytest.raises(UserError, match=f"params.yaml: .*{message}"):
        checked(**sections)


def test_a_dvc_experiment_can_override_a_key_of_a_preset(tmp_path):
    from dvc.utils.hydra import apply_overrides

    file = tmp_path / "params.yaml"
    file.write_text(yaml.safe_dump(SHORT))
    apply_overrides(str(file), ["+recipes.taught.method.dice_weight=0.5"])
    assert read_params(file).recipe("taught").method == checked().recipe("taught").method.model_copy(
        update={"dice_weight": 0.5}
    )


@pytest.mark.parametrize("named", [True, False])
def test_a_new_version_reaches_the_stages_that_read_presets_if_the_project_names_one(named, tmp_path, monkeypatch):
    from dvc.repo import Repo

    monkeypatch.chdir(tmp_path)
    Path("params.yaml").write_text(yaml.safe_dump((SHORT if named else with_presets(SHORT)) | {"continued": {}}))
    shutil.copy(Path(__file__).parents[3] / "dvc.yaml", tmp_path)
    workspace = Workspace()

    def seen():
        """What DVC compares for the stage `index`, and the files that this stage writes."""
        versions.update_versions(workspace)
        prepare_pair(workspace, read_params(), "town")
        declared = [file.read_params() for file in stages["index@town"].params]
        return [declared, *(read_json(workspace.side("town", side)) for side in (SOURCE, TARGET))]

    with Repo.init(no_scm=True) as repo:
        stages = {stage.addressing: stage for stage in repo.index.stages}
        before = seen()
        monkeypatch.setattr(versions, "PRESETS", versions.PRESETS + 1)
        assert [old != new for old, new in zip(before, seen(), strict=True)] == [named, False, named]
    assert ("presets" in workspace.versions.read_text()) == named
    for name in ("teach@town-dinov2-0", "label@town-dinov2-small-0", "adapt@town-taught-0"):
        assert "artifacts/pairs/town" in [dependency.def_path for dependency in stages[name].deps]


@pytest.mark.parametrize(("ids", "taught"), [((0, 1), True), ((1, 2), False), ((1, 2), True), ((0, [1, 255]), True)])
def test_only_pseudo_labels_of_renumbered_classes_depend_on_how_they_are_read(ids, taught, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    classes = [{"name": "road", "id": ids[0]}, {"name": "car", "id": ids[1]}]
    pairs = {"town": TOWNS["pairs"]["town"] | {"label_space": "mine"}}
    recipe = RECIPE if taught else {"network": "small", "method": {"name": "adabn"}}
    params = SHORT | {"pairs": pairs, "label_spaces": {"mine": {"classes": classes}}, "recipes": {"one": recipe}}
    Path("params.yaml").write_text(yaml.safe_dump(params))
    versions.update_versions(Workspace())
    assert ("renumbering" in read_json(Workspace().versions)["label_spaces"]["mine"]) == (taught and ids != (0, 1))
