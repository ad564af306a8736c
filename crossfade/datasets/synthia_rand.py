"""SYNTHIA-RAND-CITYSCAPES: RGB/0000000.png … beside GT/LABELS/0000000.png …; 9,400 single images of 1280x760 pixels.

Labels are 16-bit images of several channels, with the class in the red one, as those of SYNTHIA's videos. Their ids
differ from those: 11 is a bicycle, 12 a motorcycle, 17 a rider. Terrain, trucks and trains never occur.

Source: Ros et al., "The SYNTHIA Dataset", CVPR 2016.
"""

import re
from pathlib import Path
from typing import Literal

from crossfade.data.manifest import Manifest, Reading
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ALL_MEMBERS, matched_path
from crossfade.datasets.spec import DatasetSpec
from crossfade.datasets.stills import still_videos
from crossfade.media.folders import existing_folder


class SynthiaRandConfig(FolderConfig):
    """Configuration of SYNTHIA-RAND-CITYSCAPES; `root` contains RGB/ and GT/ (RAND_CITYSCAPES in the archive)."""

    kind: Literal["synthia_rand"] = "synthia_rand"


def prepare(config: SynthiaRandConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index SYNTHIA-RAND-CITYSCAPES: write `folder`/manifest.parquet, with every image in the split "train"."""
    root = existing_folder(config.root)
    videos = still_videos(root, "RGB", "GT/LABELS", "is this the folder RAND_CITYSCAPES, extracted whole?")
    return Manifest(folder.name, "synthia_rand", root, tuple(videos), reading=Reading(labels="red")).save(folder)


_MEMBER = re.compile(r"(?:^|/)((?:RGB|GT/LABELS)/\d+\.png)$")

SYNTHIA_RAND = DatasetSpec(
    config=SynthiaRandConfig,
    prepare=prepare,
    selection=ArchiveSelection(
        lambda _, name: matched_path(_MEMBER, name), ALL_MEMBERS.needed, "RGB/0000000.png and GT/LABELS/0000000.png"
    ),
    instructions="""\
  1. Go to https://synthia-dataset.net/downloads/ and agree to the terms.
  2. Download SYNTHIA_RAND_CITYSCAPES.rar (SYNTHIA-RAND-CITYSCAPES, 9,400 images).
  3. A rar file cannot be read in part. Extract it (unar SYNTHIA_RAND_CITYSCAPES.rar), so that there is
       {root}/RGB/0000000.png
     or repack it as zip or tar and run crossfade use {name}=FILE.""",
)
