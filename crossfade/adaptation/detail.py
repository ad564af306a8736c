"""The settings of the student with a detail branch, which `crossfade adapt` trains when it gets a source."""

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import NDArray

from crossfade.adaptation.config import AdaptConfig, updated
from crossfade.adaptation.start import Start
from crossfade.data.dataset import fitted_size
from crossfade.data.survival import InputPlan, Size
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.training.config import TrainingConfig


def fitted_to_source(
    config: AdaptConfig, start: Start, labels: Sequence[NDArray[np.uint8]], shape: Size
) -> AdaptConfig:
    """Set the input size for frames of `shape` by some labels of the source, with all that follows, and say why."""
    detail, source = config.detail, config.source
    assert detail is not None
    assert isinstance(source, OwnFolderConfig)
    known = start.student is None and start.model and find_detailed(start.model.network.frame)
    given = config.size if known or start.is_sized else None
    base = fitted_size(shape, AdaptConfig.of_recipe(config.footage.patterns).size) if given else config.size
    plan = InputPlan.of(labels, config.label_space.classes, shape, base, given)
    plan = replace(plan, shrink=known.shrink) if known else plan
    for sentence in plan.sentences:
        print(sentence, flush=True)

    def cropped(training: TrainingConfig) -> TrainingConfig:
        return updated(training, crop=plan.crop(min(training.crop or plan.size)))

    pretraining = updated(detail.pretraining, training=cropped(detail.pretraining.training))
    height = max(config.footage.height, plan.size[0])
    return replace(
        config,
        size=plan.size,
        footage=updated(config.footage, height=height),
        source=updated(source, height=height),
        training=cropped(config.training),
        detail=detail._replace(pretraining=pretraining, shrink=plan.shrink),
    )


def with_shrink(student: Model, config: AdaptConfig) -> Model:
    """Set the `shrink` of a student, in place, and return it with a description that says so."""
    detailed, model = find_detailed(student.network.frame), student.config.model_dump()
    assert detailed is not None
    assert config.detail is not None
    detailed.shrink = model["frame"]["shrink"] = config.detail.shrink
    return replace(student, description=student.description | {"model": model})
