"""The pipeline's two trainings: pretraining a network on the source, and adapting it to the target with a recipe."""

from dataclasses import replace
from functools import partial
from pathlib import Path

from crossfade.core.device import choose_device
from crossfade.core.environment import is_on
from crossfade.core.errors import NoVideoError, unknown_name
from crossfade.core.files import atomic_folder, write_json
from crossfade.pipeline.budget import warn_of_laptop_budget
from crossfade.pipeline.candidates import store_candidates
from crossfade.pipeline.config.schema import Continued, Params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.dry_run import check_recipes
from crossfade.pipeline.fine_tuning import fine_tune
from crossfade.pipeline.fit import train_run
from crossfade.pipeline.label import label
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.run import LeftOutError, Run
from crossfade.pipeline.teach import teach
from crossfade.pipeline.unrecorded_results import entered_into_graph
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.training.config import Runtime
from crossfade.training.diagnosis import PseudoLabelMonitor
from crossfade.training.distributed import make_accelerator

Stage = tuple[str, ...]
"""A stage of dvc.yaml and the entries of params.yaml that it works on, such as ("label", teacher, network)."""


def train_recipe(
    workspace: Workspace, params: Params, pair: str, recipe: str, seed: int, runtime: Runtime, workers: int = 1
) -> Path:
    """Prepare the pair, pretrain the network and adapt it with a recipe; results that are up to date are reused.

    Args:
        pair: a key of `pairs` in params.yaml.
        recipe: the name of a recipe in `recipes` or `continued` of params.yaml.
        seed: the random seed.
        workers: processes that render and read data; their number changes no result.

    Returns:
        The model folder.

    Raises:
        UserError: an unknown pair or recipe, missing or damaged data, or a training that fails.
    """
    if pair not in params.pairs:
        raise unknown_name("pair (of those that are active in params.yaml)", pair, params.pairs)
    if recipe not in params.recipe_names:
        raise unknown_name("recipe", recipe, params.recipe_names)
    data_sets, stages = params.pairs[pair].data_sets, stages_of(params, recipe)
    check_recipes(params, [pair], [names[0] for kind, *names in stages if kind == "adapt"])
    with entered_into_graph(workspace, params) as outputs:
        prepare_pair(workspace, params, pair, workers, runtime.device)
        outputs += [folder(name) for name in data_sets for folder in (workspace.data, workspace.optical_flow)]
        outputs.append(workspace.pair(pair))
        models = [run_stage(workspace, params, pair, each, seed, runtime, workers) for each in stages]
        outputs += models if seed in params.seeds else []  # dvc.yaml has no stages for other seeds
    return models[-1]


def stages_of(params: Params, name: str) -> list[Stage]:
    """List the stages that lead from an indexed pair to a recipe's model, in the order in which they run."""
    recipe = params.recipe(name)
    network, teacher = recipe.network, recipe.method.other_teacher
    earlier = stages_of(params, recipe.start) if isinstance(recipe, Continued) else []
    own: list[Stage] = [] if recipe.own_network is not None else [("pretrain", network)]
    if teacher is not None and teacher.name is not None:
        own = [("teach", teacher.name), *own, ("candidates", teacher.name, network), ("label", teacher.name, network)]
    return [*dict.fromkeys([*earlier, *own, ("adapt", name)])]


def run_stage(
    workspace: Workspace, params: Params, pair: str, stage: Stage, seed: int, runtime: Runtime, workers: int = 1
) -> Path:
    """Run a stage unless its result is up to date, and return its folder; a teacher renders with the `workers`."""
    kind, name, *more = stage
    if kind == "teach":
        with make_accelerator(runtime.device).main_process_first():  # the other processes reuse its results
            return teach(workspace, params, pair, name, seed, runtime, workers)
    if kind == "candidates":
        return store_candidates(workspace, params, pair, name, more[0], seed, runtime)
    if kind == "label":
        return label(workspace, params, pair, name, more[0], seed, runtime)
    return (pretrain if kind == "pretrain" else adapt)(workspace, params, pair, name, seed, runtime, keep=True)


def pretrain(
    workspace: Workspace, params: Params, pair_name: str, network: str, seed: int, runtime: Runtime, keep: bool = False
) -> Path:
    """Train a network on the labeled source of a pair, from ImageNet weights or from the model that it names.

    It returns the model folder, and raises a UserError if the pair is not indexed. With `keep`, an existing finished
    model is reused.
    """
    pair = indexed_pair(workspace, params, pair_name)
    if choose_device(runtime.device).type == "cuda":
        warn_of_laptop_budget(workspace.root)
    return train_run(Run.pretraining(pair, params, network, seed), runtime, keep)


def adapt(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    recipe_name: str,
    seed: int,
    runtime: Runtime,
    keep: bool = False,
) -> Path:
    """Adapt a pretrained network, or the model of another recipe, to a pair's target; return the model folder.

    A recipe that needs labels or video which the target lacks is left out: its model folder then contains only
    left_out.json, with the reason. With CROSSFADE_DIAGNOSE=on the pseudo-labels are compared with the ground-truth
    labels during the training (see `crossfade.training.diagnosis`).
    """
    diagnose = is_on("CROSSFADE_DIAGNOSE", default=False)  # read first, so that an invalid value fails early
    pair = indexed_pair(workspace, params, pair_name)
    if diagnose:
        runtime = replace(runtime, monitor=PseudoLabelMonitor(pair.target_with_labels))
    try:
        run, share = Run.adaptation(pair, params, recipe_name, seed), params.recipe(recipe_name).fine_tuning
        if share and pair.labels_apart:
            return fine_tune(run, share, partial(train_run, runtime=runtime, keep=keep), keep, runtime.device)
        return train_run(run, runtime, keep)
    except (LeftOutError, NoVideoError) as reason:
        folder = workspace.model(pair_name, recipe_name, seed)
        if make_accelerator(runtime.device).is_main_process:
            with atomic_folder(folder) as temporary:
                write_json(temporary / LEFT_OUT, {"reason": str(reason)})
        return folder
