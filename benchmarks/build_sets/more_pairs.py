"""Read the published frames of the pairs mito, polyps, brain and people."""

import re
from collections.abc import Iterator
from itertools import pairwise, starmap
from pathlib import Path

import numpy as np

from benchmarks.build_sets.clones import folder_at, numbered_files_in
from benchmarks.build_sets.frames import (
    LabeledFrame,
    averaged,
    distinct,
    ids_from_grays,
    read_pixels,
    thinned,
    thresholded,
)

SOURCE_FRAMES, SECTIONS, POLYP_SIDE = 300, 150, 384
POLYPS_COMMIT = "c5846892"
"""It has the lossless frames of CVC-ClinicDB, in the folder that is named for the masks, and the reverse."""
POLYP_CUTS = (
    1, 26, 51, 68, 79, 104, 127, 152, 178, 200, 206, 228, 253, 278, 298, 318, 343, 364, 384, 409, 429, 448, 467, 479,
    504, 529, 547, 572, 592, 613,
)  # fmt: skip
"""The numbers of the frames with which a sequence begins."""
PHANTOM_PADDING = (11, 12), (29, 30)
"""It gives the simulated slices the size of the real ones."""
PEOPLE_COMMIT = "f77d0ec"
PEOPLE_CLIPS, CLIP_FRAMES, MIN_PEOPLE = (310, 380, 565, 640, 850, 980), 50, 0.005


def mito_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read real sections of a fly's nerve cord (Gerhard et al., 2013)."""
    for file in numbered_files_in(clone, "stack1/raw/*.tif"):
        yield _at_half_size(thresholded(file.stem, file, clone / f"stack1/mitochondria/{file.stem}.png"))


def mito_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read two volumes of a mouse (Lucchi et al., 2012; labels by Casser et al., 2018), one for each half."""
    root = clone / "dataset/Lucchi++"
    for prefix, volume in (("0_train", "Train"), ("1_test", "Test")):
        for k in range(SECTIONS):
            files = root / f"{volume}_In/mask{k:04d}.png", root / f"{volume}_Out/{k}.png"
            yield _at_half_size(thresholded(f"{prefix}_{k:03d}", *files))


def _at_half_size(frame: LabeledFrame) -> LabeledFrame:
    """Of four pixels, the first one breaks a tie, which keeps the area of a class."""
    first = frame.ids[::2, ::2]
    count = averaged(4 * frame.ids, first.shape)
    return LabeledFrame(frame.name, averaged(frame.image, first.shape), np.where(count == 2, first, count > 2))


def polyps_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read real stills of Kvasir-SEG (Jha et al., 2020)."""
    with folder_at(clone, POLYPS_COMMIT, "datasets/Kvasir-SEG") as root:
        for file in thinned(numbered_files_in(root, "images/*.jpg"), SOURCE_FRAMES):
            frame = thresholded(file.stem, file, root / "masks" / file.name)
            shape = [round(POLYP_SIDE / max(frame.ids.shape) * side) for side in frame.ids.shape]
            ids = averaged(frame.ids.astype(np.float32), shape) > 0.5
            yield LabeledFrame(frame.name, averaged(frame.image, shape), ids.astype(np.uint8))


def polyps_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read twelve of the longer sequences of CVC-ClinicDB (Bernal et al., 2015)."""
    import tifffile  # Pillow cannot open these frames, and no other set needs it

    sequences = [each for each in starmap(range, pairwise(POLYP_CUTS)) if len(each) >= 20]
    with folder_at(clone, POLYPS_COMMIT, "datasets/CVC-ClinicDB") as root:
        for sequence in thinned(sequences, 12):
            for k in sequence:
                ids = (read_pixels(root / f"images/{k}.tif", "L") > 127).astype(np.uint8)
                yield LabeledFrame(f"{sequence.start:03d}/{k:03d}", tifffile.imread(root / f"masks/{k}.tif"), ids)


def brain_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read the axial slices of BrainWeb's simulated MRI (Cocosco et al., 1997)."""
    for frame in distinct(map(_slice, numbered_files_in(clone, "datasets/brainweb/gt/t*.bmp"))):
        image = np.pad(frame.image, (*PHANTOM_PADDING, (0, 0)))
        yield LabeledFrame(frame.name.replace("t", "phantom/"), image, np.pad(frame.ids, PHANTOM_PADDING))


def brain_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read the five scans of MRBrainS13 (Mendrik et al., 2015), turned upside down to face as the phantom does."""
    for frame in distinct(map(_slice, numbered_files_in(clone, "datasets/mrbrains/gt/*.bmp"))):
        yield LabeledFrame(frame.name.replace("t", "/"), np.flipud(frame.image), np.flipud(frame.ids))


def _slice(label: Path) -> LabeledFrame:
    return LabeledFrame(label.stem, read_pixels(label.parents[1] / "imgs/t1" / label.name), read_pixels(label, "L"))


def people_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read renders of Udacity's drone simulator (2017) that show people."""
    frames = map(_render, numbered_files_in(clone, "data/train_combined/images/*.jpeg")[::3])
    return distinct(thinned([frame for frame in frames if frame.ids.mean() >= MIN_PEOPLE], SOURCE_FRAMES))


def _render(file: Path) -> LabeledFrame:
    mask = file.parents[1] / "masks" / f"{re.sub('_?cam1', '_mask', file.stem)}.png"
    background, crowd, followed = np.moveaxis(read_pixels(mask).astype(int), 2, 0)
    return LabeledFrame(file.stem, read_pixels(file), (crowd + followed > background).astype(np.uint8))


def people_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read clips of CDnet's pedestrians (Goyette et al., 2012), whose shadows are background."""
    with folder_at(clone, PEOPLE_COMMIT, "01_movement_detection/Sekwencje_testowe/pedestrians") as root:
        for first in PEOPLE_CLIPS:
            for k in range(first, first + CLIP_FRAMES):
                ids = ids_from_grays(root / f"groundtruth/gt{k:06d}.png", {0: 0, 50: 0, 255: 1})
                yield LabeledFrame(f"{first:04d}/{k:04d}", read_pixels(root / f"input/in{k:06d}.jpg"), ids)
