"""Reads some images and labels of a user's domain before anything is written, so that mistakes show at once."""

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal, NamedTuple

from crossfade.core.errors import UserError, error_context
from crossfade.core.spacing import spread_evenly, spread_irregularly
from crossfade.data.label_space import NO_CLASS, LabelSpace, published_table
from crossfade.data.spelling import plain
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import as_footage, find_files
from crossfade.datasets.folder.labels import id_table
from crossfade.datasets.folder.several import keys_for
from crossfade.datasets.folder.splits import find_videos, own_splits, scored_split
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.datasets.own_lists import other_list
from crossfade.labels.classes.class_list import CLASS_LIST_SUFFIXES, find_classes
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, short
from crossfade.labels.overview import (
    PREVIEW_FRAMES,
    Example,
    mapping_lines,
    read_examples,
)
from crossfade.media.folders import existing_folder, named_path
from crossfade.media.images import image_size, read_image

SAMPLED_LABELS, SAMPLED_SIZES = 24, 100
"""Number of labels of each domain that are read, and of images whose size is looked up."""
MAX_ORIENTATION_CHECKS = 2000
"""Largest number of labeled photos of a domain whose orientation is looked up."""


@dataclass(frozen=True)
class Side:
    """The location of the user's data for one domain, the source or the target.

    Attributes:
        root: the folder of its images or videos.
        labels: its label images or an export, if they are not found below `root`; False: it has none.
        table: their label mapping, like the key `table` of the data set, except that a file is relative to the current
            folder; None: the ids of the class list.
        train_labels: the labels of a few frames of the target, which are trained on and never scored.
        more_roots: further folders of the source.
        score_all, test: as in `OwnFolderConfig`.
    """

    root: Path
    labels: Path | Literal[False] | None = None
    table: str | None = None
    train_labels: Path | None = None
    more_roots: Sequence[Path] = ()
    score_all: bool = False
    test: Path | None = None

    @property
    def places(self) -> dict[str, Any]:
        """Return the data set's entry in paths.yaml."""
        more = [str(existing_folder(each, "--source")) for each in self.more_roots]
        return {"root": str(self.root.resolve())} | ({"more_roots": more} if more else {})

    @property
    def list_places(self) -> list[Path]:
        """Return the places where a list of the classes of `labels` may be, the nearest first."""
        return [self.labels, self.root] if self.labels else [self.root]

    @property
    def section(self) -> dict[str, Any]:
        """Return the data set's keys in params.yaml, with paths relative to `root`."""
        root = existing_folder(self.root, "--source and --target")
        keys = keys_for(self.more_roots) | ({"score_all": True} if self.score_all else {})
        if self.labels is not None:
            keys["labels"] = self.labels and os.path.relpath(named_path(self.labels), root)
        if self.train_labels is not None:
            keys["train_labels"] = os.path.relpath(named_path(self.train_labels), root)
        if self.table is not None:
            is_file = Path(self.table).suffix.lower() in CLASS_LIST_SUFFIXES
            keys["table"] = os.path.relpath(named_path(Path(self.table)), root) if is_file else self.table
        return keys


class DomainSummary(NamedTuple):
    """One domain: the (H, W) of some frames, its scored split, examples, their label reader, and notes.

    It `has_sequences` if its images follow each other as frames, and `has_videos` if it consists of video files.
    """

    sizes: Sequence[tuple[int, int]]
    scored: str
    examples: Sequence[Example]
    reader: LabelReader | None
    notes: Sequence[str]
    labels: Sequence[Label] = ()
    has_own_splits: bool = False
    has_sequences: bool = False
    has_videos: bool = False


def inspect_target(target: Side, source: Side, space: LabelSpace) -> tuple[Side, dict[str, DomainSummary]]:
    """Inspect the "target" and its "--labels". Without a `table`, a list beside them that differs becomes that.

    Raises:
        UserError: as `inspect_domain`, or the labels for scores and those to train on need different tables.
    """
    target = replace(target, score_all=source.root.resolve() != target.root.resolve())
    sides = {"target": target}
    if target.train_labels is not None:
        sides["--labels"] = replace(target, labels=target.train_labels, train_labels=None)
    found = {name: inspect_domain(name, side) for name, side in sides.items()}
    if target.table is not None:
        return target, found
    overruled = {file.read_bytes() for file in map(find_classes, source.list_places) if file}  # as by --classes
    lists: dict[object, Path | None] = {}
    for name, side in sides.items():
        if (reader := found[name].reader) and not (reader.exports or reader.frame_tables.files or reader.batches):
            file = other_list(side.list_places, space, by_color=reader.is_named)
            file = None if file and file.read_bytes() in overruled else file
            lists[file and file.read_bytes()] = file
    if (own := next(filter(None, lists.values()), None)) is None:
        return target, found
    if len(lists) > 1:
        raise UserError(
            f"{short(own)} lists the classes of only a part of the target's labels, and those for scores and those to "
            "train on have one label mapping: give both the same ids, and name their list by --target-classes"
        )
    return inspect_target(replace(target, table=str(own)), source, space)


