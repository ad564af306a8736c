"""Choose the model of a pair that `crossfade promote` judges, and register it in MLflow unless it is there."""

from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.models.checkpoint_io import DESCRIPTION, read_description
from crossfade.pipeline.best import BEST, best_folder
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.logged import register
from crossfade.pipeline.named_models import model_folder
from crossfade.training.tracking.model import WEIGHTS_TAG, whole_weights
from crossfade.training.tracking.registry import CANDIDATE, aliases, set_alias, versions


def register_candidate(pair: DomainPair, model: str | None) -> None:
    """Make a model the pair's candidate. Without one, the candidate stays unless the project has a newer model.

    Raises:
        UserError: the model has other classes than the pair, or there is none at all.
    """
    known = versions(pair.name)
    if model is not None and model.removeprefix(f"models:/{pair.name}/") in known:
        set_alias(pair.name, CANDIDATE, model.rpartition("/")[2])
        return
    folder = _default(pair, known) if model is None else model_folder(model, pair.workspace)
    if folder is None:
        return
    description = read_description(folder)
    if tuple(description["classes"]) != pair.classes:
        raise UserError(f"{model or folder} has other classes than the pair {pair.name}: name another model")
    same = [number for number, tags in known.items() if tags.get(WEIGHTS_TAG) == whole_weights(description)]
    if not same:
        same = [register(pair.name, folder)]
        print(f"registered {model or folder} as {pair.name} version {same[-1]}", flush=True)
    elif model is not None:
        set_alias(pair.name, CANDIDATE, same[-1])
    best = best_folder(pair.workspace, pair.name)
    if best is not None and whole_weights(read_description(best)) == whole_weights(description):
        set_alias(pair.name, BEST, same[-1])


def _default(pair: DomainPair, registered: dict[str, dict[str, str]]) -> Path | None:
    """Find the project's model of the recipe that was registered last, or else its best one."""
    if registered and aliases(pair.name).get(BEST) != [*registered][-1]:  # the user has chosen another than the best
        last = [*registered.values()][-1]
        folder = pair.workspace.model(pair.name, last.get("recipe", ""), int(last.get("seed", 0)))
        return folder if WEIGHTS_TAG in last and (folder / DESCRIPTION).is_file() else None
    if (best := best_folder(pair.workspace, pair.name)) is None:
        raise UserError(f"{pair.name} has no best model yet: run dvc repro, or give --model {pair.name}/RECIPE/seed-N")
    print(f"taking {pair.name}/{BEST}, which is {best.parent.name}; --model chooses another", flush=True)
    return best
