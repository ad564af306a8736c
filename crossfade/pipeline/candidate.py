"""Choose the model of a pair that `crossfade promote` judges, and register it in MLflow unless it is there."""

from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.models.checkpoint_io import DESCRIPTION, read_description
from crossfade.pipeline.compare import read_comparison
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.logged import register
from crossfade.pipeline.named_models import model_folder
from crossfade.training.tracking.model import WEIGHTS_TAG, whole_weights
from crossfade.training.tracking.registry import CANDIDATE, set_alias, versions


def register_candidate(pair: DomainPair, params: Params, model: str | None) -> None:
    """Make a model the pair's candidate. Without one, the candidate stays unless the project has a newer model.

    Raises:
        UserError: the model has other classes than the pair, or there is none at all.
    """
    known = versions(pair.name)
    if model is not None and model.removeprefix(f"models:/{pair.name}/") in known:
        set_alias(pair.name, CANDIDATE, model.rpartition("/")[2])
        return
    folder = _default(pair, params, [*known.values()]) if model is None else model_folder(model, pair.workspace)
    if folder is None:
        return
    description = read_description(folder)
    if tuple(description["classes"]) != pair.classes:
        raise UserError(f"{model or folder} has other classes than the pair {pair.name}: name another model")
    same = [number for number, tags in known.items() if tags.get(WEIGHTS_TAG) == whole_weights(description)]
    if not same:
        print(f"registered {model or folder} as {pair.name} version {register(pair.name, folder)}", flush=True)
    elif model is not None:
        set_alias(pair.name, CANDIDATE, same[-1])


def _default(pair: DomainPair, params: Params, registered: list[dict[str, str]]) -> Path | None:
    """Find the project's model of the recipe that was registered last, or else choose a recipe and say why."""
    if registered:
        last = registered[-1]
        folder = pair.workspace.model(pair.name, last.get("recipe", ""), int(last.get("seed", 0)))
        return folder if WEIGHTS_TAG in last and (folder / DESCRIPTION).is_file() else None
    folders = {name: pair.workspace.model(pair.name, name, params.seeds[0]) for name in params.recipe_names}
    trained = [name for name, folder in folders.items() if (folder / DESCRIPTION).is_file()]
    if not trained:
        raise UserError(f"no model of {pair.name} is trained or registered: run dvc repro first")
    best = read_comparison(pair.workspace, params, pair.name).leader
    taught = [name for name in trained if name in params.recipes and params.recipes[name].method.has_pseudo_labels]
    recipe = best.name if best else (taught or trained)[-1]
    why = "has the highest mIoU" if best else "is the last recipe" + " that a teacher teaches" * bool(taught)
    print(f"assumed: {recipe}, which {why}; --model {pair.name}/RECIPE/seed-N chooses another", flush=True)
    return folders[recipe]
