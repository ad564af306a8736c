"""Everything that writes, as operations that replace an old result by a new one, and what a reader then finds.

The first function of an operation writes version 1 or 2 of a result below a folder; the second one reads which version
is there.
"""

import json
import os
import zipfile
from pathlib import Path

import numpy as np
import torch

from crossfade.core.files import atomic_folder, read_json, write_json, write_png
from crossfade.core.outputs import new_folder
from crossfade.data.checks import check_files, check_hashes
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import Manifest
from crossfade.datasets.acquire.archive import open_archive
from crossfade.datasets.acquire.extract import extract_members
from crossfade.datasets.street.dataset import SplitConfig, StreetConfig
from crossfade.datasets.street.dataset import prepare as render
from crossfade.media.optical_flow.archive import OpticalFlowArchive, OpticalFlowWriter
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.unrecorded_results import keep_until_recorded
from crossfade.pipeline.workspace import Workspace
from crossfade.training.checkpoint import Checkpoints
from crossfade.training.tracking.spool import Spool

CONFIG = VideoNetworkConfig(
    frame=FrameModelConfig(kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=8, skip_channels=4)
)
SPACE = load_label_space("camvid11")


def json_file(folder: Path, version: int) -> None:
    write_json(folder / "a.json", {"version": version})


def read_json_file(folder: Path) -> int:
    return int(read_json(folder / "a.json")["version"])


def checkpoint(folder: Path, version: int) -> None:
    Checkpoints(folder, {"seed": 0}).save(version, {"network": {"w": torch.full((20_000,), float(version))}})


def read_checkpoint(folder: Path) -> int:
    step, state = Checkpoints(folder, {"seed": 0}).newest() or (0, {})
    assert (state["network"]["w"] == step).all()
    return step


def model(folder: Path, version: int) -> None:
    network = build_video_network(CONFIG, len(SPACE.classes))
    with torch.no_grad():
        for parameter in network.parameters():
            parameter.fill_(version)
    with atomic_folder(folder / "model") as temporary:
        save_model(temporary, network, CONFIG, SPACE, (48, 64), version=version)


def read_model(folder: Path) -> int:
    known = load_model(folder / "model", SPACE)
    version = int(known.description["version"])
    assert all((parameter == version).all() for parameter in known.network.parameters())
    return version


def optical_flow(folder: Path, version: int) -> None:
    with OpticalFlowWriter(folder / "0.flow", (16, 16), frames=4, origin={"version": version}) as writer:
        for k in (1, 2, 3):
            writer.add(k, k - 1, np.full((2, 16, 16), version, np.float32), np.ones((16, 16), bool))


def read_optical_flow(folder: Path) -> int:
    with OpticalFlowArchive(folder / "0.flow") as archive:
        version = int((archive.origin or {})["version"])
        assert all((archive.read(k, k - 1)[0] == version).all() for k in (1, 2, 3))
    return version


def video(folder: Path, version: int) -> None:
    with VideoWriter(folder / "a.mp4", 8.0) as writer:
        for _ in range(2 + version):
            writer.add(np.zeros((32, 32, 3), np.uint8))


def read_video(folder: Path) -> int:
    return sum(1 for _ in open_frames(folder / "a.mp4")) - 2


def data_set(folder: Path, version: int) -> None:
    splits = {"train": SplitConfig(videos=1, frames=2)}
    render(StreetConfig(look=("", "plain", "camera")[version], size=(24, 32), splits=splits), folder / "set", 1)


def read_data_set(folder: Path) -> int:
    manifest = Manifest.load(folder / "set")
    check_files(manifest)
    check_hashes(manifest)
    with zipfile.ZipFile(folder / "set/train/0000.zip") as archive:
        look = json.loads(archive.read("video.json"))["look"]
    with OpticalFlowArchive(folder / "set/train/0000.truth") as truth:
        assert (truth.origin or {})["look"] == look
    return ["plain", "camera"].index(look) + 1


def extraction(folder: Path, version: int) -> None:
    for each in (1, 2) if version == 1 else ():
        with zipfile.ZipFile(folder / f"{each}.zip", "w") as archive:
            for k in range(3):
                archive.writestr(zipfile.ZipInfo(f"{k}.png"), bytes([each]) * 5000)
    extract_members([open_archive(folder / f"{version}.zip")], {f"{k}.png": f"{k}.png" for k in range(3)}, folder / "a")


def read_extraction(folder: Path) -> int:
    """The version of the last file; files are written one by one, each of them whole."""
    files = [(folder / f"a/{k}.png").read_bytes() for k in range(3)]
    assert all(file in (bytes([1]) * 5000, bytes([2]) * 5000) for file in files)
    return min(file[0] for file in files)


def labels(folder: Path, version: int) -> None:
    if version == 2 and not (folder / "labels").exists():  # these never replace others
        with new_folder(folder / "labels") as temporary:
            for k in range(3):
                write_png(temporary / f"{k}.png", np.zeros((4, 4), np.uint8))


def read_labels(folder: Path) -> int:
    return 1 if not (folder / "labels").exists() else len([*(folder / "labels").iterdir()]) - 1


def tracked(folder: Path, version: int) -> None:
    spool = Spool(folder / "run.jsonl")
    if version == 1:
        spool.add("run", name="stcl")
    else:
        spool.run = "f00"
        spool.take()
        spool.add("end")


def read_tracked(folder: Path) -> int:
    """Version 2 as soon as the server's answer is noted; the last entry may be lost with a killed process."""
    spool = Spool(folder / "run.jsonl")
    entry = spool.first()
    assert entry in ({"kind": "run", "name": "stcl"}, {"kind": "end"}, None)
    assert (spool.run == "f00") == (entry is None or entry["kind"] == "end")
    return 1 if spool.run is None else 2


def finished(folder: Path, version: int) -> None:
    place = Workspace(folder)
    known = Checkpoints(place.checkpoints("adapt", "street", "stcl", "seed-0"), {"seed": 0})
    if version == 1:
        (folder / "dvc.yaml").touch()
        known.save(300, {"network": {"w": torch.ones(1)}})
    else:
        os.environ["DVC_STAGE"] = "adapt@street-stcl-0"  # of a process of its own
        keep_until_recorded(place, known.folder, known.fingerprint, place.model("street", "stcl", 0))


def read_finished(folder: Path) -> int:
    known = Checkpoints(Workspace(folder).checkpoints("adapt", "street", "stcl", "seed-0"), {"seed": 0})
    assert (known.newest() or (0,))[0] == 300
    return 1 + len([*known.folder.glob("finished-*.json")])


def experiment(folder: Path, version: int) -> None:
    from crossfade.cli.use import use

    (folder / "dvc.yaml").touch()
    os.chdir(folder)
    use(("", "street", "street_field")[version], [], force=True)


def read_experiment(folder: Path) -> int:
    return 1 if len(read_params(folder / "params.yaml").recipes) < 10 else 2


OPERATIONS = {
    "json_file": (json_file, read_json_file),
    "checkpoint": (checkpoint, read_checkpoint),
    "model": (model, read_model),
    "optical_flow": (optical_flow, read_optical_flow),
    "video": (video, read_video),
    "data_set": (data_set, read_data_set),
    "extraction": (extraction, read_extraction),
    "labels": (labels, read_labels),
    "tracked": (tracked, read_tracked),
    "finished": (finished, read_finished),
    "experiment": (experiment, read_experiment),
}
