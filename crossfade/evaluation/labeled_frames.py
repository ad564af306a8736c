"""Turns the user's labeled frames into a domain on which models can be evaluated without a project."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain, fitted_size
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.label_space import IGNORE, OWN, LabelSpace
from crossfade.datasets.frames_with_labels import SPLIT, Opened, open_labeled
from crossfade.evaluation.agreement import agreement, classes_in, describe_contradictions, predictions_by_id
from crossfade.evaluation.label_mapping import MAPPING_ADVICE, guess_table, scored_space
from crossfade.labels.classes.class_list import find_classes, find_classes_beside
from crossfade.labels.classes.id_table import binary_table, read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.overview import Example, is_black_and_white, mapping_lines, read_examples, sheet_rows
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.video.sizes import usual_shape
from crossfade.models.checkpoint_io import Model

__all__ = ["MAPPING_CHECK_FRAMES", "MAX_CONTEXT_FRAMES", "LabeledFrames", "find_labeled_frames"]

MAX_CONTEXT_FRAMES = 11
"""Maximum number of preceding frames that a network with a temporal module gets as context for a labeled frame."""
MAPPING_CHECK_FRAMES = 8
"""Number of labeled frames on which the label mapping is compared with a model's predictions."""


@dataclass(frozen=True)
class LabeledFrames:
    """Labeled frames of videos, or of folders of frames.

    Attributes:
        opened: the frames and their labels.
        reader: reads these.
        label_space: the classes that models are scored in.
        examples: some of the frames with their labels.
        sentences: notes for the user on how the labels were interpreted, and what was assumed.
    """

    opened: Opened
    reader: LabelReader
    label_space: LabelSpace
    examples: Sequence[Example] = field(default=(), repr=False)
    sentences: Sequence[str] = ()

    def sheet(self) -> np.ndarray:
        """Draw a few frames with their labels in the colors of the classes, (H, W, 3) uint8."""
        return sheet_rows("frame", self.examples, self.reader, self.label_space)

    def domain(self, model: Model, folder: Path, device: str, optical_flow: str | None = None) -> Domain:
        """Write the labeled frames, and the preceding frames that a model needs, as a data set; return its domain.

        Args:
            model: sets the size of the frames, as for `crossfade predict`, and whether frames before the labeled ones
                are read.
            folder: an empty folder, which has to exist as long as the domain is read.
            optical_flow: an estimator. With one, frames before the labeled ones are read for every model, and temporal
                consistency is measured along its optical flow. None: "dis" where the network uses optical flow.

        Raises:
            UserError: a frame or a label image cannot be read, or a label belongs to a frame that its video lacks.
        """
        memory = MAX_CONTEXT_FRAMES if model.network.past or model.steady or optical_flow else 0
        finds_cuts = model.network.memory is not None  # else a fast pan would pass for cuts, and so for key frames
        memory = model.network.context if finds_cuts else memory
        manifest, archives = self.opened.write(folder, self.reader, memory, finds_cuts, self.label_space), None
        if model.network.uses_optical_flow or optical_flow:
            manifest, archives = manifest.save(folder), folder / "optical_flow"
            config = OpticalFlowConfig(estimator=optical_flow or "dis", spans=(1,))
            estimate_data_set(manifest, config, archives, device=device)
        size = fitted_size(usual_shape(video.size for video in manifest.videos), model.size)
        return Domain(manifest, archives, self.label_space, size, (SPLIT,))


def find_labeled_frames(
    frames: Sequence[str], labels: Path | None, table: str | None, models: Sequence[Model]
) -> LabeledFrames:
    """Match labels to frames, determine the label mapping, and choose the label space for the evaluation.

    Args:
        frames: videos, folders of videos or of images, or patterns.
        labels: a folder of label images, or the export of a labeling tool; None: they are below the folder of frames.
        table: what the ids mean, as in `FootageLabels`. None: a list of classes beside the labels says it, or else a
            built-in table that the models' predictions confirm.
        models: the models to be evaluated.

    Raises:
        UserError: a file cannot be read, or labels and frames do not fit; the predictions contradict the assumed
            table; or there are no classes that the labels and all models know.
    """
    listed = None if table else _find_class_list(expanded(frames[0]), labels)
    name = table or str(listed or OWN)
    opened = open_labeled(frames, labels, name)
    if len(models) > 1 and len(opened.labels) < 2:
        raise UserError(f"{labels or frames[0]} has one label image, too few to compare two models: label more frames")
    reader = LabelReader(opened.labels, read_table(name))
    examples = read_examples(opened.labels, reader)
    tried = spread_evenly(examples, MAPPING_CHECK_FRAMES)
    counts = [predictions_by_id(model, tried) for model in models]
    origin = f"the label mapping is {_mapping_name(reader)}"
    if reader.batches:
        origin = "each folder of labels is read by its own list of classes"
    elif listed is not None:
        origin = f"assumed: the label mapping is {listed}; --table corrects it"
    elif table is None and len(models[0].classes) == 2 and is_black_and_white(examples, reader):
        reader.table = binary_table(*models[0].classes)
        origin = f"assumed: the label mapping is {reader.table.where}; --table corrects it"
    elif table is None and not reader.exports:
        reader.table = read_table(guess_table(models, counts, examples, reader))
        guess = "the model's own class list" if reader.table.labels == OWN else _mapping_name(reader)
        origin = f"assumed: the label mapping is {guess}, which the predictions confirm; --table corrects it"
    space = scored_space(models, reader)
    is_own_table = listed is not None and listed.name in {file.name for file in reader.frame_tables.files}
    said = [*opened.notes, *reader.sentences(), *([] if reader.exports or is_own_table else [origin])]
    said += mapping_lines(examples, reader, space)

    doubts = [agreement(seen, model, space, reader.labels, reader) for seen, model in zip(counts, models, strict=True)]
    if all(doubt.contradictions for doubt in doubts):
        problem = describe_contradictions(doubts[0].contradictions, reader)
        if table is None and not reader.exports:
            raise UserError(f"{problem}: {MAPPING_ADVICE}")
        said.append(f"warning: {problem}")
    said.append(f"scored in the {len(space.classes)} classes of '{space.name}'")
    if lacking := [
        name for name, k in zip(models[0].classes, classes_in(space, models[0]), strict=True) if k == IGNORE
    ]:
        said.append(f"this label space lacks {', '.join(lacking)}: the model's next best class is scored instead")
    return LabeledFrames(opened, reader, space, examples, said)


def _find_class_list(frames: Path, labels: Path | None) -> Path | None:
    """Find a list of classes in the folder of the labels, in that of the frames, or in the one that holds both."""
    found = (labels and find_classes(labels)) or find_classes(frames)
    if found is None and labels is not None and labels.absolute().parent == frames.absolute().parent:
        return find_classes_beside(labels)
    return found


def _mapping_name(reader: LabelReader) -> str:
    """Name the label mapping for a message, in words that follow "the label mapping is"."""
    return reader.table.where.removeprefix("the label mapping ")
