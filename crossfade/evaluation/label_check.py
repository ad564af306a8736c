"""Checks the labels that `crossfade init` is given against the predictions of the model that comes with crossfade."""

from collections.abc import Sequence

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.agreement import Agreement, agreement, predictions_by_id
from crossfade.evaluation.label_mapping import MIN_PIXEL_ACCURACY
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.overview import Example
from crossfade.models.checkpoint_io import Model

SAMPLED_FRAMES = 4
"""Number of labeled frames of each domain that the model segments."""

Labeled = tuple[Sequence[Example], LabelReader]


def check_domains(model: Model, space: LabelSpace, source: Labeled, target: Labeled | None) -> list[str]:
    """Check the labels against a model's predictions, and return a warning if these contradict the source's class list.

    `target` is given if its labels are assumed to have the source's ids. The model may not know such scenes at all, so
    the target is checked only if the model agrees with the source labels.

    Raises:
        UserError: the predictions contradict that assumption.
    """

    def compared(examples: Sequence[Example], reader: LabelReader) -> Agreement:
        return agreement(
            predictions_by_id(model, spread_evenly(examples, SAMPLED_FRAMES)), model, space, reader.labels, reader
        )

    found = compared(*source)
    if found.contradictions:
        return [f"warning: check the ids in the list of classes: in the source, {'; '.join(found.contradictions)}"]
    if target is not None and found.share >= MIN_PIXEL_ACCURACY and (wrong := compared(*target).contradictions):
        raise UserError(
            f"the target's labels do not seem to use the source's ids ({'; '.join(wrong)}): say what their ids mean, "
            "with --target-classes and a list of classes"
        )
    return []
