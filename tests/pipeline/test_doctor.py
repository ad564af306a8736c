"""The doctor finds what is wrong, all of it, and says what to do."""

import shutil
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
import yaml

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest
from crossfade.datasets import prepare_data_set
from crossfade.media.optical_flow.archive import OpticalFlowArchive, OpticalFlowWriter
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.doctor import examine, find_misalignment
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow

SPLITS = {
    "plain": {"train": {"videos": 2, "frames": 3}},
    "camera": {"train": {"videos": 1, "frames": 3}, "val": {"videos": 1, "frames": 3}},
}
PARAMS = {
    "seeds": [0],
    "pairs": {"street": {"source": "plain", "target": "camera", "label_space": "camvid11", "size": [48, 64]}},
    "data_sets": {n: {"kind": "street", "look": n, "size": [96, 128], "splits": s} for n, s in SPLITS.items()},
    "optical_flow": {name: {"estimator": "exact"} for name in SPLITS},
    "networks": {},
    "pretraining": {"method": {"name": "supervised"}, "training": {"steps": 1, "batch": 1}},
    "adaptation": {"steps": 1, "batch": 1},
    "recipes": {},
}  # fmt: skip


@pytest.fixture(scope="module")
def rendered(tmp_path_factory):
    root = tmp_path_factory.mktemp("rendered")
    place = Workspace(root)
    for name in SPLITS:
        manifest = prepare_data_set(PARAMS["data_sets"][name], place.data(name))
        estimate_data_set(manifest, OpticalFlowConfig(estimator="exact"), place.optical_flow(name), 1)
    (root / "params.yaml").write_text(yaml.safe_dump(PARAMS))
    return root


@pytest.fixture
def project(rendered, tmp_path):
    shutil.copytree(rendered, tmp_path, dirs_exist_ok=True)
    return tmp_path


def found(project) -> list[str]:
    report = examine(Workspace(project), read_params(project / "params.yaml"), "street", sample=None)
    return [f"{finding.kind} {finding.severity}: {finding.sentence}" for finding in report.findings]


def test_whole_data_has_nothing_wrong_and_a_sheet(project, monkeypatch, capsys):
    monkeypatch.chdir(project)
    assert main(["doctor"]) == 0
    said = capsys.readouterr().out
    assert "plain: 2 videos, 6 frames (train)" in said
    assert "camera: 2 videos, 6 frames (train+val)" in said
    assert "no errors" in said
    sheet = cv2.imread("doctor-street.png")
    assert sheet.shape[0] > 6 * 150  # three clips a side
    assert sheet.std() > 20


def test_the_device_is_named_and_one_that_torch_cannot_use_is_an_error(project, monkeypatch, capsys):
    monkeypatch.chdir(project)
    for name, status, line in (("cpu", 0, "device: "), ("cuda:99", 1, "error: torch finds no device 'cuda:99'")):
        monkeypatch.setenv("CROSSFADE_DEVICE", name)
        assert main(["doctor"]) == status
        assert capsys.readouterr().out.startswith(line)


def test_what_stops_dvc_is_named(project, monkeypatch, capsys):
    """Its list of files in use, and what it has recorded, empty after a kill."""
    monkeypatch.chdir(project)
    (project / ".dvc/tmp").mkdir(parents=True)
    for name in (".dvc/tmp/rwlock", "dvc.lock"):
        (project / name).touch()
        assert main(["doctor"]) == 1
        assert f"error: {name} is incomplete, so `dvc repro` cannot start: delete it" in capsys.readouterr().out
        (project / name).unlink()


def test_all_errors_are_shown_at_once(project, monkeypatch, capsys):
    (project / "artifacts/data/camera/train/0000.zip").unlink()
    cut = project / "artifacts/data/camera/val/0000.zip"
    cut.write_bytes(cut.read_bytes()[:1000])
    (project / "artifacts/optical_flow/plain/train/0001.optical_flow").write_bytes(b"nonsense")
    lines = found(project)
    assert any("train/0000.zip of data set 'camera' is missing" in line for line in lines)
    assert any("val/0000.zip of data set 'camera' has" in line for line in lines)
    assert any(line.startswith("optical flow error") and "0001.optical_flow" in line for line in lines)
    monkeypatch.chdir(project)
    assert main(["doctor", "street"]) == 1
    assert main(["doctor", "--sheet", "sheet.pdf"]) == 2
    assert "must end in .png" in capsys.readouterr().err
    assert main(["doctor", "--sheet", "nowhere/sheet.png"]) == 2
    assert "there is no folder" in capsys.readouterr().err
    assert main(["doctor", "street"]) == 1
    assert "… and" in capsys.readouterr().out  # six pictures cannot be read, three are shown


def test_data_that_was_not_prepared_is_named(project):
    shutil.rmtree(project / "artifacts/data/camera")
    (line,) = found(project)
    assert "run its download stage first (crossfade run download)" in line
    with pytest.raises(UserError, match="did you mean 'street'"):
        examine(Workspace(project), read_params(project / "params.yaml"), "sreet")


