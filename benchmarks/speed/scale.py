"""The default recipe of viper_cityscapes_dinov2 on imitated frames of full size: its time, memory and disk.

`python -m benchmarks.speed scale FOLDER --clips 30 300` runs the stages by `dvc repro`, with trainings of one step and
random encoders, so that nothing is downloaded. On a CPU, `--teacher-frames 2` saves most of the time.
"""

import argparse
import re
import subprocess
import sys
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, suppress
from pathlib import Path

import cv2
import numpy as np
import psutil
import torch
from dvc.repo import Repo

from benchmarks.speed.data import cpu, picture
from crossfade.core.files import write_png
from crossfade.core.progress import readable
from crossfade.core.yaml_files import dump, parse
from crossfade.data import dataset
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.project import create_project
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import Workspace

NAME = "viper_cityscapes_dinov2"
STAGES = ("optical_flow", "index", "pretrain", "teach", "candidates", "label", "adapt")
FILES = {
    "optical flow": "artifacts/optical_flow/**/*",
    "features": "artifacts/checkpoints/predictions/features/*",
    "models": "artifacts/**/*.safetensors",
    "DVC's copies": ".dvc/cache/**/*",
    "MLflow's copies": "mlartifacts/**/*",
}


def write_clip(frames: list[Path], label: Path, size: tuple[int, int], seed: int) -> None:
    """Write frames that move into a random picture at a random speed, and random labels of the last one."""
    scene, random = picture(size, seed), np.random.default_rng(seed)
    speed = random.uniform(0.0, 0.03)
    frames[0].parent.mkdir(parents=True, exist_ok=True)
    for k, file in enumerate(frames):
        zoom = cv2.getRotationMatrix2D((size[1] / 2, size[0] / 2), 0, 1 + speed * k)
        cv2.imwrite(str(file), cv2.warpAffine(scene, zoom, size[::-1]))
    write_png(label, dataset.resize_labels(random.integers(0, 32, (16, 32), np.uint8), size))


def write_project(folder: Path, clips: int, teacher_frames: int | None = None) -> None:
    """Write a project with so many training clips of each data set, and one for the evaluation."""
    params = parse(experiment_text(NAME))
    network, recipe = params["networks"]["dinov2_base"], params["recipes"]["adapted"]
    params |= {"networks": {"dinov2_base": network}, "recipes": {"adapted": recipe}, "continued": {}}
    del recipe["control"]
    network["pretrained"], recipe["training"]["steps"], network["pretraining"]["training"]["steps"] = False, 1, 1
    params["teachers"]["dinov2"] |= {"pretrained": False, "names": None, "regions": None}
    for each in params["optical_flow"].values():
        each |= {"estimator": "dis", "preset": "medium", "size": [512, 1024]}
    if teacher_frames:
        teacher = params["teachers"]["dinov2"]
        teacher |= {"frames": teacher_frames, "source_frames": teacher_frames, "label_every": None}
        teacher["head"] |= {"source_steps": 4, "target_steps": 4}
    create_project(folder, text=dump(params))
    (folder / "paths.yaml").write_text("viper: {root: data/viper}\ncityscapes: {root: data/cityscapes}\n")
    viper, city = folder / "data/viper/train", folder / "data/cityscapes"
    for now in range(10, 10 * clips + 1, 10):
        frames = [viper / f"img/001/001_{k:05d}.jpg" for k in (now - 1, now)]
        write_clip(frames, viper / f"cls/001/001_{now:05d}.png", (1080, 1920), now)
    for n in range(clips + 1):
        stem = f"{'train' if n else 'val'}/town/town_{n:06d}"
        frames = [city / f"leftImg8bit_sequence/{stem}_{k:06d}_leftImg8bit.png" for k in (17, 18, 19)]
        write_clip(frames, city / f"gtFine/{stem}_000019_gtFine_labelIds.png", (1024, 2048), n)


def first_step(log: Iterable[str]) -> float | None:
    """Pass on the log of a stage, and return the time at which its training step began, if it has one."""
    began = None
    for line in log:
        print(line, end="", file=sys.stderr, flush=True)
        if found := re.search(r"step 1/1 .* ([\d.]+) s/step", line):
            began = time.monotonic() - float(found[1])
    return began


def reproduce(stage: str) -> str:
    """Run a stage; return a row with its seconds and the peaks of its memory and checkpoints."""
    start, before, memory, checkpoints = time.monotonic(), sum(psutil.Process().cpu_times()[2:4]), 0, 0
    command = [sys.executable, "-m", "dvc", "repro", "--single-item", stage]
    process = psutil.Popen(command, stdout=sys.stderr, stderr=subprocess.PIPE, text=True)
    with process, ThreadPoolExecutor(1) as thread:
        step = thread.submit(first_step, process.stderr)
        while process.poll() is None:
            with suppress(psutil.Error, FileNotFoundError):  # a process or a file has just gone
                memory = max(memory, sum(each.memory_info().rss for each in process.children(recursive=True)))
                checkpoints = max(checkpoints, size_of("artifacts/checkpoints/*/*/*/*/*.ckpt"))
            time.sleep(0.5)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, stage)
    seconds, used = time.monotonic() - start, sum(psutil.Process().cpu_times()[2:4]) - before
    row = f"{stage}: {seconds:.0f} s, {used:.0f} s of CPU, memory {readable(memory)}"
    if (began := step.result()) is not None:
        row += f", first step after {began - start:.0f} s, checkpoints {readable(checkpoints)}"
    return row


def size_of(pattern: str) -> int:
    """Return the bytes of some files of the project."""
    return sum(file.stat().st_size for file in Path().glob(pattern) if file.is_file())


def clips_per_second(domain: dataset.Domain) -> float:
    """Read labeled clips of two frames with their optical flow on one core, as a reading thread does."""
    cv2.setNumThreads(1)
    torch.set_num_threads(1)
    clips = dataset.ClipDataset(domain, (-1, 0), ((1, 0),), labels=True)
    return 10 / cpu(lambda: [clips[k % len(clips)].names for k in range(10)], 2)


def measure(until: str) -> None:
    """Run the stages of the project in this folder, and print what they took."""
    for stage in ("versions", "download"):
        print(reproduce(stage), flush=True)
    with Repo() as repo:
        stages = [each for name in STAGES[: STAGES.index(until) + 1] for each in repo.stage.collect(name)]
    for each in stages:
        print(reproduce(each.name), flush=True)
    for what, pattern in FILES.items():
        print(f"{what}: {readable(size_of(pattern))}")
    pair = indexed_pair(Workspace(), read_params(), NAME)
    for domain in filter(None, (pair.source, pair.labeled_target)):
        print(f"{domain.manifest.data_set}: {clips_per_second(domain):.1f} clips a second for each core")


def main() -> None:
    """Measure each size of the data sets in a project of its own."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--clips", type=int, nargs="+", default=[30, 300], help="training clips of each data set")
    parser.add_argument("--until", choices=STAGES[1:], default=STAGES[-1], help="the last stage")
    parser.add_argument("--teacher-frames", type=int, help="the teacher reads and labels only so many, in few steps")
    options = parser.parse_args()
    for clips in options.clips:
        print(f"{clips} clips", flush=True)
        write_project(options.folder / str(clips), clips, options.teacher_frames)
        with chdir(options.folder / str(clips)):
            measure(options.until)


if __name__ == "__main__":
    main()
