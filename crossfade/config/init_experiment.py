"""Writes the experiment of `crossfade init` for the user's own data and classes.

Some images and labels of both domains are read before anything is written, so that mistakes show at once.
"""

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from string import Template
from typing import Any, Literal, NamedTuple

import numpy as np
import yaml

from crossfade import visualization
from crossfade.config.paths import Paths
from crossfade.config.presets import preset, read_presets
from crossfade.config.schema import check_params
from crossfade.config.students import DETAILED, DETAILED_ON_GPU, LITE, STUDENTS
from crossfade.data.dataset import fitted_size, rows_to_store
from crossfade.data.folders import existing_folder
from crossfade.data.images import image_size, read_image
from crossfade.data.label_space import NO_CLASS, OWN, LabelSpace, plain, published_table
from crossfade.data.spacing import spread_evenly, spread_irregularly
from crossfade.data.survival import InputPlan
from crossfade.data.video.sizes import usual_shape
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import as_footage, describe_use, find_files
from crossfade.datasets.folder.labels import id_table
from crossfade.datasets.folder.several import keys_for
from crossfade.datasets.folder.splits import find_videos, own_splits
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.datasets.street.towns import TOWNS, street_classes, street_synonyms
from crossfade.errors import UserError, error_context
from crossfade.labels.classes.class_list import CLASS_LIST_SUFFIXES
from crossfade.labels.classes.class_list import listed as listed_classes
from crossfade.labels.classes.source_classes import source_classes
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, short
from crossfade.labels.overview import (
    PREVIEW_FRAMES,
    Example,
    mapping_lines,
    read_classes_at_full_size,
    read_examples,
    sheet_rows,
    shown_classes,
)
from crossfade.teachers.names.phrases import class_phrases
from crossfade.teachers.names.siglip import SIGLIP
from crossfade.teachers.regions.sam import SAM, TINY


def _yaml_block(values: Mapping[str, Any]) -> str:
    """Write the keys of an entry of `networks` as YAML, without the indentation of the first line."""
    lines = (yaml.safe_dump({key: value}, default_flow_style=True).strip()[1:-1] for key, value in values.items())
    return "\n    ".join(lines)


TEMPLATE = Path(__file__).with_name("init_experiment.yaml")
SIZE, CROP, DETAIL_CROP = (480, 640), (192, 256), 224
"""(H, W) at which DINOv2 reads 4:3 frames, and of lite0's training crops; other frames get as many pixels. The last is
the side of the crops of the network with a detail branch, before its `shrink`."""
STREET_SETTINGS = {
    "network": "{start: street-lite0}   # pretrained on synthetic street scenes, which show all of your classes",
    "method": ", batch_norm: {statistics: source, student: fixed}",
    "steps": 60,
    "lr": "2.0e-4",
    "student_lr": "4.0e-4",
    "student_steps": 1200,
    "start_share": 0.3,
    "head": f"\n    start: {STUDENTS[DETAILED].for_streets}   # its head, which knows all of your classes",
}
"""Settings if street-lite0 knows every class: it is fine-tuned at a low learning rate, so that it stays general."""
IMAGENET_SETTINGS = {
    "network": f"\n    {_yaml_block(STUDENTS[LITE].network)}",
    "method": "",
    "steps": 200,
    "lr": "1.0e-3",
    "student_lr": "1.0e-3",
    "student_steps": 3000,
    "start_share": 0.0,
    "head": "",
}
"""Settings for other classes: training starts from ImageNet weights, without interpolation with the source model."""
WITH_TOWNS = {
    "towns": "12          # rendered street scenes join the source if the target looks like them; for real: 400",
    "islands": "\n    refine: {islands: 0.03}   # a small patch of sidewalk within the road is a mistake",
}
WITHOUT_TOWNS = {"towns": "0           # rendered street scenes would not fit your classes", "islands": ""}
"""Settings of the teacher if most of the classes are those of a street, and otherwise."""
LAPTOP = {
    "budget": "laptop",
    "network_name": "dinov2_small",
    "detail_network": "dinov2_detail",
    "detail_recipe": "detail_stcl",
    "detail_steps": 240,
    "batch": "",
    "source_images": 1200,
    "source_frames": 24,
    "teacher_frames": 40,
    "teacher": "",
}
"""Settings of the default budget."""
ORACLE = """\
  oracle:              # the upper bound of lite0; it is left out unless the target's split "train" has labels
    network: lite0
    method: {name: supervised, domain: target}
"""
MEMORY = "{name: dinov2_memory, preset: dinov2_memory, start: detail_stcl, network: $network_name}"
TARGET_IMAGES_RANGE = (96, 200)
"""Minimum and maximum number of target images per split; large images get fewer, as their optical flow is slow."""
LARGE_IMAGE_PIXELS = 480 * 640
"""The number of pixels above which an image counts as large."""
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
    """

    root: Path
    labels: Path | Literal[False] | None = None
    table: str | None = None
    train_labels: Path | None = None
    more_roots: Sequence[Path] = ()

    @property
    def places(self) -> dict[str, Any]:
        """Return the data set's entry in paths.yaml."""
        more = [str(existing_folder(each, "--source")) for each in self.more_roots]
        return {"root": str(self.root.resolve())} | ({"more_roots": more} if more else {})

    @property
    def section(self) -> dict[str, Any]:
        """Return the data set's keys in params.yaml, with paths relative to `root`."""
        root = existing_folder(self.root, "--source and --target")
        keys = keys_for(self.more_roots)
        if self.labels is not None:
            keys["labels"] = self.labels and os.path.relpath(self.labels.resolve(), root)
        if self.train_labels is not None:
            keys["train_labels"] = os.path.relpath(self.train_labels.resolve(), root)
        if self.table is not None:
            is_file = Path(self.table).suffix.lower() in CLASS_LIST_SUFFIXES
            keys["table"] = os.path.relpath(Path(self.table).resolve(), root) if is_file else self.table
        return keys


