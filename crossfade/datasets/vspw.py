"""VSPW (480p and original size): data/<video>/origin/*.jpg beside data/<video>/mask/*.png, every frame labeled.

`train.txt`, `val.txt` and `test.txt` list one video per line. Ids 0 (others) and 255 (void) are ignored, 1 … 124 are
the classes: the table "vspw" of the label space vspw124. Videos differ in size. Masks of the test split were never
published, so its videos are indexed without labels.

Source: Miao et al., "VSPW: A Large-scale Dataset for Video Scene Parsing in the Wild", CVPR 2021.
"""

import re
from pathlib import Path
from typing import Literal

from pydantic import Field

from crossfade.data.manifest import Frame, Manifest, Reading, Video
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ListReader, matched_path
from crossfade.datasets.spec import DatasetSpec
from crossfade.media.folders import existing_folder, labels_of, list_files, listed_paths, read_lines
from crossfade.media.images import read_image

RATE = 15.0
"""Frames per second."""


class VspwConfig(FolderConfig):
    """Configuration of VSPW; `root` contains train.txt, val.txt and data/.

    Attributes:
        splits: the splits to index.
    """

    kind: Literal["vspw"] = "vspw"
    splits: tuple[Literal["train", "val", "test"], ...] = Field(default=("train", "val"), min_length=1)


def prepare(config: VspwConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index VSPW: write `folder`/manifest.parquet. Nothing is copied."""
    root = existing_folder(config.root)
    videos: list[Video] = []
    for split in dict.fromkeys(config.splits):
        hint = f"it is part of the archive; is {root} the folder that contains data/?"
        listed = [_listed_video(line) for _, line in read_lines(root / f"{split}.txt", hint, _listed_video)]
        videos += [_index_video(root, split, video) for video in listed]
    return Manifest(folder.name, "vspw", root, tuple(videos), reading=Reading(labels="palette")).save(folder)


def _listed_video(line: str) -> str:
    return listed_paths(line)[0]


def _index_video(root: Path, split: str, video: str) -> Video:
    """Index one video; its timestamps come from the order of the frames, not from the numbers in their names."""
    base = f"data/{video}"
    hint = f"{split}.txt lists this video: extract it there, or remove the line"
    images = list_files(root / base / "origin", ".jpg", hint)
    masks, folder = {}, root / base / "mask"
    if split != "test" or folder.is_dir():
        known = list_files(folder, ".png", hint)
        masks = labels_of(images, folder, known, "restore them, or remove the frames without a mask")
    frames = [
        Frame(f"{base}/origin/{image}", f"{base}/mask/{masks[image]}" if masks else None, round(k / RATE, 6))
        for k, image in enumerate(images)
    ]
    height, width = read_image(root, frames[0].image).shape[:2]
    return Video(video, split, (height, width), tuple(frames))


_MEMBER = re.compile(r"(?:^|/)(data/[^/]+/(?:origin|mask)/[^/.][^/]*\.(?:jpg|png)|(?:train|val|test)\.txt)$")


def _select_members(config: VspwConfig, paths: set[str], lines: ListReader) -> set[str]:
    """Select the archive members to extract: the splits' lists, and the files of the videos that they name."""
    lists = {f"{split}.txt" for split in config.splits}
    videos = {video for path in sorted(lists) for video in map(_listed_video, lines(Path(path)))}
    return {path for path in paths if path in lists or (path.startswith("data/") and path.split("/")[1] in videos)}


VSPW = DatasetSpec(
    config=VspwConfig,
    prepare=prepare,
    selection=ArchiveSelection(
        lambda _, name: matched_path(_MEMBER, name),
        _select_members,
        "data/<video>/origin/….jpg, …/mask/….png, train.txt",
    ),
    instructions="""\
  1. Go to https://github.com/VIPSeg-Dataset/VSPW-Dataset-API, follow its link to the download and agree to the terms.
  2. Download VSPW_480p (3,536 videos, 251,633 frames, each with a label).
  3. Extract it to {root}, or, if it is a zip or tar file, run crossfade use {name}=FILE.""",
)
