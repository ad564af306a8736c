"""BDD100K: the 10,000 labeled single images ("stills", the subset "10k") and the videos they were taken from.

`images/10k/<split>/<id>.jpg`, `labels/sem_seg/masks/<split>/<id>.png` (train ids of Cityscapes, 255 = ignored) and
`videos/<split>/<id>.mov`. A still was taken at about the tenth second of its 40-second video. On average, frame 307
(counted from 0) is the most similar one (UnifiedVideoDA), but not for every still. The still itself is therefore the
labeled frame: its label is then exact, and the frames before it come from the video, out of which they are extracted
into `folder`/frames. Stills without a video are left out.

Source: Yu et al., "BDD100K: A Diverse Driving Dataset for Heterogeneous Multitask Learning", CVPR 2020.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path, PurePosixPath
from typing import Literal

import cv2
import numpy as np
from pydantic import Field

from crossfade.core.errors import UserError
from crossfade.core.files import expanded, jpeg_bytes, write_zip
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.datasets.acquire import ArchiveSelection, FolderConfig
from crossfade.datasets.acquire.select import ListReader, path_from
from crossfade.datasets.spec import DatasetSpec
from crossfade.media.folders import (
    existing_folder,
    is_hidden,
    labels_of,
    list_files,
    match_labels,
)
from crossfade.media.images import read_image
from crossfade.media.video.extract import thumbnail
from crossfade.media.video.reader import VIDEO_SUFFIXES, open_frames

Split = Literal["train", "val"]

IMAGES, LABELS = "images/10k", "labels/sem_seg/masks"
"""The folders of the stills and of their labels, each with a folder per split."""
FRAME, RATE = 307, 30.0
"""The frame of a video that shows what its still shows, counted from 0, and the frames per second."""
ROTATIONS = (None, cv2.ROTATE_180, cv2.ROTATE_90_COUNTERCLOCKWISE, cv2.ROTATE_90_CLOCKWISE)
"""The rotations that are tried; the first of several equally good ones is used."""


class BddConfig(FolderConfig):
    """Configuration of BDD100K; `root` contains images/, labels/ and videos/.

    Attributes:
        splits: the splits to index.
        videos: the folder of the videos, relative to `root` or absolute: videos <id>.mov or frames <id>_<frame>.jpg, in
            it or in a folder per split.
        before: the number of earlier frames that are indexed with each still.
    """

    kind: Literal["bdd"] = "bdd"
    splits: tuple[Split, ...] = Field(default=("train", "val"), min_length=1)
    videos: Path = Path("videos")
    before: int = Field(default=2, ge=0, le=FRAME)

    @property
    def earlier(self) -> range:
        """The numbers of the video frames that are indexed before each still."""
        return range(FRAME - self.before, FRAME)


def prepare(config: BddConfig, folder: Path, workers: int = 1) -> Manifest:
    """Index BDD100K by writing `folder`/manifest.parquet; the needed video frames are extracted into `folder`."""
    root = existing_folder(config.root)
    places = _find_videos(root / expanded(config.videos))
    stills = [(split, *still) for split in config.splits for still in _find_stills(root, split).items()]
    known = [still for still in stills if still[1] in places]
    alone = len(stills) - len(known)
    if not known:
        raise UserError(f"none of {alone} stills has a video in {root / config.videos}: extract some videos there")
    with ThreadPoolExecutor(max(1, workers)) as pool:  # decoding releases the GIL
        videos = list(pool.map(lambda it: _index_still(root, folder, config, places[it[1]], *it), known))
    bases = {"raw": root, "videos": root / expanded(config.videos)}
    manifest = Manifest(folder.name, "cityscapes19", folder, tuple(videos), bases=bases).save(folder)
    print(f"{folder.name}: indexed {len(videos)} stills with their videos, left out {alone} stills without a video")
    return manifest


def _find_stills(root: Path, split: Split) -> dict[str, str]:
    """Map the id of each labeled still of a split to the path of its label."""
    images = list_files(root / IMAGES / split, ".jpg", "extract bdd100k_images_10k there")
    labels = list_files(root / LABELS / split, ".png", "extract bdd100k_sem_seg_labels there")
    matched = labels_of(images, root / LABELS / split, labels, None)
    return {Path(image).stem: f"{LABELS}/{split}/{matched[image]}" for image in images if image in matched}


def _find_videos(folder: Path) -> dict[str, Path]:
    """Map each id to its video file, or to the folder that contains its extracted frames."""
    if not folder.is_dir():
        raise UserError(f"there is no folder {folder}: extract the videos there, or set `videos`")
    found: dict[str, Path] = {}
    for inside in (folder, *sorted(path for path in folder.iterdir() if path.is_dir() and not is_hidden(path.name))):
        for path in sorted(path for path in inside.iterdir() if not is_hidden(path.name)):
            if path.suffix.lower() in VIDEO_SUFFIXES:
                found[path.stem] = path
            elif path.suffix.lower() == ".jpg" and "_" in path.stem:
                found.setdefault(path.stem.rpartition("_")[0], inside)
    return found


def _index_still(
    root: Path, folder: Path, config: BddConfig, place: Path, split: Split, still: str, label: str
) -> Video:
    """Index a still and its neighboring frames as one short video; `place` is the video or a folder of frames."""
    image = root / IMAGES / split / f"{still}.jpg"
    pixels = read_image(root, str(image))
    if place.is_dir():
        refs = {k: str(place / f"{still}_{k}.jpg") for k in config.earlier}
        absent = [ref for ref in refs.values() if not Path(ref).is_file()]
        if absent:
            raise UserError(f"{absent[0]} is missing: extract it from the video, or lower `before`")
    else:
        base = f"frames/{split}/{still}.zip"
        _extract_frames(place, config.earlier, pixels, folder / base)
        refs = {k: f"{base}!{k:06d}.jpg" for k in config.earlier}
    frames = [Frame(ref, None, round(k / RATE, 6)) for k, ref in refs.items()]
    frames.append(Frame(str(image), str(root / label), round(FRAME / RATE, 6)))
    return Video(still, split, (pixels.shape[0], pixels.shape[1]), tuple(frames))


def _extract_frames(video: Path, wanted: Sequence[int], still: np.ndarray, path: Path) -> None:
    """Extract the `wanted` frames into a zip file, rotated to match the still."""
    source = open_frames(video)
    fitting = [turn for turn in ROTATIONS if _rotated_size(source.size, turn) == still.shape[:2]]
    if not fitting:
        own, stills = f"{source.size[1]}x{source.size[0]}", f"{still.shape[1]}x{still.shape[0]}"
        raise UserError(f"{video} is {own}, but its still is {stills}: use the original video")
    frames = {k: frame for k, _, frame in source.picked({*wanted, FRAME})}
    if not set(wanted) <= frames.keys():
        raise UserError(f"{video} ends before frame {max(wanted)}: copy it again, or remove its still")
    nearest, target = frames[min(frames, key=lambda k: abs(k - FRAME))], thumbnail(still)
    turn = min(fitting, key=lambda turn: float(np.abs(thumbnail(_rotated(nearest, turn)) - target).mean()))
    write_zip(path, ((f"{k:06d}.jpg", jpeg_bytes(_rotated(frames[k], turn))) for k in sorted(wanted)))


def _rotated_size(size: tuple[int, int], turn: int | None) -> tuple[int, int]:
    return size if turn in (None, cv2.ROTATE_180) else size[::-1]


def _rotated(frame: np.ndarray, turn: int | None) -> np.ndarray:
    return frame if turn is None else cv2.rotate(frame, turn)


def _member_path(config: BddConfig, name: str) -> str | None:
    if PurePosixPath(name).name.startswith("."):
        return None
    return path_from(name, IMAGES, LABELS, config.videos)


def _select_members(config: BddConfig, paths: set[str], _lines: ListReader) -> set[str]:
    """Select the archive members to extract: the splits' stills, their labels, and their videos."""
    files: dict[str, set[str]] = {}  # by id
    for split in config.splits:
        images = [f for f in paths if _is_in(f, f"{IMAGES}/{split}", ".jpg")]
        matched = match_labels(images, [f for f in paths if _is_in(f, f"{LABELS}/{split}", ".png")])
        for image, label in matched.items():
            files.setdefault(PurePosixPath(image).stem, set()).update((image, label))
    needed = {file for own in files.values() for file in own}
    for path in paths:
        if path.startswith(f"{config.videos}/"):
            stem = PurePosixPath(path).stem
            still, _, number = stem.rpartition("_")
            is_frame = still in files and number.isdecimal() and int(number) in (*config.earlier, FRAME)
            needed |= {path} if stem in files or is_frame else set()
    return needed


def _is_in(path: str, folder: str, ending: str) -> bool:
    return path.rpartition("/")[0] == folder and path.endswith(ending)


BDD100K = DatasetSpec(
    config=BddConfig,
    prepare=prepare,
    selection=ArchiveSelection(
        _member_path,
        _select_members,
        "images/10k/<split>/<id>.jpg and labels/sem_seg/masks/<split>/<id>.png of the same ids",
    ),
    instructions="""\
  1. Register at https://bdd-data.berkeley.edu/ (or http://bdd-data.berkeley.edu/portal.html) and agree to the terms.
  2. Download "10K Images" and "Semantic Segmentation" (1.3 GB together), and the videos the stills were taken from.
  3. Extract them to {root}, or, if they are zip or tar files, run
       crossfade use {name}=FILE {name}=FILE …""",
)
