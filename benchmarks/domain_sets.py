"""Labeled sets of several domains, each cut into a first half to adapt to and a second half to score on."""

import argparse
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path

import cv2
import numpy as np

from benchmarks import drives
from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, read_json, write_png
from crossfade.core.spacing import spread_evenly
from crossfade.data.label_space import IGNORE
from crossfade.media.images import read_image, read_label

FOLDERS = (
    "indoor_sim", "indoor_real", "desk_sim", "desk_real", "underwater", "aerial", "crops", "davis", "xiph", "cctv",
    "tabletop", "cables_sim", "cables_real", "vessels", "cracks", "membranes", "nuclei_sim", "nuclei_real", "idda",
    "cityscapes", "walls_sim", "walls_real", "octa_sim", "octa_real", "eyes_sim", "eyes_real", "gates_sim",
    "gates_real", "mito_sim", "mito_real", "polyps_sim", "polyps_real", "brain_sim", "brain_real", "people_sim",
    "people_real", "dirt_sim", "dirt_real", "corridor_sim", "corridor_real", "city",
)  # fmt: skip
"""The sets in `--domains`."""
DRIVE_CLASSES = (
    "open sky", "house facade", "post or mast", "asphalt roadway", "footpath", "trees and bushes",
    "road sign or signal", "railing", "motor vehicle", "walking people", "cyclist",
)  # fmt: skip
"""CamVid's classes under names that no street table has, so that no rendered street helps."""
STREETS = {"0016E5": "camvid", "0001TP": "camvid_dusk", "CARLA": "carla_drive", drives.CLIP: "camvid_clip"}
"""The sets in which the drives have CamVid's own class names."""
MOVING = {
    "person", "pedestrian", "bicyclist", "animal", "car", "vehicle", "boat", "racing gate", "apple", "orange", "banana",
    "leaf",
}  # fmt: skip
"""The classes of things that move through the picture."""
CAR_PARTS = ("background", "bumper", "glass", "door", "light", "hood", "mirror", "trunk", "wheel")
"""The car parts without their sides."""
CAR_SIZE, SOURCE_CARS, SOURCE_CROPS = (512, 512), 60, 8
OWN_SOURCES = {"vessels": 14, "cracks": 30, "membranes": 8}
"""The sets whose first half gives so many frames of the source, and the rest of it the footage."""
BELT = {"belt_sim": (False, 40, 1), "belt_real": (True, 6, 50)}
"""The demo's conveyor belt: whether a set looks like footage, its clips, and the frames of each."""


