"""SYNTHIA video sequences, in the layout of the archive and in the flat layout of the reference code.

Archive: <sequence>/RGB/<camera>/000000.png and <sequence>/GT/LABELS/<camera>/000000.png. Flat: <sequence>/rgb/ and
<sequence>/label/. In both, the folder may also be named SYNTHIA-<sequence>. Labels are 16-bit images of several
channels; the class is in the red one.

Source: Ros et al., "The SYNTHIA Dataset", CVPR 2016.
"""

from pathlib import Path, PurePosixPath
from typing import Literal

from pydantic import Field, NonNegativeInt

from crossfade.core.errors import UserError
from crossfade.data.manifest import Frame, Manifest, Reading, Video
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ListReader
from crossfade.datasets.spec import DatasetSpec
from crossfade.media.folders import existing_folder, labels_of, list_files
from crossfade.media.images import read_image

CAMERA = "Stereo_Left/Omni_F"
"""The one of the archive's eight cameras that the papers use."""
RATE = 5.0
"""Frames per second."""


class SynthiaConfig(FolderConfig):
    """Configuration of SYNTHIA; `root` contains the sequences.

    Attributes:
        sequences: the sequences to index (published settings: SEQS-04-DAWN alone).
        crop_bottom: rows that are cut off at the bottom (published settings: 120 of 760).
    """

    kind: Literal["synthia"] = "synthia"
    sequences: tuple[str, ...] = Field(default=("SEQS-04-DAWN",), min_length=1)
    crop_bottom: NonNegativeInt = 120


def prepare(config: SynthiaConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index SYNTHIA: write `folder`/manifest.parquet, one video of split "train" per sequence. Nothing is copied."""
    root = existing_folder(config.root)
    videos = tuple(_index_sequence(root, sequence, config) for sequence in dict.fromkeys(config.sequences))
    reading = Reading(labels="red", crop_bottom=config.crop_bottom)
    return Manifest(folder.name, "synthia", root, videos, reading=reading).save(folder)


def _index_sequence(root: Path, name: str, config: SynthiaConfig) -> Video:
    sequence = next((s for s in (name, f"SYNTHIA-{name}") if (root / s).is_dir()), name)
    flat = (root / sequence / "rgb").is_dir()
    images, labels = ("rgb", "label") if flat else (f"RGB/{CAMERA}", f"GT/LABELS/{CAMERA}")
    listed = list_files(root / sequence / images, ".png", f"extract {sequence}.rar there, or change `sequences`")
    known = list_files(root / sequence / labels, ".png", f"extract the labels of {sequence}.rar there")
    matched = labels_of(listed, root / sequence / labels, known, "restore them, or remove the frames without a label")
    unnumbered = [file for file in listed if not Path(file).stem.isdecimal()]
    if unnumbered:
        raise UserError(f"{root / sequence / images / unnumbered[0]} is not named <number>.png: rename it")
    height, width = read_image(root, f"{sequence}/{images}/{listed[0]}").shape[:2]
    if height <= config.crop_bottom:
        raise UserError(f"crop_bottom {config.crop_bottom} removes all {height} rows of the frames: lower it")
    times = (round(int(Path(file).stem) / RATE, 6) for file in listed)
    frames = tuple(
        Frame(f"{sequence}/{images}/{file}", f"{sequence}/{labels}/{matched[file]}", time)
        for file, time in zip(listed, times, strict=True)
    )
    return Video(name, "train", (height - config.crop_bottom, width), frames)


def _member_path(config: SynthiaConfig, name: str) -> str | None:
    """Map an archive member to its path from <sequence>/ on, dropping the prefix "SYNTHIA-" of the sequence."""
    parts = PurePosixPath(name).parts
    for k, part in enumerate(parts[:-1]):
        for sequence in (part, part.removeprefix("SYNTHIA-")):
            if sequence in config.sequences:
                return "/".join((sequence, *parts[k + 1 :]))
    return None


def _select_members(config: SynthiaConfig, paths: set[str], _: ListReader) -> set[str]:
    """Select the archive members to extract: the images and labels of `CAMERA`, without depth."""
    folders = ("rgb", "label", f"RGB/{CAMERA}", f"GT/LABELS/{CAMERA}")
    wanted = {f"{sequence}/{folder}" for sequence in config.sequences for folder in folders}
    return {path for path in paths if path.endswith(".png") and path.rpartition("/")[0] in wanted}


SYNTHIA = DatasetSpec(
    config=SynthiaConfig,
    prepare=prepare,
    selection=ArchiveSelection(
        _member_path, _select_members, "<sequence>/RGB/<camera>/000000.png and <sequence>/GT/LABELS/…"
    ),
    instructions="""\
  1. Go to https://synthia-dataset.net/downloads/ and agree to the terms.
  2. Download SYNTHIA-SEQS-04-DAWN.rar of the video sequences (850 frames from 8 cameras).
  3. A rar file cannot be read in part. Extract it (unar SYNTHIA-SEQS-04-DAWN.rar) so that there is
       {root}/SEQS-04-DAWN/RGB/Stereo_Left/Omni_F/000000.png
     or repack it as zip or tar and run crossfade use {name}=FILE.""",
)
