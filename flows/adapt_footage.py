"""Adapt the built-in source to your own footage: ``python -m flows.adapt_footage --video 'drives/*.mp4'``.

It activates the experiment `footage`, unless params.yaml has the pair `street_footage` already, runs that pair's
stages, and registers one model in MLflow as `street_footage@candidate`. The same command resumes an interrupted flow.
"""

import argparse
from typing import Any

from prefect import flow
from prefect.client.schemas.objects import State
from prefect.states import Completed, Failed

from crossfade.cli.options import at_least
from crossfade.cli.use import use
from crossfade.core.errors import UserError, unknown_name
from crossfade.pipeline.engines.flow_run import alone, as_command, complete
from crossfade.pipeline.workspace import Workspace
from flows.benchmark import benchmark
from tasks.register import register

PAIR = "street_footage"
RECIPES = ("adapted", "dinov2_stcl", "self_training")
"""Without --recipe, the model of the first of these that params.yaml has is registered."""


@flow(name="adapt-footage", validate_parameters=False)
def adapt_footage(recipe: str, seed: int, workers: int | None = None, gpus: int | None = None) -> State[Any]:
    """Run the stages of the pair as a subflow, with its `workers` and `gpus`, then register one recipe's model."""
    state = benchmark((f"compare@{PAIR}",), workers=workers, gpus=gpus, return_state=True)
    if not state.is_completed():
        return Failed(name=str(state.name), message=str(state.message))
    return Completed(message=register(PAIR, recipe, seed))


def activate(videos: list[str], recipe: str | None, seed: int) -> str:
    """Point the experiment at the videos, and return the recipe to register; params.yaml must have it and the seed."""
    from crossfade.pipeline.config.schema import read_params  # loads torch

    use(None if PAIR in Workspace().written("pairs") else "footage", [f"footage={video}" for video in videos])
    params = read_params()
    recipe = recipe or next((name for name in RECIPES if name in params.recipe_names), RECIPES[0])
    if recipe not in params.recipe_names:
        raise unknown_name("recipe (--recipe)", recipe, params.recipe_names)
    if seed not in params.seeds:
        raise UserError(f"--seed {seed} is not among the seeds {[*params.seeds]} of params.yaml: add it there")
    return recipe


def main() -> None:
    """Parse the command line, run the flow, and print where the results are."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--video", nargs="+", required=True, help="videos, a pattern, or a folder of frames")
    parser.add_argument("--recipe", help=f"the recipe whose model is registered (default: {RECIPES[0]})")
    parser.add_argument("--seed", type=at_least(0), default=0, help="the seed of that model (default: 0)")
    parser.add_argument("--workers", type=at_least(1), help="stages that run at once (default: one per core)")
    parser.add_argument("--gpus", type=at_least(0), help="GPUs to assign (default: all)")
    given = parser.parse_args()
    with as_command(), alone():
        recipe = activate(given.video, given.recipe, given.seed)
        registered = complete(lambda: adapt_footage(recipe, given.seed, given.workers, given.gpus, return_state=True))
    report = Workspace().report(PAIR)
    print((report / "comparison.txt").read_text(encoding="utf-8"))
    print(f"report    {report}/index.html")
    print(f"MLflow    {registered}")
    print(f"predict   crossfade predict VIDEO --model {PAIR}/{recipe}/seed-{given.seed} --out overlay.mp4")


if __name__ == "__main__":
    main()
