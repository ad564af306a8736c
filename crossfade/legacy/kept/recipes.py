"""The network and the teacher of a recipe, as in release 0.1.0; today, `Run.adaptation` finds both."""

from pathlib import Path

from crossfade.config.schema import Continued, Params, Recipe
from crossfade.models.checkpoint_io import Model
from crossfade.models.factory import VideoNetworkConfig
from crossfade.models.shipped import model_path
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.teachers import LoadedTeacher, load_teacher


def model_of_recipe(params: Params, recipe: Recipe, start: Model) -> VideoNetworkConfig:
    """Return the configuration of the video network that a recipe trains.

    Args:
        params: params.yaml; only `networks` is read.
        recipe: one of its recipes.
        start: the model that the recipe starts from; a continued recipe keeps its temporal module.
    """
    model = params.networks[recipe.network].model.model_copy(update={"merging": start.config.merging})
    if isinstance(recipe, Continued) and recipe.continues:
        model = model.model_copy(update={"temporal": start.config.temporal})
    return model if recipe.temporal is None else model.model_copy(update={"temporal": recipe.temporal})


def teacher_folder(pair: DomainPair, recipe: Recipe, seed: int) -> Path | None:
    """Return the model folder of a recipe's teacher, or None if pseudo-labels come from the student or files."""
    source = recipe.method.other_teacher
    if source is None or source.kind == "labels":
        return None
    if isinstance(recipe, Continued) and source.kind == "recipe":
        return pair.workspace.model(pair.name, recipe.start, seed)
    return model_path(str(source.folder), pair.workspace.root)


def other_teacher(pair: DomainPair, recipe: Recipe, seed: int) -> LoadedTeacher | None:
    """Load the teacher of a recipe; the result and the errors are those of `load_teacher`."""
    return load_teacher(pair, recipe.method.other_teacher, teacher_folder(pair, recipe, seed))
