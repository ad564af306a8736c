"""Plan a student that learns from the user's source: its trainings from its presets, and its sizes from the labels."""

from dataclasses import replace
from typing import Any

from crossfade.data.dataset import fitted_size, rows_to_store
from crossfade.data.scale_plan import plan_scale
from crossfade.data.survival import InputPlan
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.methods import method_config
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.pipeline.adaptation.config import AdaptConfig, updated
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.config.presets import preset, resolved_network
from crossfade.pipeline.config.schema import Pretraining
from crossfade.pipeline.config.students import Student
from crossfade.training.config import TrainingConfig


def two_trainings(student: Student) -> dict[str, Any]:
    """Describe a student's pretraining and its adaptation, as fields of `AdaptConfig`."""
    recipe = preset("recipes", student.recipe)
    return {
        "pretraining": Pretraining(**resolved_network(student.network)["pretraining"]),
        "recipe": student.recipe,
        "method": method_config(recipe["method"]),
        "training": TrainingConfig(**recipe["training"]),
        "fine_tuning": recipe.get("fine_tuning", 0.0),
    }


def fitted_to_source(config: AdaptConfig, given: Given, usual: tuple[int, int]) -> AdaptConfig:
    """Choose how much of the source is read, and by its labels the sizes; an encoder reads at most the `usual` one."""
    assert isinstance(config.source, OwnFolderConfig)
    drawn = 2 * config.steps * config.training.batch  # indexing more frames than the trainings draw would be in vain
    source = updated(config.source, frames=max(drawn, config.source.frames or 0), sequences=False)
    config = replace(config, source=source)
    if config.fine_tuning and given.labels is not None:
        config = replace(config, footage=updated(config.footage, labels_apart=True))
    return _sized(config, given, usual) if given.source_labels else config


def _sized(config: AdaptConfig, given: Given, usual: tuple[int, int]) -> AdaptConfig:
    """Set the input size of a student with a detail branch by some labels of the source, and note why."""
    start, first, labels = given.start, config.pretraining, given.source_labels
    assert first is not None
    assert config.source is not None
    known = start.student is None and start.model and find_detailed(start.model.network.frame)
    chosen = config.size if known or start.is_sized else None
    base = fitted_size(given.shape, usual) if chosen else config.size
    planner = plan_scale if start.is_tuned else InputPlan.of
    plan = planner(labels, config.label_space.classes, given.shape, base, chosen)
    plan = replace(plan, shrink=known.shrink) if known else plan

    def cropped(training: TrainingConfig) -> TrainingConfig:
        return updated(training, crop=plan.crop(min(training.crop or plan.size)))

    height = max(config.footage.height, rows_to_store(given.other_shapes, plan.size))
    shapes = [(each.shape[0], each.shape[1]) for each in labels]
    return replace(
        config,
        size=plan.size,
        footage=updated(config.footage, height=height),
        source=updated(config.source, height=max(height, rows_to_store(shapes, plan.size))),
        training=cropped(config.training),
        pretraining=updated(first, training=cropped(first.training)),
        network=config.network if known else {**config.network, "shrink": plan.shrink},
        reasons=plan.sentences,
    )
