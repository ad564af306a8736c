"""GTA5 ("Playing for Data"): images/00001.png … 24966.png beside labels/00001.png …; single images.

Labels are indexed PNGs with the ids of Cityscapes' labelIds, and 34 for license plates. Most images have 1914x1052
pixels, some a few more or less. Two images are blank, and a few labels differ in size from their images: neither are
used.

Source: Richter et al., "Playing for Data: Ground Truth from Computer Games", ECCV 2016.
"""

import logging
import re
from pathlib import Path
from typing import Literal

from crossfade.core.errors import UserError
from crossfade.data.manifest import Manifest, Reading
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ALL_MEMBERS, matched_path
from crossfade.datasets.spec import DatasetSpec
from crossfade.datasets.stills import still_videos
from crossfade.media.folders import existing_folder
from crossfade.media.images import image_size

BLANK = ("15188", "17705")
"""The images that are blank although their labels show a scene; they are skipped."""

_log = logging.getLogger(__name__)


class GTA5Config(FolderConfig):
    """Configuration of GTA5; `root` contains images/ and labels/."""

    kind: Literal["gta5"] = "gta5"


def prepare(config: GTA5Config, folder: Path, workers: int = 1) -> Manifest:
    """Index GTA5: write `folder`/manifest.parquet, with every image in the split "train". Nothing is copied."""
    root = existing_folder(config.root)
    videos = still_videos(root, "images", "labels", "extract all archives of images and labels there", BLANK)
    fitting = tuple(video for video in videos if image_size(root / str(video.frames[0].label)) == video.size)
    if not fitting:
        raise UserError(f"every label in {root} differs in size from its image: use the original files of both")
    if len(fitting) < len(videos):
        _log.warning(
            "%d of %d images of %s are not used, because their labels differ in size",
            len(videos) - len(fitting), len(videos), folder.name,
        )  # fmt: skip
    return Manifest(folder.name, "gta5", root, fitting, reading=Reading(labels="palette")).save(folder)


_MEMBER = re.compile(r"(?:^|/)((?:images|labels)/\d+\.png)$")

GTA5 = DatasetSpec(
    config=GTA5Config,
    prepare=prepare,
    selection=ArchiveSelection(
        lambda _, name: matched_path(_MEMBER, name), ALL_MEMBERS.needed, "images/00001.png and labels/00001.png"
    ),
    instructions="""\
  1. From https://download.visinf.tu-darmstadt.de/data/from_games/ download the ten archives of images (01_images.zip …)
     and the ten of labels (01_labels.zip …); no account is needed.
  2. Extract them to {root}, or run crossfade use {name}=FILE with {name}=… for each of them.""",
)
