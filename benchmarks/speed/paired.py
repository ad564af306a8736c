"""Whole commands that write a mask for each frame of a video, timed from start to exit beside a distilled model's."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import torch

import crossfade

CHECKOUT = Path(crossfade.__file__).parents[1]
HEADER = ["command", "frames", "seconds", "frames/s", "distilled model, frames/s", "times as fast"]

# Ultralytics is under the AGPL, so it runs in processes of its own, through its documented interface.
_PEER = "yolo26n-sem"
_PEER_EXPORT = """
from ultralytics import YOLO
YOLO({model!r}).export(format="onnx", imgsz={size}, simplify=False)
"""
_PEER_PREDICT = """
import sys, cv2, torch
from ultralytics import YOLO
results = YOLO({model!r}, task="semantic").predict({video!r}, stream=True, imgsz={size}, device="cpu", verbose=False)
for k, result in enumerate(results):
    if k == 0:
        torch.set_num_threads({threads})  # as many as crossfade has, whatever was chosen at the start
    cv2.imwrite(f"{{sys.argv[1]}}/{{k:06d}}.png", result.semantic_mask.data.numpy())
"""


@dataclass(frozen=True)
class Command:
    """The arguments of Python, which a folder for masks follows, and the folder that is searched first for packages."""

    words: Sequence[object]
    packages: Path

    def run(self, work: Path) -> tuple[int, float]:
        """Run it in the folder `work`, and return the number of its masks and its seconds."""
        variables = os.environ | {"PYTHONPATH": str(self.packages.resolve())}
        variables |= {"YOLO_OFFLINE": "true", "YOLO_AUTOINSTALL": "false", "YOLO_CONFIG_DIR": str(work.resolve())}
        with TemporaryDirectory(dir=work.resolve()) as folder:
            (masks := Path(folder, "masks")).mkdir()
            words, start = [sys.executable, *map(str, self.words), str(masks)], time.perf_counter()
            done = subprocess.run(words, cwd=work, env=variables, capture_output=True, text=True, check=False)
            seconds = time.perf_counter() - start
            if done.returncode:
                cause = done.stderr.strip().rpartition("\n")[2]
                raise SystemExit(f"benchmark: a command of {self.packages} failed: {cause}")
            return len([*masks.rglob("*.png")]), seconds


def predicting(video: Path, model: Path, *options: object, checkout: Path = CHECKOUT) -> Command:
    """Return `crossfade predict --masks` of a checkout."""
    if not (checkout / "crossfade/cli/main.py").is_file():  # the installed crossfade would be timed in its place
        raise SystemExit(f"benchmark: {checkout} is not a checkout of crossfade")
    words = video.resolve(), "--model", model.resolve(), "--device", "cpu", *options, "--masks"
    return Command(["-m", "crossfade.cli.main", "predict", *words], checkout)


def peer_commands(packages: Path, video: Path, size: tuple[int, int], work: Path) -> dict[str, Command]:
    """Export YOLO26n-sem with random weights for inputs of a `size`, and return its commands in both runtimes."""
    facts = {"video": str(video.resolve()), "size": size, "threads": torch.get_num_threads()}
    Command(["-c", _PEER_EXPORT.format(model=f"{_PEER}.yaml", size=size)], packages).run(work)
    return {
        f"YOLO26n-sem, untrained, {how}": Command(["-c", _PEER_PREDICT.format(model=_PEER + suffix, **facts)], packages)
        for how, suffix in (("PyTorch", ".yaml"), ("ONNX exported beforehand", ".onnx"))
    }


def paired_rows(distilled: Command, others: Mapping[str, Command], work: Path) -> Iterator[list[str]]:
    """Run each of the other commands right after the distilled model's, and yield its row below `HEADER`."""
    for name, other in others.items():
        (own_frames, own_seconds), (frames, seconds) = distilled.run(work), other.run(work)
        own, rate = own_frames / own_seconds, frames / seconds
        print(f"{name}: {seconds:.1f} s, after {own_seconds:.1f} s of the distilled model", file=sys.stderr)
        yield [name, str(frames), f"{seconds:.1f}", f"{rate:.1f}", f"{own:.1f}", f"{own / rate:.2f}"]