class Experiment(NamedTuple):
    """A planned experiment.

    Attributes:
        text: its params.yaml.
        paths: the entries of its paths.yaml.
        sentences: the lines to print about what was found and what was assumed.
        sheet: a picture of some frames with their labels, (H, W, 3) uint8.
        street_space: the label space, if most of its classes are a street's, so that a street model can check the
            labels.
        source: sample frames of the source, and the reader of their labels.
        assumed_target: sample frames and the label reader of the target, if its labels are assumed to use the source's
            ids.
    """

    text: str
    paths: Paths
    sentences: list[str]
    sheet: np.ndarray
    street_space: LabelSpace | None
    source: tuple[Sequence[Example], LabelReader]
    assumed_target: tuple[Sequence[Example], LabelReader] | None


class _DomainSummary(NamedTuple):
    """A summary of one domain: the (H, W) of some frames, its splits, examples, their label reader, and notes."""

    sizes: Sequence[tuple[int, int]]
    splits: tuple[str, ...]
    examples: Sequence[Example]
    reader: LabelReader | None
    notes: Sequence[str]
    has_videos: bool
    labels: Sequence[Label] = ()
    has_own_splits: bool = False

    @property
    def size(self) -> tuple[int, int]:
        """The (H, W) of a frame in the usual orientation."""
        return usual_shape(self.sizes)


def own_experiment(source: Side, target: Side, classes: Path | None) -> tuple[str, Paths, list[str]]:
    """Call `plan_experiment`, and return only its params.yaml text, paths.yaml entries and lines to print."""
    return plan_experiment(source, target, classes)[:3]


