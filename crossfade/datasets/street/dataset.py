"""Writes rendered street scenes as a data set: a manifest, and per video archives of PNGs and exact optical flow."""

import json
import multiprocessing
import os
import zipfile
from collections.abc import Iterator
from functools import partial
from itertools import starmap
from pathlib import Path
from typing import Any, Literal

import cv2
from pydantic import Field, PositiveInt

from crossfade.core.errors import UserError
from crossfade.core.files import png_bytes, write_zip
from crossfade.core.progress import ProgressBar
from crossfade.core.validation import Section
from crossfade.core.versions import RENDERER
from crossfade.core.workers import in_processes
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.datasets.renderer.render import render_video
from crossfade.datasets.spec import DatasetSpec
from crossfade.media.optical_flow.archive import OpticalFlowArchive, OpticalFlowWriter

LABELS = "cityscapes19"
"""The label mapping of rendered labels."""
PNG_LEVEL = 3
"""The zlib compression level of the images."""
THREAD_VARIABLES = ("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS")


class SplitConfig(Section):
    """The size of a split.

    Attributes:
        videos: the number of videos, each with a scene of its own.
        frames: the number of frames in each video.
    """

    videos: int = Field(ge=1)
    frames: int = Field(ge=1)


class StreetConfig(Section):
    """Configuration of a rendered data set.

    Attributes:
        look: the rendering style: "plain" (clean, like a simulator), "camera" (other buildings and colors, filmed by a
            simulated dash cam), "night" (like "camera", but dark and noisy), or "varied" (a random environment, weather
            and camera for each video).
        one_town: whether all videos share one environment, weather and camera, like footage of a single drive. If
            False, these are drawn anew for each video, within the ranges of the rendering style.
        size: (H, W).
        rate: frames per second.
        seed: determines everything random; data sets with different seeds have no scene in common.
        splits: the size of each split, by name.
        spans: distances in frames; optical flow is stored for (i, i − span) and (i − span, i).
    """

    kind: Literal["street"] = "street"
    look: Literal["plain", "camera", "night", "varied"]
    one_town: bool = False
    size: tuple[PositiveInt, PositiveInt] = (192, 256)
    rate: float = Field(default=12.0, gt=0)
    seed: int = Field(default=1, ge=0)
    splits: dict[str, SplitConfig]
    spans: tuple[PositiveInt, ...] = (1, 2)

    @property
    def town_seed(self) -> tuple[int, ...] | None:
        """The seed of the environment, weather and camera that all videos share; None if each video draws its own."""
        return (self.seed,) if self.one_town else None


def prepare(config: StreetConfig, folder: Path, workers: int) -> Manifest:
    """Render the videos that do not exist yet, several at a time, and write `folder`/manifest.parquet.

    The same parameters give the same bytes, whatever the number of workers. An interrupted call can be repeated and
    continues where it stopped, because both archives of a video are written completely or not at all.
    """
    jobs = [(split, k, amount.frames) for split, amount in config.splits.items() for k in range(amount.videos)]
    missing = [job for job in jobs if not _is_up_to_date(config, folder, *job)]
    with ProgressBar(f"rendering {folder.name}", len(jobs), completed=len(jobs) - len(missing)) as bar:
        for _ in _render_all(config, folder, missing, workers):
            bar.advance()
    return Manifest(folder.name, LABELS, folder, tuple(_video(config, *job) for job in jobs)).save(folder)


Job = tuple[str, int, int]


def _render_all(config: StreetConfig, folder: Path, jobs: list[Job], workers: int) -> Iterator[None]:
    render = partial(_render, config, folder)
    if workers <= 1 or len(jobs) <= 1:
        yield from starmap(render, jobs)
        return
    before = {name: os.environ[name] for name in THREAD_VARIABLES if name in os.environ}
    os.environ.update(dict.fromkeys(THREAD_VARIABLES, "1"))
    try:
        yield from in_processes(render, jobs, workers, multiprocessing.get_context("spawn"))
    finally:
        for name in THREAD_VARIABLES:
            del os.environ[name]
        os.environ.update(before)


def _name(number: int) -> str:
    return f"{number:04d}"


def _paths(folder: Path, split: str, number: int) -> tuple[Path, Path]:
    return folder / split / f"{_name(number)}.zip", folder / split / f"{_name(number)}.truth"


def _video(config: StreetConfig, split: str, number: int, frames: int) -> Video:
    base = f"{split}/{_name(number)}"
    shown = tuple(
        Frame(f"{base}.zip!rgb/{i:04d}.png", f"{base}.zip!label/{i:04d}.png", round(i / config.rate, 6))
        for i in range(frames)
    )
    return Video(_name(number), split, config.size, shown, f"{base}.truth")


def _render_parameters(config: StreetConfig, split: str, number: int, frames: int) -> dict[str, Any]:
    """Collect all parameters that determine a video's content; its archives store them to detect stale files."""
    town = {"town": list(config.town_seed)} if config.town_seed else {}
    return town | {
        "renderer": RENDERER,
        "look": config.look,
        "size": list(config.size),
        "rate": config.rate,
        "spans": list(config.spans),
        "seed": list(video_seed(config.seed, split, number)),
        "frames": frames,
    }


def video_seed(seed: int, split: str, number: int) -> tuple[int, ...]:
    """Derive the seed of one video from the data set's seed, so that no two videos of any splits share a scene."""
    return (seed, *split.encode(), 1 << 16, number)


def _is_up_to_date(config: StreetConfig, folder: Path, split: str, number: int, frames: int) -> bool:
    """Return whether both archives of a video exist, are complete, and were made with these parameters."""
    pictures, truth = _paths(folder, split, number)
    if not (pictures.exists() and truth.exists()):
        return False
    try:
        with zipfile.ZipFile(pictures) as archive, OpticalFlowArchive(truth) as optical_flow:
            origin = _render_parameters(config, split, number, frames)
            return json.loads(archive.read("video.json")) == origin and optical_flow.origin == origin
    except (UserError, OSError, KeyError, ValueError, zipfile.BadZipFile):
        return False


def _render(config: StreetConfig, folder: Path, split: str, number: int, frames: int) -> None:
    """Render one video into its two archives; the one with the images is written last, when the other is complete."""
    cv2.setNumThreads(1)
    pictures, truth = _paths(folder, split, number)
    origin = _render_parameters(config, split, number, frames)
    members = {"video.json": json.dumps(origin).encode()}
    with OpticalFlowWriter(truth, config.size, video=_name(number), frames=frames, origin=origin) as optical_flow:
        seed = video_seed(config.seed, split, number)
        for frame in render_video(seed, config.look, frames, config.size, config.rate, config.spans, config.town_seed):
            members[f"rgb/{frame.index:04d}.png"] = png_bytes(frame.image, PNG_LEVEL)
            members[f"label/{frame.index:04d}.png"] = png_bytes(frame.labels, PNG_LEVEL)
            for (i, j), (flow, valid) in frame.optical_flow.items():
                optical_flow.add(i, j, flow, valid)
    write_zip(pictures, members.items())


STREET = DatasetSpec(config=StreetConfig, prepare=prepare, version=RENDERER)