def test_recipes_that_would_stop_are_shown_before_they_are_trained(project, monkeypatch, capsys):
    tiny = {"kind": "deeplab", "encoder": "mobilenetv3_small_050", "pretrained": False}
    taught = {"kind": "labels", "folder": "nowhere"}
    more = {
        "networks": {"tiny": tiny},
        "recipes": {
            "near": {"network": "tiny", "method": {"name": "etc"}},
            "far": {"network": "tiny", "method": {"name": "etc", "span": 3}},
            "taught": {"network": "tiny", "method": {"name": "self_training", "teacher": taught}},
        },
    }
    (project / "params.yaml").write_text(yaml.safe_dump(PARAMS | more))
    line, other = found(project)
    assert other.endswith("nowhere: set `folder` of the teacher to the folder that contains the files")
    assert line.startswith("recipe error: recipes.far: this recipe needs optical flow from each frame of")
    assert "to the frame 3 before it, and there is none: add 3 to optical_flow." in line
    monkeypatch.chdir(project)
    assert main(["doctor"]) == 1
    assert "networks built: 1, recipes built: 3" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("change", "named"),
    [
        (lambda flow: -flow, "the opposite direction"),
        (lambda flow: flow / 2, "twice the length"),
        (lambda flow: flow[::-1], "x and y exchanged"),
    ],
)
def test_optical_flow_that_is_not_of_its_frames_is_suspected(project, change, named):
    folder = project / "artifacts/optical_flow/plain/train"
    for name in ("0000", "0001"):
        path = folder / f"{name}.optical_flow"
        with OpticalFlowArchive(path) as archive:
            kept = {pair: archive.read(*pair) for pair in sorted(archive.pairs)}
            origin = archive.origin
        with OpticalFlowWriter(path, (96, 128), name, 3, origin=origin) as writer:
            for (i, j), (flow, valid) in kept.items():
                writer.add(i, j, np.ascontiguousarray(change(flow)), valid)
    assert any(line.startswith("direction error") and named in line for line in found(project))


def test_right_optical_flow_is_not_suspected():
    rng = np.random.default_rng(0)
    wide = cv2.resize(rng.integers(0, 255, (12, 20, 3), np.uint8), (160, 96), interpolation=cv2.INTER_CUBIC)
    flow = torch.zeros(1, 2, 96, 128)
    flow[:, 0] = 5
    optical_flow = OpticalFlow(flow, torch.ones(1, 1, 96, 128, dtype=torch.bool))
    assert find_misalignment(wide[:, 5:133], wide[:, :128], optical_flow) is None
    assert find_misalignment(wide[:, :128], wide[:, 5:133], optical_flow) == "the opposite direction"
    still = OpticalFlow(torch.zeros_like(flow), optical_flow.valid)
    assert find_misalignment(wide[:, :128], wide[:, :128], still) is None


def retime(folder, times):
    """Give frames other times."""
    manifest = Manifest.load(folder)
    videos = (
        replace(v, frames=tuple(replace(f, time=times.get(f.time, f.time)) for f in v.frames)) for v in manifest.videos
    )
    replace(manifest, videos=tuple(videos)).save(folder)


def test_frames_without_neighbors_and_absent_classes_are_warnings(project):
    retime(project / "artifacts/data/plain", {0.083333: 5.0, 0.166667: 9.0})
    manifest = Manifest.load(project / "artifacts/data/plain")
    assert manifest.videos[0].frames[2].time == 9.0
    estimate_data_set(manifest, OpticalFlowConfig(estimator="exact"), project / "artifacts/optical_flow/plain", 1)
    lines = found(project)
    assert any("6 of 6 frames of 'plain' have no neighbor" in line for line in lines)
    assert all("error" not in line.split(":")[0] for line in lines)


def test_a_size_of_another_shape_is_a_warning(project):
    raw = yaml.safe_load((project / "params.yaml").read_text())
    raw["pairs"]["street"]["size"] = [64, 48]
    (project / "params.yaml").write_text(yaml.safe_dump(raw))
    shown = [line for line in found(project) if line.startswith("shape warning")]
    assert len(shown) == 2
    assert "128 pixels wide and 96 high, resized to 48 by 64: their aspect ratio changes by a factor of 1.8" in shown[0]


def test_a_frame_listed_twice_is_shown(project):
    retime(project / "artifacts/data/camera", {0.166667: 0.083333})
    lines = found(project)
    assert sum("do not increase" in line and "listed twice" in line for line in lines) == 2


def test_one_side_s_errors_do_not_hide_the_other_s_pictures(project):
    (project / "artifacts/optical_flow/plain/train/0001.optical_flow").write_bytes(b"nonsense")
    report = examine(Workspace(project), read_params(project / "params.yaml"), "street")
    assert report.errors == 1
    assert len(report.rows) == 3


def test_outside_a_project_the_installation_is_checked(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("crossfade.cli.doctor.PACKAGES", {"": ("torch",), "ray": ("no_such_extra",)})
    assert main(["doctor"]) == 0
    assert "pip install 'crossfade[ray]'" in capsys.readouterr().out
    monkeypatch.setattr("crossfade.cli.doctor.PACKAGES", {"": ("no_such_package",)})
    assert main(["doctor"]) == 1