def plan_experiment(source: Side, target: Side, classes: Path | None, on_gpu: bool = False) -> Experiment:
    """Plan the adaptation from labeled images to images or videos whose `labels`, if any, only serve for scores.

    `classes` is the file that lists the classes; with None, they are read from the source's files. `on_gpu` gives
    the default recipe the budget that `crossfade adapt` has on a GPU.

    Raises:
        UserError: something is missing, or labels and classes do not fit.
    """
    sections = {"source": source.section, "target": target.section}
    known = _inspect_domain("source", source)
    if known.reader is None:
        reasons = "".join(f" ({note})" for note in known.notes[1:])
        raise UserError(
            f"there are no labels in {source.root}{reasons}: give their folder or a labeling tool's export with "
            "--source-labels, or put PNGs with the images' names into labels/ there"
        )
    places = [source.labels, source.root] if source.labels else [source.root]
    listed, file, assumptions = source_classes(places, known.reader, known.examples, classes)
    space = listed.label_space(OWN)
    also = _target_synonyms(target, space, file)
    space = space.with_names(also)
    synonyms = street_synonyms(space) if TOWNS.fits(space.with_names(street_synonyms(space))) else {}
    space = space.with_names(synonyms)
    parts = zip(space.classes, street_classes(space), strict=True)
    street = [name for name, ids in parts if ids and TOWNS.fits(space)]
    said = _describe_domain("source", known, space)
    found = _inspect_domain("target", target)
    said += _describe_domain("target", found, space)
    shown, trained = {"source": known, "target": found}, 0
    if target.train_labels is not None:
        few = shown["--labels"] = _inspect_domain("--labels", Side(target.root, target.train_labels, target.table))
        trained = len(few.labels)
        said += _describe_domain("--labels", few, space)
        said.append("  the teacher and detail_stcl learn from these labels, which are never scored")
    labels = read_classes_at_full_size(known.labels, known.reader, space)
    plan = InputPlan.of(labels, space.classes, found.size, fitted_size(found.size, SIZE), None)
    said += plan.sentences
    # The colors are written out, and the teacher reads the street's synonyms like the user's own.
    entries = listed_classes(replace(space, uncolored=frozenset()))
    for entry in entries["classes"]:
        entry.pop("words", None)
    values: dict[str, Any] = {
        "size": [*plan.size],
        "shrink": plan.shrink,
        "crop": [*fitted_size(found.size, CROP)],
        "detail_crop": [*plan.crop(DETAIL_CROP)],
        **(STREET_SETTINGS if len(street) == len(space.classes) else IMAGENET_SETTINGS),
        **(WITH_TOWNS if street else WITHOUT_TOWNS),
        "frames": max(
            TARGET_IMAGES_RANGE[0],
            min(TARGET_IMAGES_RANGE[1], TARGET_IMAGES_RANGE[1] * LARGE_IMAGE_PIXELS // (found.size[0] * found.size[1])),
        ),
        "scored": "" if "val" in found.splits else ", evaluate_on: test",
        "oracle": ORACLE if found.reader and not trained else "",
        "train_labels": f"\n    train_labels: {trained}   # labeled frames of the target" if trained else "",
        "classes": "\n".join(f"      - {_inline_yaml(entry)}" for entry in entries["classes"]),
        "ignored": _inline_yaml(entries["ignored"]),
    }
    values |= _for_gpu(plan, len(street) == len(space.classes)) if on_gpu else LAPTOP
    memory = Template(MEMORY).substitute(values)
    values["continued"] = f"\n  - {memory}" if found.has_videos else f"[]   # for frames of video: [{memory}]"
    if source.root.resolve() != target.root.resolve():  # nothing of the source is scored
        sections["source"] |= {} if known.has_own_splits else {"splits": {"train": 1.0}}
        sections["target"] |= {"score_all": True}
    used = OwnFolderConfig(root=target.root, frames=values["frames"], **sections["target"])
    said.append(f"source: up to {values['source_images']} frames are used, and one for each class that they lack")
    said += [f"target: {sentence}" for sentence in describe_use(used)]
    teacher = tuple(read_presets()["adapt"]["gpu"]["teacher"]["size"]) if on_gpu else SIZE
    for name, each in (("source", known), ("target", found)):
        section = sections[name]
        rows = max(rows_to_store(each.sizes, size) for size in (plan.size, fitted_size(found.size, teacher)))
        if each.has_videos and min(max(each.sizes)[0], rows) > OwnFolderConfig.model_fields["height"].default:
            section = section | {"height": rows}
        values[name] = "".join(f", {_inline_yaml({key: value})[1:-1]}" for key, value in section.items())
    text = Template(TEMPLATE.read_text(encoding="utf-8")).substitute(values).replace(": \n", ":\n")
    paths: Paths = {"source": source.places, "target": target.places}
    check_params(text, paths)
    said.append(f"classes, from {short(file)}: {', '.join(space.classes)}")
    said += assumptions
    said += [f"'{name}' counts as '{own}'" for name, own in also.items()]
    present = {k for ids in labels for k in shown_classes(ids)}
    if absent := [name for k, name in enumerate(space.classes) if k not in present]:
        said.append(
            f"absent from the sampled source labels: {', '.join(absent)}; if these classes should occur, correct their "
            "ids in the class list (255 is ignored unless a class has it)"
        )
    said.append(_describe_teacher(space, street, synonyms))
    assumed = None
    if found.reader is None:
        which = "other labels" if trained else "labels"
        said.append(
            f"the target has no {which}, so the table will have no mIoU: to get one, label some of its images like "
            "those of the source, and put these PNGs into labels/ there, or name their folder by --target-labels"
        )
    labeled = shown.get("--labels", found)
    if target.table is None and labeled.reader is not None and not labeled.reader.is_named:
        assumed = labeled.examples, labeled.reader
        said.append("assumed: the target's labels use the source's ids; --target-classes corrects it")
    sheet = visualization.stacked(
        [sheet_rows(name, each.examples, each.reader, space) for name, each in shown.items()], gap=12
    )
    return Experiment(text, paths, said, sheet, space if street else None, (known.examples, known.reader), assumed)


def _for_gpu(plan: InputPlan, is_street: bool) -> dict[str, Any]:
    """Return what the preset `gpu` and the student for a GPU change in the template."""
    more, student = read_presets()["adapt"]["gpu"], DETAILED_ON_GPU
    training, teacher = preset("recipes", student.recipe)["training"], dict(more["teacher"])
    return {
        "budget": "gpu",
        "network_name": "dinov2_base",
        "detail_network": student.network["preset"],
        "detail_recipe": student.recipe,
        "detail_steps": training["steps"],
        "detail_crop": [*plan.crop(min(training["crop"]))],
        "batch": f", batch: {training['batch']}",
        "head": f"\n    start: {student.for_streets}   # its head, which knows all of your classes" * is_street,
        "frames": more["footage"]["clips"] * 4,
        "source_images": 2 * training["steps"] * training["batch"],
        "source_frames": teacher.pop("source_frames"),
        "teacher_frames": teacher.pop("frames"),
        "teacher": f"\n    {_yaml_block(teacher)}",
    }


def _describe_teacher(space: LabelSpace, street: Sequence[str], synonyms: Mapping[str, str]) -> str:
    """Return a sentence on what the teacher learns from in addition to the user's source.

    `street` lists the user's classes that the rendered street scenes contain, if these fit the classes.
    """
    if not street:
        unread = [name for name, phrases in zip(space.classes, class_phrases(space), strict=True) if not phrases]
        if len(unread) == len(space.classes):
            return "the names of your classes say nothing about them, so the teacher is trained on your source alone"
        repository, size = next(iter(SIGLIP.models.values()))
        but = f", except {', '.join(unread)}" if unread else ""
        outliner, its_size = SAM.models[TINY]
        return (
            f"the teacher learns from your source and the class names{but}; it reads them with {repository} ({size}), "
            f"and finds outlines with {outliner} ({its_size})"
        )
    meant = ", ".join(f"{name} as {own}" for name, own in synonyms.items())
    joined = "the teacher is also trained on them if the target looks like a street"
    if len(street) == len(space.classes):
        joined = f"synthetic street scenes show all classes: {joined}, and networks start from the street models"
    else:
        joined = f"synthetic street scenes show {', '.join(street)}: {joined}"
    return joined + (f" (they count {meant}; see `also` in params.yaml)" if meant else "")


def _target_synonyms(target: Side, space: LabelSpace, file: Path) -> dict[str, str]:
    """Map the class names of the target's labels that `space` lacks to their synonyms among the user's classes.

    Synonyms come from the built-in label spaces. A name without one raises a UserError that names `file`.
    """
    if target.table is None:
        return {}
    table = id_table(OwnFolderConfig(root=target.root, **target.section)).labels
    names = json.loads(table) if table.startswith("{") else published_table(table)
    others = [name for name in dict.fromkeys(names.values()) if name and plain(name) not in space.names]
    also = {name: space.synonym(name) for name in others if not NO_CLASS.fullmatch(plain(name))}
    unknown = [name for name, own in also.items() if own is None]
    if unknown:
        raise UserError(
            f"the labels of the target have classes that {file} lacks ({', '.join(unknown)}): map each to one of your "
            f"classes there, as in `{space.classes[0]} = {unknown[0]}`, or ignore it, as in `ignored = {unknown[0]}`"
        )
    return {name: own for name, own in also.items() if own is not None}


def _inspect_domain(name: str, side: Side) -> _DomainSummary:
    """Find the frames and labels of one domain, and read some of them."""
    config = OwnFolderConfig.model_validate({**side.places, "frames": SAMPLED_LABELS, **side.section})
    with error_context(name):
        files = find_files(config)
        splits: tuple[str, ...] = ("train", "val")
        if files.images:
            videos = find_videos(config.model_copy(update={"frames": None}), files)
            splits = tuple({split for split, _ in videos})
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
        if not labels:
            return _DomainSummary(sizes, splits, frames, None, notes, not files.images)
        labels = spread_irregularly(labels, MAX_ORIENTATION_CHECKS)
        reader = LabelReader(labels, id_table(config))
        return _DomainSummary(
            sizes,
            splits,
            read_examples(labels, reader, SAMPLED_LABELS),
            reader,
            [*notes, *reader.sentences()],
            not files.images,
            labels,
            own_splits(files) is not None,
        )


def _describe_domain(name: str, found: _DomainSummary, space: LabelSpace) -> list[str]:
    """Describe one domain's data and label mapping; raises UserError if its labels do not fit the classes."""
    try:
        mapping = [] if found.reader is None else mapping_lines(found.examples, found.reader, space)
    except UserError as error:
        options = "; see --target-classes, or leave the labels out by --target-labels none" if name == "target" else ""
        raise UserError(f"{name}: {error}{options}") from error
    first, *others = *found.notes, *mapping
    return [f"{name}: {first}", *(f"  {sentence}" for sentence in others)]


def _inline_yaml(value: Any) -> str:
    """Write a value as YAML in one line."""
    return yaml.safe_dump(value, default_flow_style=True, allow_unicode=True, sort_keys=False, width=1 << 20).strip()
