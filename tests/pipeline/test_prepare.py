"""What is up to date of a pair, whoever made it, is kept; what is not is made again before it is read."""

import copy
import json
import shutil

import cv2
import numpy as np
import pytest
import yaml
from datasets.test_footage import drive
from helpers.toy_towns import TOWNS

from crossfade.cli.stages import download
from crossfade.core.files import read_json
from crossfade.datasets import prepare_data_set
from crossfade.pipeline import prepare
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.versions import update_versions
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow

OWN = {"kind": "footage", "clip_frames": 3, "labels": {"folder": "labels", "table": "cityscapes19"}}
PARAMS = TOWNS | {
    "pairs": {"own": TOWNS["pairs"]["town"] | {"target": "footage"}},
    "data_sets": {"plain": TOWNS["data_sets"]["plain"], "footage": OWN},
    "optical_flow": {name: {"estimator": "none"} for name in ("plain", "footage")},
    "recipes": {},
}


def write_labels(folder, value):
    folder.mkdir(exist_ok=True)
    for k in (5, 20):
        cv2.imwrite(str(folder / f"drive_{k:06d}.png"), np.full((72, 96), value, np.uint8))


@pytest.fixture(scope="module")
def finished(tmp_path_factory):
    """A project whose pair of rendered frames and labeled footage has been made."""
    folder = tmp_path_factory.mktemp("project")
    drive(folder / "drive.mp4", [(40, 2)])
    write_labels(folder / "labels", 0)
    write_labels(folder / "others", 1)
    (folder / "params.yaml").write_text(yaml.safe_dump(PARAMS))
    (folder / "paths.yaml").write_text("footage: {videos: drive.mp4}")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        prepare.prepare_pair(Workspace(), read_params(), "own")
    return folder


@pytest.fixture
def project(finished, tmp_path, monkeypatch):
    """A copy of it in the current folder, and the data sets that are made from here on."""
    folder, made = shutil.copytree(finished, tmp_path / "project"), []
    monkeypatch.chdir(folder)
    kept = prepare.prepare_data_set
    monkeypatch.setattr(prepare, "prepare_data_set", lambda c, f, workers: made.append(f.name) or kept(c, f, workers))
    return folder, made


def shown():
    """The ids in the labels that models are scored with."""
    domain = DomainPair.open(Workspace(), "own").evaluation
    refs = [frame.label for video in domain.videos for frame in video.frames if frame.label]
    return {int(value) for ref in refs for value in np.unique(domain.manifest.label(ref))}


def edit(folder, change):
    params = copy.deepcopy(PARAMS)
    change(params)
    (folder / "params.yaml").write_text(yaml.safe_dump(params))


def test_a_changed_section_or_file_is_read_again(project):
    folder, made = project
    assert (shown(), made) == ({0}, [])
    edit(folder, lambda params: params["data_sets"]["footage"]["labels"].update(folder="others"))
    assert (shown(), made) == ({1}, ["footage"])
    write_labels(folder / "others", 2)
    assert (shown(), made) == ({2}, ["footage"] * 2)
    assert (shown(), made) == ({2}, ["footage"] * 2)
    edit(folder, lambda params: params["pairs"]["own"].update(label_space="cityscapes19"))
    assert len(DomainPair.open(Workspace(), "own").class_pixels) == 19
    assert made == ["footage"] * 3


def test_what_cannot_be_read_again_is_used_as_it_is(project):
    folder, made = project
    (folder / "drive.mp4").unlink()
    shutil.rmtree(folder / "labels")
    assert (shown(), made) == ({0}, [])


def test_what_the_stage_has_made_is_kept(project, monkeypatch):
    folder, made = project
    edit(folder, lambda params: params["data_sets"]["footage"].update(clips=5))
    monkeypatch.setattr("sys.argv", ["stages.download", "--data-set", "footage", "--workers", "1"])
    download()
    assert (shown(), made) == ({0}, ["footage"])
    edit(folder, lambda params: params["data_sets"]["footage"].update(clips=6))
    assert (shown(), made) == ({0}, ["footage"] * 2)


def test_what_dvc_has_restored_is_kept(project):
    """DVC puts another folder in place of the one that is known, and lists in dvc.lock what it was made of."""
    folder, made = project
    edit(folder, lambda params: params["data_sets"]["footage"].update(clips=5))
    update_versions(Workspace())
    params = read_params()
    shutil.rmtree(Workspace().data("footage"))
    prepare_data_set(params.data_sets["footage"], Workspace().data("footage"))
    section = yaml.safe_load((folder / "params.yaml").read_text())["data_sets"]["footage"]
    versions = read_json(Workspace().versions)["data_sets"]
    recorded = {
        "params.yaml": {"data_sets.footage": section},
        "artifacts/versions.json": {"data_sets.footage": versions["footage"]},
    }
    lock = {"schema": "2.0", "stages": {"download@footage": {"cmd": "python", "params": recorded}}}
    (folder / "dvc.lock").write_text(yaml.safe_dump(lock, sort_keys=False, indent=4))
    assert (shown(), made) == ({0}, [])
    edit(folder, lambda params: params["data_sets"]["footage"].update(clips=6))
    assert (shown(), made) == ({0}, ["footage"])


def test_an_option_that_did_not_exist_makes_nothing_again(project):
    folder, made = project
    note = folder / "artifacts/data/.plain.made_of.json"
    known = json.loads(note.read_text())
    assert known["inputs"]["section"] == PARAMS["data_sets"]["plain"]  # what was set, and nothing else
    assert (shown(), made) == ({0}, [])
