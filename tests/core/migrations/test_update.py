"""`crossfade update` rewrites the params.yaml and the dvc.lock of release 0.8.0, so that nothing is trained again."""

from pathlib import Path

import pytest
import yaml
from dvc.repo import Repo

from crossfade.core.migrations.lock import add_versions
from crossfade.core.migrations.params import upgraded_params
from crossfade.core.yaml_files import dump, parse
from crossfade.pipeline.config.project import OLD_PARAMS, update_project

OLD = """\
# my experiment
seeds: [0]
budget: laptop

# the data
data_sets:
  camvid: {kind: camvid, parts: {train: [[0016E5, 0, 480]]}}
adaptation: &short
  optimiser: {lr: 1.0e-3}   # slow
  steps: 1
networks:
  mine:
    kind: deeplab
    optional: true   # may be missing

# the teachers
teachers:
  dinov2:
    preset: dinov2_names
    frames: 4   # few
recipes:
  first: {network: mine, training: {<<: *short, steps: 2}}
continued:
  - name: second   # goes on
    start: first
"""
NEW = """\
# my experiment
seeds: [0]

# the data
data_sets:
  camvid: {kind: camvid, parts: {train: [["0016E5", 0, 480]]}}
adaptation: &short
  optimizer: {lr: 1.0e-3}   # slow
  steps: 1
networks:
  mine:
    kind: deeplab

# the teachers
teachers:
  dinov2:
    preset: dinov2_names
    towns: 12
    street_head: true
    frames: 4   # few
recipes:
  first: {network: mine, training: {<<: *short, steps: 2}}
continued:
  second:          # goes on
    start: first
"""
FIRST, SECOND = (f"artifacts/models/own/{name}/seed-0" for name in ("first", "second"))


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("params.yaml").write_text(OLD)


def updated_lock(stages):
    Path("dvc.lock").write_text(dump({"schema": "2.0", "stages": stages}))
    update_project(Path())
    return parse(Path("dvc.lock").read_text())["stages"]


def test_the_comments_and_anchors_stay(project):
    assert update_project(Path()).written == ["params.yaml"]
    assert Path("params.yaml").read_text() == NEW
    assert update_project(Path()).written == []


def test_a_comment_that_cannot_stay_is_kept_beside_the_file(project):
    Path("params.yaml").write_text(text := OLD + "    training: *short   # after an alias\n")
    update_project(Path())
    assert parse(Path("params.yaml").read_text())["continued"]["second"]["training"]["steps"] == 1
    assert Path(OLD_PARAMS).read_text() == text


def test_a_retired_preset_is_written_out_for_every_parser(project):
    Path("params.yaml").write_text("recipes:\n  mine: {preset: base_detail_stcl, training: {steps: 3}}\n")
    update_project(Path())
    recipe = yaml.safe_load(Path("params.yaml").read_text())["recipes"]["mine"]
    assert "preset" not in recipe
    assert (recipe["training"]["steps"], recipe["training"]["batch"], recipe["training"]["keep_aspect"]) == (3, 8, True)
    assert (recipe["method"]["self_training"], recipe["method"]["feature_blend"]) == (1.0, {"level": "off"})


def test_changed_defaults_are_written_out_in_old_files_alone():
    taught = {"method": {"name": "mean_teacher", "teacher": {"kind": "pseudo_labels", "name": "a"}}}
    default, model = {"preset": "tuned_mean_teacher"}, {"kind": "model"}
    content = {"teachers": {"a": {"kind": "foundation"}, "b": model}, "recipes": {"own": taught, "default": default}}
    assert upgraded_params(content) == content
    new = upgraded_params(content | {"continued": [default | {"name": "again"}]})
    assert new["teachers"] == {"a": {"kind": "foundation", "towns": 16, "street_head": True}, "b": model}
    assert new["recipes"] == {"own": taught | {"start_from": "best_student"}, "default": default}
    assert new["continued"] == {"again": default | {"start_from": "source_model"}}


def test_the_lock_follows_what_was_up_to_date_and_nothing_else(project):
    old, versions = parse(OLD), {"networks.mine": "none attempt 2"}
    stages = {
        name: {"params": {"params.yaml": {"networks.mine": network}, "artifacts/versions.json": {**versions}}}
        for name, network in (("fresh", old["networks"]["mine"]), ("stale", {"kind": "psp", "optional": True}))
    }
    new = updated_lock(stages)
    assert new["fresh"]["params"]["params.yaml"] == {"networks.mine": {"kind": "deeplab"}}
    assert new["fresh"]["params"]["artifacts/versions.json"] == {"networks.mine": "none"}
    assert new["stale"]["params"]["params.yaml"] == stages["stale"]["params"]["params.yaml"]


@pytest.mark.parametrize("has_read", ["present", "earlier"])
def test_a_continued_recipe_gets_its_name_and_follows_the_notes(project, has_read):
    stages = {
        "adapt@own-first-0": {"outs": [{"path": FIRST, "md5": "present"}]},
        "continue@own-recipe0-0": {
            "deps": [{"path": FIRST, "md5": has_read}],
            "params": {"params.yaml": {"continued": parse(OLD)["continued"]}},
            "outs": [{"path": SECOND, "md5": "any"}],
        },
    }
    updated_lock(stages)
    Path("versions.json").write_text('{"continued": {"second": "none"}}')
    add_versions(Path(), Path("versions.json"))
    stage = parse(Path("dvc.lock").read_text())["stages"]["continue@own-second-0"]
    assert stage["params"] == {
        "params.yaml": {"continued.second": {"start": "first"}},
        "artifacts/versions.json": {"continued.second": "none"},
    }
    Path("dvc.lock").unlink()
    with Repo.init(no_scm=True) as repo:
        (notes,) = repo.add("artifacts/trained/own/seed-0")
    expected = notes.outs[0].hash_info.value if has_read == "present" else "earlier"
    assert [each["md5"] for each in stage["deps"]] == [expected]


@pytest.mark.parametrize("others", [{}, {"detail_source": {}}])
def test_a_control_that_the_user_has_removed_is_no_longer_named(others):
    old = {"recipes": {"detail_stcl": {"control": "detail_source"}} | others, "continued": []}
    assert ("control" in upgraded_params(old)["recipes"]["detail_stcl"]) == bool(others)
