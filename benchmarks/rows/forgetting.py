"""Adapt the street model to a clip without one of the parts that keep it from forgetting other streets."""

import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import crossfade as cf
from crossfade.pipeline.adaptation.config import DEFAULT_MODEL, updated
from crossfade.pipeline.adaptation.settings import NO_SOURCE, Given, resolve
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.adaptation.steps import Work
from crossfade.training.config import Runtime

PARTS = ("five_frames", "no_source", "no_optical_flow", "no_interpolation")
"""The first row has all parts."""
FRAMES = 5
"""The teacher labels so few, so that optical flow has neighbors to carry their labels to."""


def train_without(row: str, clips: Sequence[Path], out: Path, seed: int, steps: int | None) -> None:
    start, source = cf.load_model(DEFAULT_MODEL), NO_SOURCE if row == "no_source" else None
    config = resolve(
        Given([*map(str, clips)], Start.of(start, {}, None, source), start.size, source=source, steps=steps)
    )
    config = replace(config, teacher=updated(config.teacher, frames=FRAMES))
    if row == "no_optical_flow":
        config = replace(config, teacher=updated(config.teacher, propagate=0))
    if row == "no_interpolation":
        config = replace(config, method=updated(config.method, guards={"start_share": 0.0}))
    with TemporaryDirectory() as folder:
        work = Work(Path(folder), config, start, seed, Runtime(track=False))
        work.prepare(clips)
        work.teach()
        work.label()
        shutil.copytree(work.train().folder, out, dirs_exist_ok=True)
