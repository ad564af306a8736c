"""Writes what users of a release have on disk, for the tests of this folder to open: release-NUMBER.tar.xz.

In a checkout of a release: PYTHONPATH=. python …/store.py FOLDER. It finishes a small project as a user would, and
packs it without what DVC's cache holds a second time, with the release's experiments and numbers to compare with.
"""

import io
import itertools
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import tarfile
from contextlib import closing
from pathlib import Path

import numpy as np

PARAMS = """\
seeds: [0]
pairs:
  street: {source: street_plain, target: street_camera, label_space: camvid11, size: [48, 64]}
data_sets:
  street_plain:
    kind: street
    look: plain
    size: [48, 64]
    rate: 12.0
    seed: 1
    splits: {train: {videos: 2, frames: 3}}
    spans: [1, 2]
  street_camera:
    kind: street
    look: camera
    size: [48, 64]
    rate: 12.0
    seed: 2
    splits: {train: {videos: 2, frames: 3}, val: {videos: 1, frames: 3}}
    spans: [1, 2]
optical_flow:
  street_plain: {estimator: exact, spans: [1, 2]}
  street_camera: {estimator: dis, preset: fast, spans: [1, 2]}
networks:
  tiny: {kind: deeplab, encoder: test_efficientnet, pretrained: false, output_stride: 16, channels: 8, skip_channels: 4}
pretraining:
  method: {name: supervised, domain: source}
  training: {steps: 8, batch: 2, optimizer: {name: sgd, lr: 0.05, warmup: 0}}
adaptation: {steps: 4, batch: 2, optimizer: {name: sgd, lr: 0.01, warmup: 0}}
recipes:
  stcl: {network: tiny, temporal: fusion, method: {name: stcl, batch_norm: {batches: 1}}}
continued: {}
"""

LONGER = "\nrecipes:\n  longer: {network: tiny, method: {name: supervised, domain: source}, training: {steps: 6}}"
"""One more recipe, whose training was ended after half of its steps."""


def main(folder: Path) -> None:
    """Finish the project, train the further recipe half and wholly, and pack all that."""
    from crossfade.cli.main import main as crossfade

    project = folder / "project"
    crossfade(["init", str(project)])
    os.chdir(project)
    Path("params.yaml").write_text(PARAMS)
    subprocess.run(["dvc", "repro", "evaluate@street-stcl-0"], check=True)
    crossfade(["shards", "street", "shards", "--workers", "1"])
    Path("longer.yaml").write_text(PARAMS.replace("\nrecipes:", LONGER))
    shutil.copy("longer.yaml", "params.yaml")
    subprocess.run([sys.executable, __file__, "--end-after", "3"], check=False)
    kept = shutil.copytree("artifacts/checkpoints", folder / "checkpoints")
    crossfade(["train", "--pair", "street", "--recipe", "longer", "--device", "cpu"])
    expected = {"data": data(), "optical_flow": flow(), "weights": weights("longer")}
    (folder / "expected.json").write_text(json.dumps(expected))
    shutil.rmtree("artifacts/models/street/longer")
    shutil.copytree(kept, "artifacts/checkpoints", dirs_exist_ok=True)
    Path("params.yaml").write_text(PARAMS)
    with closing(sqlite3.connect("mlflow.db")) as runs, runs:  # MLflow stores the project's folder
        for table, column in (("runs", "artifact_uri"), ("experiments", "artifact_location")):
            runs.execute(f"UPDATE {table} SET {column} = replace({column}, ?, 'PROJECT')", (str(project),))
    pack(folder)


def end_after(steps: int) -> None:
    """Train the recipe `longer`, and ask the training to end after some steps, as a cluster does."""
    from torch.optim.optimizer import register_optimizer_step_post_hook

    from crossfade.cli.main import main as crossfade

    done = itertools.count(1)
    register_optimizer_step_post_hook(lambda *_: os.kill(os.getpid(), signal.SIGTERM) if next(done) == steps else None)
    crossfade(["train", "--pair", "street", "--recipe", "longer", "--device", "cpu"])


def weights(recipe: str) -> list[float]:
    """The mean size of each tensor of a model of the project, in the order of their names."""
    from safetensors.numpy import load_file

    tensors = load_file(f"artifacts/models/street/{recipe}/seed-0/model.safetensors")
    return [float(np.abs(tensors[name].astype(float)).mean()) for name in sorted(tensors)]


def data() -> dict[str, list[float]]:
    """The mean color of every frame of the pair."""
    import crossfade as cf

    pair = cf.DomainPair.open(cf.Workspace("."), "street")
    sides = {"source": pair.source, "target": pair.target, "evaluation": pair.evaluation}
    return {
        side: [float(domain.image(video, k).mean()) for video in domain.videos for k in range(len(video.frames))]
        for side, domain in sides.items()
    }


def flow() -> dict[str, float]:
    """The mean size of the optical flow from the second frame to the first, of every video."""
    from crossfade.media.optical_flow.archive import OpticalFlowArchive

    files = sorted(Path("artifacts/optical_flow").rglob("*.optical_flow"))
    return {str(file): float(np.abs(OpticalFlowArchive(file).read(1, 0)[0]).mean()) for file in files}


def pack(folder: Path) -> None:
    """Pack the project without outputs that `dvc checkout` brings back, the experiments, and the numbers."""
    from crossfade import __version__
    from crossfade.pipeline.config.experiments import FOLDER

    listed = subprocess.run(["dvc", "list", ".", "-R", "--dvc-only"], capture_output=True, text=True, check=True)
    cached = {f"project/{name}" for name in listed.stdout.splitlines()}
    files = {str(path.relative_to(folder)): path for path in (folder / "project").rglob("*") if path.is_file()}
    files |= {f"experiments/{path.name}": path for path in FOLDER.glob("*.yaml")}
    files["expected.json"] = folder / "expected.json"
    with tarfile.open(folder / f"release-{__version__}.tar.xz", "w:xz", preset=9) as packed:
        for name in sorted(files.keys() - cached):
            if not {".git", "mlartifacts", "tmp", "__pycache__"} & {*Path(name).parts}:
                member = tarfile.TarInfo(name)
                member.size = files[name].stat().st_size
                packed.addfile(member, io.BytesIO(files[name].read_bytes()))


if __name__ == "__main__":
    end_after(int(sys.argv[2])) if sys.argv[1] == "--end-after" else main(Path(sys.argv[1]).resolve())
