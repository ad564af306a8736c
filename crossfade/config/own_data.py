"""The experiment that `crossfade init` writes for data and classes of the user's own.

Some images and labels of both sides are read before anything is written, so that mistakes are known at once.
"""

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from string import Template
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import yaml

from crossfade.config.paths import Paths
from crossfade.config.schema import check_params
from crossfade.data.checks import count_classes
from crossfade.data.class_list import LISTS, find_classes, read_classes
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import fitted_size
from crossfade.data.folders import existing_folder
from crossfade.data.label_space import NO_CLASS, OWN, LabelSpace, plain, published_table
from crossfade.data.manifest import UNLABELED
from crossfade.datasets import prepare_data_set
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import as_footage, find_files
from crossfade.datasets.folder.labels import table_of
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.footage.labels import find_labels
from crossfade.datasets.street.towns import street_classes, street_synonyms
from crossfade.errors import UserError, error_context

TEMPLATE = Path(__file__).with_name("own_data.yaml")
SIZE = (384, 512)
"""Height and width of 4:3 frames; other frames have as many pixels. Trainings read crops of half these sides."""
STREET = {
    "network": "{start: street-lite0}   # pretrained on rendered towns, which show all of your classes",
    "method": ", batch_norm: {statistics: source, student: fixed}",
    "steps": 60,
    "lr": "2.0e-4",
    "student_lr": "4.0e-4",
    "start_share": 0.3,
}
"""Where the model that comes with crossfade knows every class, it is fine-tuned gently, so that it stays general."""
OTHER = {
    "network": """
    kind: deeplab
    encoder: tf_efficientnet_lite0
    pretrained: true
    output_stride: 32
    skips: [16, 8, 4]
    channels: 96""",
    "method": "",
    "steps": 200,
    "lr": "1.0e-3",
    "student_lr": "1.0e-3",
    "start_share": 0.0,
}
"""Otherwise the network starts from ImageNet weights, and its student has little to keep of the source model."""
ORACLE = """\
  oracle:              # learns from the labels of the target's split "train": the upper bound
    network: lite0
    method: {name: supervised, domain: target}
"""
FRAMES = (96, 200)
"""Images of the target in a split: fewest and most; fewer if they are large, since optical flow takes longer then."""
LARGE = 480 * 640
"""Pixels from which on images count as large."""
SAMPLE = 24
"""Images of each split that are looked at."""


@dataclass(frozen=True)
class Side:
    """Data of one side of the pair: its folder of images or videos, and that of their labels if it is not found there.

    `table` is what their ids mean, as the key `table` of the data set, but a file is relative to the present folder;
    without it, the list of classes says it.
    """

    root: Path
    labels: Path | None = None
    table: str | None = None

    @property
    def section(self) -> dict[str, Any]:
        """Its keys in params.yaml, with paths as seen from the root."""
        root = existing_folder(self.root, "--source and --target")
        keys = {} if self.labels is None else {"labels": os.path.relpath(self.labels.resolve(), root)}
        if self.table is not None:
            is_file = Path(self.table).suffix.lower() in LISTS
            keys["table"] = os.path.relpath(Path(self.table).resolve(), root) if is_file else self.table
        return keys


class _Found(NamedTuple):
    """What one side has: the height and width of its images, whether it has labels, its splits, and missing classes."""

    size: tuple[int, int]
    labeled: bool
    splits: tuple[str, ...] = ("train", "val")
    absent: tuple[str, ...] = ()


