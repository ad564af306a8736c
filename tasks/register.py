"""Register a finished model in MLflow as a candidate, which `crossfade promote` makes the champion if it is better."""

from prefect import task
from prefect.cache_policies import NO_CACHE

from crossfade.core.errors import UserError, without_credentials
from crossfade.pipeline.workspace import Workspace


@task(cache_policy=NO_CACHE)
def register(pair: str, recipe: str, seed: int) -> str:
    """Register a recipe's model as `<pair>@candidate`; return its version or why it has none, and fail no flow."""
    from crossfade.pipeline import logged  # loads torch

    try:
        return f"{pair} version {logged.register(pair, Workspace().model(pair, recipe, seed))}"
    except UserError as error:
        return f"not registered: {without_credentials(str(error))}"
