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
from crossfade.datasets.given_labels import STREETS
from crossfade.datasets.inspection import (
    DomainSummary,
    Side,
    describe_domain,
    inspect_domain,
    inspect_target,
    target_synonyms,
)
from crossfade.datasets.own_lists import describe_other_list
from crossfade.datasets.source_folder import source_config
from crossfade.datasets.street.towns import TOWNS, street_classes, street_synonyms
from crossfade.datasets.test_set import describe_test_set
from crossfade.evaluation.report.comparison import ORACLE
from crossfade.labels.classes.class_list import find_classes
from crossfade.labels.classes.id_table import is_file_table
from crossfade.labels.classes.source_classes import source_classes
from crossfade.labels.files.versions import NoClassListError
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
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.adaptation.plan import Plan, make_plan
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.schema import check_params
from crossfade.pipeline.config.students import ADAPTED, BUDGETS, CONTROL, SOURCE, TARGET, TEACHER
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
        plan: its params.yaml and paths.yaml.
        sentences: the lines to print about what was found and what was assumed.
        sheet: a picture of some frames with their labels, (H, W, 3) uint8.
        street_space: the label space, if most of its classes are a street's, so that a street model can check the
            labels.
        source: sample frames of the source, and the reader of their labels.
        assumed_target: sample frames and the label reader of the target, if its labels are assumed to use the source's
            ids.
    """

    plan: Plan
    sentences: list[str]
    sheet: np.ndarray
    street_space: LabelSpace | None
    source: tuple[Sequence[Example], LabelReader]
    assumed_target: tuple[Sequence[Example], LabelReader] | None


def plan_experiment(
    source: Side,
    target: Side,
    classes: Path | None,
    budget: str = BUDGETS[0],
    others: Sequence[str] = (),
    distill: bool = False,
    memory: bool = False,
    streets: bool = False,
) -> Experiment:
    """Plan the adaptation from labeled images to images or videos whose `labels`, if any, only serve for scores.

    `classes` is the file that lists the classes; with None, they are read from the source's files. The other arguments
    are those of `Given`.

    Raises:
        UserError: something is missing, or labels and classes do not fit.
    """
    try:
        known = inspect_domain("source", source)
    except UserError as error:
        source = _with_list(source, classes or find_classes(source.root), error)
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
    try:
        target, parts = inspect_target(target, source, strict)
    except UserError as error:
        target, parts = inspect_target(_with_list(target, file, error), source, strict)
    also = target_synonyms(target, strict, file)
    space = start.space.with_names(also)
    checked = space if TOWNS.fits(space) else strict.with_names(also)
    shown, found = {"source": known, **parts}, parts["target"]
    said = [line for name, each in shown.items() for line in describe_domain(name, each, checked)]
    if trained := len(parts["--labels"].labels) if target.train_labels else 0:
        said.append(f"  `{ADAPTED}` is fine-tuned on these labels, which are never scored")
    labels = read_classes_at_full_size(known.labels, LabelReader(known.labels, known.reader.table), space)
    folder, opened = _target_folder(target, found, budget == "gpu")
    folder = folder.model_copy(update={"test": target.test.resolve()}) if target.test else folder
    said += describe_test_set(folder, checked)
    shapes = [each.size for each in opened] or found.sizes
    if (has_oracle := ORACLE in others) and (found.reader is None or trained):
        raise UserError(
            f"--recipe {ORACLE} learns a part of the target's labels, and is scored on the others: give "
            "--target-labels, and leave out --labels"
        )
    given = Given(
        replace(start, space=space), folder, usual_shape(shapes), _source_folder(source, target, known), {*shapes},
        opened, labels, trained, streets, budget=budget, distill=distill, memory=memory, scored=found.scored,
        others=others, target_is_video=found.has_sequences or found.has_videos, source_is_video=known.has_sequences,
    )  # fmt: skip
    plan = make_plan(given)
    params = check_params(plan.text, plan.paths)
    planned_source, planned_target = (params.data_sets[name] for name in (SOURCE, TARGET))
    assert isinstance(planned_source, OwnFolderConfig)
    assert isinstance(planned_target, OwnFolderConfig)
    said += plan.reasons
    said.append(f"source: {describe_source_use(planned_source, len(known.labels))}")
    said += [f"target: {sentence}" for sentence in describe_use(planned_target, has_oracle)]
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
    said.append(_describe_teacher(space, streets, street_synonyms(own)))
    training = params.training_of(ADAPTED)
    said.append(
        f"budget {budget}: {training.steps} steps of {training.batch} crops, from up to "
        f"{params.teachers[TEACHER].frames} frames that the teacher labels"
        + (", and one of every clip" if budget == "gpu" else "; for a GPU or a cluster, give --budget gpu")
    )
    if others:
        said.append(f"beside it, {params.training_of(CONTROL).steps} steps each: {', '.join([CONTROL, *others])}")
    assumed = None
    if found.reader is None and target.test is None:
        which = "other labels" if trained else "labels"
        said.append(
            f"the target has no {which}, so the table will have no mIoU: to get one, give a folder of labeled "
            "pictures by --test, or labels of some of its frames by --target-labels"
        )
    labeled = shown.get("--labels", found)
    if target.table is None and labeled.reader is not None and not labeled.reader.is_named:
        assumed = labeled.examples, labeled.reader
        said.append("assumed: the target's labels use the source's ids; --target-classes corrects it")
    sheet = visualization.stacked(
        [sheet_rows(name, each.examples, each.reader, space) for name, each in shown.items()], gap=12
    )
    street_space = space if TOWNS.fits(space) else None
    return Experiment(plan, said, sheet, street_space, (known.examples, known.reader), assumed)


def _with_list(side: Side, classes: Path | None, error: UserError) -> Side:
    """Let a domain be read by a list of classes if an error asks for one; raise any other error again."""
    if classes is None or not is_file_table(str(classes)) or not isinstance(error.__cause__ or error, NoClassListError):
        raise error
    return replace(side, table=str(classes))


def _target_folder(target: Side, found: DomainSummary, on_gpu: bool) -> tuple[OwnFolderConfig, Sequence[FrameSource]]:
    """Configure the target, as footage if it can be read like that, and then open its videos and photos."""
    folder = OwnFolderConfig(**target.places, **target.section)
    cut = folder.model_copy(update={"clip_frames": MIN_CLIP_FRAMES})  # the plan sets their length
    if footage := footage_of(cut, find_files(folder)):
        return cut, open_footage(footage.patterns, None).sources
    least, most = TARGET_IMAGES_RANGE
    frames = max(least, min(most, most * LARGE_IMAGE_PIXELS // math.prod(usual_shape(found.sizes))))
    return folder if on_gpu else folder.model_copy(update={"frames": frames}), ()


def _source_folder(source: Side, target: Side, known: DomainSummary) -> OwnFolderConfig:
    """Configure the source, of which all is trained on unless the target is scored on a part of it."""
    outer, inner = source.root.resolve(), target.root.resolve()
    is_scored = inner == outer or (known.has_own_splits and inner.is_relative_to(outer))
    whole = source_config([source.root, *source.more_roots], OWN).model_dump(exclude_unset=True)
    return OwnFolderConfig(**whole | ({"splits": {}} if is_scored else {}) | source.section | source.places)


def _describe_teacher(space: LabelSpace, streets: bool, synonyms: Mapping[str, str]) -> str:
    """Say what the teacher learns from in addition to the user's source, such as rendered `streets`."""
    if streets:
        shown = ", ".join(name for name, ids in zip(space.classes, street_classes(space), strict=True) if ids)
        meant = ", ".join(f"{name} as {own}" for name, own in synonyms.items())
        joined = f"{STREETS} shows {shown}: the teacher also learns from it if the target looks like a street"
        return joined + (f" (it counts {meant}; see `also` in params.yaml)" if meant else "")
    unread = [name for name, phrases in zip(space.classes, class_phrases(space), strict=True) if not phrases]
    if len(unread) == len(space.classes):
        return "the names of your classes say nothing about them, so the teacher is trained on your source alone"
    (repository, size), (outliner, its_size) = next(iter(SIGLIP.models.values())), SAM.models[TINY]
    but = f", except {', '.join(unread)}" if unread else ""
    return (
        f"the teacher learns from your source and the class names{but}; it reads them with {repository} ({size}), "
        f"and finds outlines with {outliner} ({its_size})"
    )
