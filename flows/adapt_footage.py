"""Adapt the built-in source to your own footage: ``python -m flows.adapt_footage --video 'drives/*.mp4'``.

The flow activates the experiment `footage`, unless params.yaml has the pair `street_footage` already. It runs its
stages (clip selection, optical flow, the teacher and its pseudo-labels, every recipe, label-free scores, the report)
and registers the chosen recipe's model in MLflow as `street_footage@candidate`.
The same command resumes an interrupted flow. Afterwards, `dvc repro compare@street_footage` has nothing left to do.
"""

import argparse
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml
from prefect import flow
from prefect.client.schemas.objects import State
from prefect.states import Completed, Failed

from flows import alone, at_least, check_writable, complete
from flows.benchmark import benchmark
from tasks.register import ALIAS, register

EXPERIMENT, PAIR, DATA_SET = "footage", "street_footage", "footage"
RECIPES = ("dinov2_stcl", "self_training")
"""Without --recipe, the model of the first of these that params.yaml has is registered."""


@flow(name="adapt-footage", validate_parameters=False)
def adapt_footage(recipe: str, seed: int, workers: int | None = None, gpus: int | None = None) -> State[Any]:
    """Run the DVC stages of the pair `street_footage`, then register one model in MLflow.

    Args:
        recipe: the recipe whose model is registered.
        seed: the seed of that model.
        workers, gpus: as for `benchmark`.
    """
    state = benchmark((f"compare@{PAIR}",), workers=workers, gpus=gpus, return_state=True)
    if not state.is_completed():
        return Failed(name=str(state.name), message=str(state.message))
    return Completed(message=register(PAIR, recipe, seed))


def main() -> None:
    """Parse the command line, activate the experiment, run the flow, and print where the results are."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--video", nargs="+", required=True, help="videos, a pattern, or a folder of frames")
    parser.add_argument("--recipe", help=f"the recipe whose model is registered (default: {RECIPES[0]})")
    parser.add_argument("--seed", type=int, default=0, help="the seed of that model (default: 0)")
    parser.add_argument("--workers", type=at_least(1), help="stages that run at once (default: one per core)")
    parser.add_argument("--gpus", type=at_least(0), help="GPUs to assign (default: all)")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    check_writable()
    with alone():
        name = [] if PAIR in (_params().get("pairs") or {}) else [EXPERIMENT]
        _call("-m", "crossfade.cli.main", "use", *name, *(f"{DATA_SET}={video}" for video in options.video))
        options.recipe = options.recipe or next((name for name in RECIPES if name in _params()["recipes"]), RECIPES[0])
        _check_registered(parser, options.recipe, options.seed)
        registered = complete(
            lambda: adapt_footage(options.recipe, options.seed, options.workers, options.gpus, return_state=True)
        )
    _call("-m", "stages.show")
    model = f"artifacts/models/{PAIR}/{options.recipe}/seed-{options.seed}"
    print(f"model     {model}   (MLflow: {registered}, alias '{ALIAS}')")
    print(f"predict   crossfade predict VIDEO --model {model} --out overlay.mp4")
    print(f"check     crossfade review {model} VIDEO --beside street-lite0")


def _params() -> dict[str, Any]:
    """Read params.yaml without checking it; a missing or invalid file, which `crossfade use` reports, gives {}."""
    file = Path("params.yaml")
    try:
        content = yaml.safe_load(file.read_text(encoding="utf-8")) if file.is_file() else None
    except (yaml.YAMLError, ValueError, RecursionError):
        return {}
    return content if isinstance(content, dict) else {}


def _check_registered(parser: argparse.ArgumentParser, recipe: str, seed: int) -> None:
    """Exit with an error unless params.yaml has the recipe and the seed of the model that is to be registered."""
    params = _params()
    recipes = [*params["recipes"], *params["continued"]]
    if recipe not in recipes:
        parser.exit(2, f"error: --recipe {recipe} is not a recipe of params.yaml: choose one of {', '.join(recipes)}\n")
    if seed not in params["seeds"]:
        parser.exit(2, f"error: --seed {seed} is not among the seeds {params['seeds']} of params.yaml: add it there\n")


def _call(*arguments: str) -> None:
    """Run Python with these arguments; if that fails, end with its exit status."""
    done = subprocess.run([sys.executable, *arguments], check=False)
    if done.returncode:
        sys.exit(done.returncode)


if __name__ == "__main__":
    main()