@dataclass(frozen=True)
class LabeledSet:
    """The names of some classes, and (image, label image) of frames in order; other ids than theirs are ignored.

    `half` is the number of frames in the first half, if that is not the middle.
    """

    classes: Sequence[str]
    pairs: Sequence[tuple[Path, Path]]
    half: int | None = None

    @property
    def first_half(self) -> "LabeledSet":
        return replace(self, pairs=self.pairs[: self.half or len(self.pairs) // 2], half=None)

    @property
    def second_half(self) -> "LabeledSet":
        return replace(self, pairs=self.pairs[self.half or len(self.pairs) // 2 :], half=None)

    def read_ids(self, file: Path) -> np.ndarray:
        ids = read_label(file.parent, file.name)
        return np.where(ids < len(self.classes), ids, np.uint8(IGNORE))

    def split_clips(self) -> tuple["LabeledSet", "LabeledSet"]:
        """The first half of the clips, and the others."""
        clips = sorted({image.parent for image, _ in self.pairs})
        first = [pair for pair in self.pairs if pair[0].parent in clips[: (len(clips) + 1) // 2]]
        return replace(self, pairs=first), replace(self, pairs=[pair for pair in self.pairs if pair not in first])

    def as_videos(self, folder: Path) -> list[Path]:
        """Link the images, and nothing else, into one folder for each folder that they are from."""
        for image, _ in self.pairs:
            _link(image, folder / image.parent.name / image.name)
        return sorted(folder.iterdir())

    def as_source(self, folder: Path, has_clips: bool = False) -> Path:
        """Write the set as `--source` reads it, without the names of its classes."""
        for image, label in self.pairs:
            clip = image.parent.name if has_clips else ""
            _link(image, folder / "images" / clip / image.name)
            if not (file := folder / "labels" / clip / label.name).is_file():
                write_png(file, self.read_ids(label))
        return folder


class _Sets(dict[str, LabeledSet]):
    def __init__(self, work: Path) -> None:
        self._work = work

    def __missing__(self, name: str) -> LabeledSet:
        if name in BELT:
            return _belt(self._work / name, *BELT[name])
        raise UserError(
            f"the set {name} is missing: give its folder by --domains, --camvid, --carla or --car-parts "
            "(see benchmarks/README.md), or leave it out"
        )


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--domains", type=Path, help="sets with images/, labels/ and classes.txt")
    parser.add_argument("--camvid", type=Path, help="CamVid in SegNet's layout")
    parser.add_argument("--carla", type=Path, help="a drive of CARLA in that layout, as `val`")
    parser.add_argument("--car-parts", type=Path, help="a clone of dsmlr/Car-Parts-Segmentation")
    parser.add_argument("--work", type=Path, required=True, help="keeps models and scores, so that a run resumes")


def find_sets(options: argparse.Namespace) -> dict[str, LabeledSet]:
    """The sets by name; a missing one is an error only when it is asked for."""
    found = _Sets(options.work.absolute())
    if options.domains:
        found |= {name: _folder(options.domains / name) for name in FOLDERS if (options.domains / name).is_dir()}
    for name, drive in drives.find_drives(options.camvid, options.carla).items():
        found[name] = LabeledSet(DRIVE_CLASSES, [*zip(drive.frames, drive.labels, strict=True)])
        found[STREETS[name]] = replace(found[name], classes=drives.CLASSES.classes)
    if options.car_parts:
        for name, part, count in (("cars", "testset", 100), ("other_cars", "trainingset", SOURCE_CARS)):
            found[name] = _car_parts(options.car_parts / part, count, options.work.absolute() / name)
    if crops := found.get("crops"):
        found["first_crops"] = replace(crops, pairs=crops.pairs[:SOURCE_CROPS])
        # The first half has none of the source's frames.
        found["later_crops"] = replace(crops, pairs=crops.pairs[SOURCE_CROPS:])
    for name, count in OWN_SOURCES.items():
        if whole := found.get(name):
            found[f"first_{name}"] = replace(whole, pairs=whole.pairs[:count])
            found[f"later_{name}"] = replace(whole, pairs=whole.pairs[count:], half=len(whole.first_half.pairs) - count)
    for name in found.keys() & {"cctv", "davis", "xiph"}:
        found[f"some_{name}"], found[f"other_{name}"] = found[name].split_clips()
    return found


def _folder(root: Path) -> LabeledSet:
    """Read a set. The frames of its clips take turns, so that a half of the set is a half of each clip."""
    files = (file for file in (root / "images").rglob("*") if file.suffix in (".jpg", ".png"))
    clips = groupby(sorted(files), lambda image: image.parent)
    images = [image for _, image in sorted(each for _, frames in clips for each in enumerate(frames))]
    if not images:
        raise UserError(f"there are no images in {root / 'images'}: correct --domains")
    labels = [root / "labels" / image.relative_to(root / "images").with_suffix(".png") for image in images]
    return LabeledSet((root / "classes.txt").read_text().splitlines(), [*zip(images, labels, strict=True)])


def _belt(root: Path, is_real: bool, clips: int, frames: int) -> LabeledSet:
    if not root.is_dir():
        from examples import render_belt  # no other set needs that folder

        with atomic_folder(root) as new:
            for clip in range(clips):
                for k, (image, ids) in enumerate(render_belt.clip((1 + is_real, clip), frames, is_real)):
                    name = f"clip{clip:02d}/{clip:02d}_{k:03d}.png"
                    write_png(new / "images" / name, image)
                    write_png(new / "labels" / name, ids)
            (new / "classes.txt").write_text("\n".join(render_belt.CLASSES))
    return _folder(root)


def _car_parts(root: Path, count: int, folder: Path) -> LabeledSet:
    """Draw the polygons of some photos, small parts last, and resize photos and labels to one size."""
    coco, pairs = read_json(root / "annotations.json"), []
    names = {each["id"]: each["name"].split("_")[-1].replace("tailgate", "trunk") for each in coco["categories"]}
    for k, entry in enumerate(spread_evenly(sorted(coco["images"], key=lambda each: each["file_name"]), count)):
        pairs.append((folder / "images" / f"{k:03d}.png", folder / "labels" / f"{k:03d}.png"))
        if pairs[-1][1].is_file():
            continue
        photo = read_image(root / "JPEGImages", Path(entry["file_name"]).name)
        ids, parts = (
            np.zeros(photo.shape[:2], np.uint8),
            [a for a in coco["annotations"] if a["image_id"] == entry["id"]],
        )
        for part in sorted(parts, key=lambda part: -part["area"]):
            for polygon in part["segmentation"]:
                corners = np.reshape(polygon, (-1, 2)).round().astype(np.int32)
                cv2.fillPoly(ids, [corners], CAR_PARTS.index(names[part["category_id"]]))
        write_png(pairs[-1][0], cv2.resize(photo, CAR_SIZE, interpolation=cv2.INTER_AREA))
        write_png(pairs[-1][1], cv2.resize(ids, CAR_SIZE, interpolation=cv2.INTER_NEAREST_EXACT))
    return LabeledSet(CAR_PARTS, pairs)


def _link(file: Path, link: Path) -> None:
    link.parent.mkdir(parents=True, exist_ok=True)
    if not link.exists():
        link.symlink_to(file.resolve())
