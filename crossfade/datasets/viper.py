"""VIPER: <split>/img/<sequence>/<sequence>_<frame>.jpg beside <split>/cls/<sequence>/<sequence>_<frame>.png.

Labels are indexed PNGs and must be read by index, because van and train share one color. Every `step`-th labeled frame
is indexed together with its earlier neighbors as one short video; a neighbor without a label (their labels are in
separate archives) is indexed as unlabeled.

Source: Richter et al., "Playing for Benchmarks", ICCV 2017.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Literal

from pydantic import NonNegativeInt, PositiveInt

from crossfade.core.errors import UserError
from crossfade.data.manifest import Frame, Manifest, Reading, Video
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ListReader, matched_path
from crossfade.datasets.spec import DatasetSpec
from crossfade.media.folders import check_complete, existing_folder, list_files, list_folders
from crossfade.media.images import read_image

RATE = 15.0
"""Frames per second."""
CAR = 24
"""The id of the class "car", which includes the ego vehicle; that is ignored."""
_NAME = re.compile(r"(?P<sequence>\d+)_(?P<number>\d+)\.(?:jpg|png)$")


class ViperConfig(FolderConfig):
    """Configuration of VIPER; `root` contains train/ and val/.

    Attributes:
        splits: the splits to index.
        step: distance between the frames that are taken (published settings: 10).
        before: number of earlier frames that are indexed with each taken frame.
    """

    kind: Literal["viper"] = "viper"
    splits: tuple[Literal["train", "val"], ...] = ("train",)
    step: PositiveInt = 10
    before: NonNegativeInt = 1


def prepare(config: ViperConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index VIPER: write `folder`/manifest.parquet. Nothing is copied."""
    root = existing_folder(config.root)
    videos: list[Video] = []
    missing: list[Path] = []
    for split in config.splits:
        for sequence in filter(str.isdecimal, list_folders(root / split / "cls", f"extract {split}_cls.zip there")):
            videos += _index_sequence(root, split, sequence, config, missing)
    if not videos:
        raise UserError(f"no labeled frame in {root} has a number that is a multiple of {config.step}: lower `step`")
    hint = "extract the archives of in-between images (*[2-9], and *1 for a `before` above 8), or lower `before`"
    check_complete(missing, len(videos) * (config.before + 1), hint)
    reading = Reading(labels="palette", ego_class=CAR)
    height, width = read_image(root, videos[0].frames[0].image).shape[:2]
    sized = tuple(replace(video, size=(height, width)) for video in videos)  # sizes are checked when a pair is indexed
    return Manifest(folder.name, "viper", root, sized, reading=reading).save(folder)


def _index_sequence(root: Path, split: str, sequence: str, config: ViperConfig, missing: list[Path]) -> Iterator[Video]:
    """Yield the short videos of one sequence; missing images are appended to `missing`."""
    labels = set(list_files(root / split / "cls" / sequence, ".png", f"extract {split}_cls.zip there"))
    folder = root / split / "img" / sequence
    images = set(list_files(folder, ".jpg", f"extract {split}_img.zip there"))
    for label in sorted(labels):
        match = _NAME.match(label)
        if match is None:
            raise UserError(f"{split}/cls/{sequence}/{label} in {root} is not named <sequence>_<frame>.png: rename it")
        now, digits = int(match["number"]), len(match["number"])
        if now % config.step or now < config.before:
            continue
        frames = []
        for number in range(now - config.before, now + 1):
            stem = f"{sequence}_{number:0{digits}d}"
            if f"{stem}.jpg" not in images:
                missing.append(folder / f"{stem}.jpg")
            known = f"{split}/cls/{sequence}/{stem}.png" if f"{stem}.png" in labels else None
            frames.append(Frame(f"{split}/img/{sequence}/{stem}.jpg", known, round(number / RATE, 6)))
        yield Video(f"{sequence}_{match['number']}", split, (0, 0), tuple(frames))


_MEMBER = re.compile(r"(?:^|/)((?:train|val)/(?:img|cls)/\d+/\d+_\d+\.(?:jpg|png))$")
_LABEL = re.compile(r"(?P<split>\w+)/cls/(?P<sequence>\d+)/\d+_(?P<number>\d+)\.png")


def _select_members(config: ViperConfig, paths: set[str], _: ListReader) -> set[str]:
    """Select the archive members to extract: every `step`-th labeled frame, its predecessors and their labels."""
    needed: set[str] = set()
    for path in paths:
        label = _LABEL.fullmatch(path)
        if label is None or label["split"] not in config.splits:
            continue
        now, digits = int(label["number"]), len(label["number"])
        if now % config.step or now < config.before:
            continue
        for number in range(now - config.before, now + 1):
            stem = f"{label['sequence']}/{label['sequence']}_{number:0{digits}d}"
            frames = {f"{label['split']}/img/{stem}.jpg", f"{label['split']}/cls/{stem}.png"}
            needed |= frames & paths
    return needed


VIPER = DatasetSpec(
    config=ViperConfig,
    prepare=prepare,
    selection=ArchiveSelection(
        lambda _, name: matched_path(_MEMBER, name),
        _select_members,
        "images (…/train/img/001/001_00010.jpg) and labels (…/train/cls/001/001_00010.png), which decide which images "
        "are needed",
    ),
    instructions="""\
  1. Register at https://playing-for-benchmarks.org/download/ and agree to the terms; a link is sent by e-mail.
  2. Download the training images as jpg (the parts *0, and *[2-9] for their neighbors) and the semantic class labels
     (*0, and *[2-9] for labels of the neighbors). By default, the part *1 is not needed.
  3. Do not extract them. Run
       crossfade use {name}=path/to/….zip {name}=path/to/….zip …
     Every `step`-th frame and the `before` frames that precede it are extracted.""",
)
