"""Plans the experiment of `crossfade init` for the user's own data and classes, and says what was understood."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np

from crossfade.core.errors import UserError
from crossfade.data import visualization
from crossfade.data.label_space import OWN, LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import describe_source_use, describe_use, find_files, footage_of
from crossfade.datasets.footage.labels import MIN_CLIP_FRAMES
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.datasets.inspection import (
    DomainSummary,
    describe_domain,
    inspect_domain,
    inspect_target,
    target_synonyms,
)
from crossfade.datasets.inspection import Side as Side
from crossfade.datasets.own_lists import describe_other_list
from crossfade.datasets.street.towns import TOWNS, street_classes, street_synonyms
from crossfade.labels.classes.source_classes import source_classes
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import short
from crossfade.labels.overview import (
    Example,
    read_classes_at_full_size,
    sheet_rows,
    shown_classes,
)
from crossfade.media.video.sizes import usual_shape
from crossfade.media.video.source import FrameSource
from crossfade.pipeline.adaptation.config import AdaptConfig, updated
from crossfade.pipeline.adaptation.project_params import project_text
from crossfade.pipeline.adaptation.settings import Given, resolve
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.paths import Paths
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.config.students import BUDGETS
from crossfade.teachers.names.phrases import class_phrases
from crossfade.teachers.names.siglip import SIGLIP
from crossfade.teachers.regions.sam import SAM, TINY

TARGET_IMAGES_RANGE = (96, 200)
"""How many target images a laptop reads in place; large images get fewer, as their optical flow is slow."""
LARGE_IMAGE_PIXELS = 480 * 640
"""The number of pixels above which an image counts as large."""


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


def own_experiment(source: Side, target: Side, classes: Path | None) -> tuple[str, Paths, list[str]]:
    """Call `plan_experiment`, and return only its params.yaml text, paths.yaml entries and lines to print."""
    return plan_experiment(source, target, classes)[:3]


def plan_experiment(
    source: Side, target: Side, classes: Path | None, on_gpu: bool = False, lean: bool = False, distill: bool = False
) -> Experiment:
    """Plan the adaptation from labeled images to images or videos whose `labels`, if any, only serve for scores.

    `classes` is the file that lists the classes; with None, they are read from the source's files. `on_gpu` chooses the
    budget. A `lean` experiment has no baselines but the control; `distill` adds the small network.

    Raises:
        UserError: something is missing, or labels and classes do not fit.
    """
    known = inspect_domain("source", source)
    if known.reader is None:
        reasons = "".join(f" ({note})" for note in known.notes[1:])
        raise UserError(
            f"there are no labels in {source.root}{reasons}: give their folder or a labeling tool's export with "
            "--source-labels, or put PNGs with the images' names into labels/ there"
        )
    listed, file, assumptions = source_classes(source.list_places, known.reader, known.examples, classes)
    start = Start.of_source(listed)
    own = listed.label_space(OWN)
    # Outside of a street, its synonyms would hide a name that the list lacks in a class such as `ground`.
    strict = own if len(own.classes) > 1 else start.space  # a single class has got a background
    target, parts = inspect_target(target, source, strict)
    also = target_synonyms(target, strict, file)
    space = start.space.with_names(also)
    checked = space if TOWNS.fits(space) else strict.with_names(also)
    shown, found = {"source": known, **parts}, parts["target"]
    said = [line for name, each in shown.items() for line in describe_domain(name, each, checked)]
    if trained := len(parts["--labels"].labels) if target.train_labels else 0:
        said.append("  detail_stcl is fine-tuned on these labels, which are never scored")
    labels = read_classes_at_full_size(known.labels, LabelReader(known.labels, known.reader.table), space)
    folder, opened = _target_folder(target, found, on_gpu)
    shapes = [each.size for each in opened] or found.sizes
    given = Given(
        [str(target.root)], replace(start, space=space), usual_shape(shapes), BUDGETS[on_gpu],
        [source.root, *source.more_roots], table=OWN, other_shapes={*shapes}, source_labels=labels, distill=distill,
        opened=opened,
    )  # fmt: skip
    # Scripts that replace the recipes of a full project of images expect that nothing continues these.
    config = resolve(given).with_frames(trained, found.has_sequences if lean else found.has_videos)
    data = {"source": _planned_source(config, source, target, known), "target": _planned_target(config, folder)}
    has_oracle = not lean and found.reader is not None and not trained
    text = project_text(config, data, found.scored, lean, has_oracle)
    paths: Paths = {"source": source.places, "target": target.places}
    check_params(text, paths)
    said += config.reasons
    said.append(f"source: {describe_source_use(data['source'], len(known.labels))}")
    said += [f"target: {sentence}" for sentence in describe_use(data["target"], has_oracle)]
    said.append(f"classes, from {short(file)}: {', '.join(space.classes)}")
    said += assumptions
    said += [] if known.reader.is_named else describe_other_list("source", source.list_places, strict)
    said += [f"the target's labels are read by {short(Path(target.table))}"] if target.table else []
    said += [f"'{name}' counts as '{to}'" for name, to in also.items()]
    present = {k for ids in labels for k in shown_classes(ids)}
    if absent := [name for k, name in enumerate(space.classes) if k not in present]:
        said.append(
            f"absent from the sampled source labels: {', '.join(absent)}; if these classes should occur, correct their "
            "ids in the class list (255 is ignored unless a class has it)"
        )
    street = [name for name, ids in zip(space.classes, street_classes(space), strict=True) if ids and TOWNS.fits(space)]
    said.append(_describe_teacher(space, street, street_synonyms(own) if street else {}))
    said.append(
        f"budget {config.budget}: {config.steps} steps of {config.training.batch} crops, from up to "
        f"{config.teacher.frames} frames that the teacher labels"
        + (", and one of every clip" if on_gpu else "")
        + ("; this budget has never run on a real GPU" if on_gpu else "; for a GPU or a cluster, give --budget gpu")
    )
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


def _target_folder(target: Side, found: DomainSummary, on_gpu: bool) -> tuple[OwnFolderConfig, Sequence[FrameSource]]:
    """Configure the target, as footage if it can be read like that, and then open its videos and photos."""
    folder = OwnFolderConfig(root=target.root, **target.section)
    cut = updated(folder, clip_frames=MIN_CLIP_FRAMES)  # the plan sets their length
    if footage := footage_of(cut, find_files(folder)):
        return cut, open_footage(footage.patterns, None).sources
    least, most = TARGET_IMAGES_RANGE
    frames = max(least, min(most, most * LARGE_IMAGE_PIXELS // math.prod(usual_shape(found.sizes))))
    return folder if on_gpu else updated(folder, frames=frames), ()


def _planned_target(config: AdaptConfig, folder: OwnFolderConfig) -> OwnFolderConfig:
    clips = config.footage.model_dump(include={"clip_frames", "validation", "height"}) if folder.clip_frames else {}
    clips |= {"labels_apart": True} if folder.train_labels else {}
    return updated(folder, frames=folder.frames or config.footage.clips * config.footage.clip_frames, **clips)


def _planned_source(config: AdaptConfig, source: Side, target: Side, known: DomainSummary) -> OwnFolderConfig:
    """Add the place of its labels to the plan's source, which keeps its splits if the target is scored on a part."""
    assert isinstance(config.source, OwnFolderConfig)
    outer, inner = source.root.resolve(), target.root.resolve()
    is_scored = inner == outer or (known.has_own_splits and inner.is_relative_to(outer))
    return updated(config.source, **({"splits": {}} if is_scored else {}) | source.section)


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