def target_synonyms(target: Side, space: LabelSpace, file: Path) -> dict[str, str]:
    """Map the class names of the target's labels that `space` lacks to their synonyms among the user's classes.

    Synonyms come from the built-in label spaces. A name without one raises a UserError that names `file`.
    """
    if target.table is None:
        return {}
    table = id_table(OwnFolderConfig(root=target.root, **target.section)).labels
    names = json.loads(table) if table.startswith("{") else published_table(table)
    rest = space.backgrounds_among(names.values())
    others = [name for name in dict.fromkeys(names.values()) if name and plain(name) not in space.names]
    also = {name: space.synonym(name) for name in others if name not in rest and not NO_CLASS.fullmatch(plain(name))}
    unknown = [name for name, own in also.items() if own is None]
    if unknown:
        raise UserError(
            f"the labels of the target have classes that {file} lacks ({', '.join(unknown)}): map each to one of your "
            f"classes there, as in `{space.classes[0]} = {unknown[0]}`, or ignore it, as in `ignored = {unknown[0]}`"
        )
    return {name: own for name, own in also.items() if own is not None}


def inspect_domain(name: str, side: Side) -> DomainSummary:
    """Find the frames and labels of one domain, and read some of them."""
    config = OwnFolderConfig.model_validate({**side.places, "frames": SAMPLED_LABELS, **side.section})
    with error_context(name):
        files = find_files(config.model_copy(update={"splits": {"train": 1.0}}) if name == "source" else config)
        scored, has_sequences = "val", False
        if files.images:
            videos = find_videos(config.model_copy(update={"frames": None}), files)
            scored = scored_split(files, videos)
            has_sequences = any(len(images) > 1 for _, images in videos)
            labels, notes = [*files.matched.values()], [*files.notes]
            photos = [files.root / image.path for image in spread_evenly(files.images, PREVIEW_FRAMES)]
            frames = [Example.of(photo.name, read_image(photo.parent, photo.name)) for photo in photos]
            sizes = [image_size(files.root / image.path) for image in spread_evenly(files.images, SAMPLED_SIZES)]
        else:
            footage = as_footage(config)
            opened = open_footage(footage.patterns, footage.labels)
            labels, notes, sizes = [*opened.labels], [*opened.notes], [each.size for each in opened.sources]
            firsts = (
                frame for source in spread_evenly(opened.sources, PREVIEW_FRAMES) for _, _, frame in source.picked({0})
            )
            frames = [Example.of("first frame of a video", frame) for frame in firsts]
        found = DomainSummary(
            sizes, scored, frames, None, notes, has_sequences=has_sequences, has_videos=not files.images
        )
        if not labels:
            return found
        checked = spread_irregularly(labels, MAX_ORIENTATION_CHECKS)
        reader = LabelReader(checked, id_table(config))
        return found._replace(
            examples=read_examples(checked, reader, SAMPLED_LABELS),
            reader=reader,
            notes=[*notes, *reader.sentences()],
            labels=labels,
            has_own_splits=own_splits(files) is not None,
        )


def describe_domain(name: str, found: DomainSummary, space: LabelSpace) -> list[str]:
    """Describe one domain's data and label mapping; raises UserError if its labels do not fit the classes."""
    try:
        mapping = [] if found.reader is None else mapping_lines(found.examples, found.reader, space)
    except UserError as error:
        options = "; see --target-classes, or leave the labels out by --target-labels none" if name == "target" else ""
        raise UserError(f"{name}: {error}{options}") from error
    first, *others = *found.notes, *mapping
    return [f"{name}: {first}", *(f"  {sentence}" for sentence in others)]