def own_experiment(source: Side, target: Side, classes: Path | None) -> tuple[str, Paths, list[str]]:
    """Write a params.yaml for labeled images, and images or videos whose labels are only used for scores.

    Returns its text, the entries of paths.yaml, and sentences on what was found. `classes` is the file that lists the
    classes, if it is not in the folder of the source. UserError if something is missing, or labels and classes do not
    fit.
    """
    sections = {"source": source.section, "target": target.section}
    file = classes or find_classes(source.root)
    if file is None:
        raise UserError(
            f"no file in {source.root} lists the classes: name one, with a class in each line, by --classes"
        )
    space = read_classes(file).label_space(OWN)
    also = _also(target, space, file)
    space = _with_names(space, also)
    synonyms = street_synonyms(space)
    space = _with_names(space, synonyms)
    street = [name for name, parts in zip(space.classes, street_classes(space), strict=True) if parts]
    known = _look("source", source, space)
    if not known.labeled:
        raise UserError(f"there are no labels in {source.root}: put PNGs with the images' names there, into labels/")
    found = _look("target", target, space)
    size = fitted_size(found.size, SIZE)
    values = {
        "size": [*size],
        "crop": [side // 2 for side in size],
        **(STREET if len(street) == len(space.classes) else OTHER),
        "frames": max(FRAMES[0], min(FRAMES[1], FRAMES[1] * LARGE // (found.size[0] * found.size[1]))),
        "scored": "" if "val" in found.splits else ", evaluate_on: test",
        "oracle": ORACLE if found.labeled else "",
        "classes": "\n".join(f"      - {_flow(entry)}" for entry in _entries(space)),
        "ignored": _flow([k for table in (space.tables[OWN], space.also) for k, to in table.items() if to == IGNORE]),
    }
    for name, section in sections.items():
        values[name] = "".join(f", {_flow({key: value})[1:-1]}" for key, value in section.items())
    text = Template(TEMPLATE.read_text(encoding="utf-8")).substitute(values).replace(": \n", ":\n")
    paths: Paths = {name: {"root": str(side.root.resolve())} for name, side in (("source", source), ("target", target))}
    check_params(text, paths)
    said = [f"classes: {', '.join(space.classes)}", *(f"'{name}' counts as '{own}'" for name, own in also.items())]
    said.append(_towns_sentence(space, street, synonyms))
    if known.absent:
        said.append(
            f"not in the labels of the source that were looked at: {', '.join(known.absent)}; where these should be, "
            "correct the ids in the list of classes (255 is ignored unless a class has it)"
        )
    if not found.labeled:
        said.append(
            "the target has no labels, so the table will have no mIoU: to get one, label some of its images like those "
            "of the source, and put these PNGs into labels/ there"
        )
    return text, paths, said


def _with_names(space: LabelSpace, names: Mapping[str, str]) -> LabelSpace:
    """A label space that knows its classes by further names, given as {further name: class}."""
    return replace(space, also={**space.also, **{plain(name): space.classes.index(own) for name, own in names.items()}})


def _towns_sentence(space: LabelSpace, street: Sequence[str], synonyms: Mapping[str, str]) -> str:
    """What crossfade's rendered towns add to the source, given the classes that they show."""
    if not street:
        return "no class has the name of a street's, so the teacher learns from your source alone"
    meant = ", ".join(f"{name} as {own}" for name, own in synonyms.items())
    if len(street) == len(space.classes):
        joined = "rendered towns show all classes: they join the teacher's source, and networks start from street-lite0"
    else:
        joined = f"rendered towns show {', '.join(street)}: they join the teacher's source"
    return joined + (f" (they count {meant}; see `also` in params.yaml)" if meant else "")


def _also(target: Side, space: LabelSpace, file: Path) -> dict[str, str]:
    """{class in the labels of the target: that of the user's own which other label spaces call so}."""
    if target.table is None:
        return {}
    table = table_of(OwnFolderConfig(root=target.root, **target.section))
    names = json.loads(table) if table.startswith("{") else published_table(table)
    others = [name for name in dict.fromkeys(names.values()) if name and plain(name) not in space.names]
    also = {name: space.synonym(name) for name in others if not NO_CLASS.fullmatch(plain(name))}
    unknown = [name for name, own in also.items() if own is None]
    if unknown:
        raise UserError(
            f"the labels of the target have classes that {file} lacks ({', '.join(unknown)}): add them there behind a "
            f"class of yours, as in `{space.classes[0]} = {unknown[0]}`, or as in `ignored = {unknown[0]}`"
        )
    return {name: own for name, own in also.items() if own is not None}


def _look(name: str, side: Side, space: LabelSpace) -> _Found:
    """Read some of the images and labels of one side."""
    config = OwnFolderConfig.model_validate({"root": str(side.root), "frames": SAMPLE, **side.section})
    if find_files(config).images:
        with TemporaryDirectory() as folder:
            manifest = prepare_data_set(config, Path(folder) / name)
            splits = tuple({video.split for video in manifest.videos})
            with error_context(f"data set '{name}'"):
                counts = count_classes(manifest, splits, space)
            absent = tuple(name for name, pixels in zip(space.classes, counts, strict=True) if not pixels)
            return _Found(manifest.videos[0].size, manifest.labels != UNLABELED, splits, absent)
    with error_context(f"data set '{name}'"):
        footage = as_footage(config)
        sources, _ = open_videos(footage.patterns)
        if footage.labels is not None:
            find_labels(footage.labels, [*sources], [*sources.values()])
        return _Found(next(iter(sources.values())).size, footage.labels is not None)


def _entries(space: LabelSpace) -> Iterator[dict[str, Any]]:
    """The classes as params.yaml has them."""
    for k, name in enumerate(space.classes):
        ids = [raw for raw, to in space.tables[OWN].items() if to == k]
        entry = {"name": name, "id": ids[0] if len(ids) == 1 else ids, "color": space.colors[k].tolist()}
        others = [other for other, to in space.also.items() if to == k]
        yield entry | ({"also": others} if others else {})


def _flow(value: Any) -> str:
    """YAML in one line."""
    return yaml.safe_dump(value, default_flow_style=True, allow_unicode=True, sort_keys=False, width=1 << 20).strip()
