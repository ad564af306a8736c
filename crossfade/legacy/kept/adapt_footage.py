"""The module `pipeline.adapt_footage` of release 0.1.0, in which two recipes competed."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from crossfade.adaptation import adapt
from crossfade.adaptation.adapt import WORK, Adapted, adapt_footage
from crossfade.adaptation.page import HIGHEST_RATE
from crossfade.adaptation.verdict import Verdict
from crossfade.legacy.verdicts import EARLIER
from crossfade.models.checkpoint_io import is_whole, load_model

__all__ = ["HIGHEST_RATE", "RECIPES", "WORK", "Adapted", "adapt_footage"]

RECIPES = EARLIER
"""The recipe names that `Adapted.verdicts` still accepts as keys."""


def adapted(
    self: Adapted,
    model: Path,
    page: Path,
    video: Path,
    recipe: str,
    deployed: bool,
    verdicts: Mapping[str, Verdict],
    shares: Mapping[str, tuple[float, float]],
) -> None:
    """Initialize `Adapted` without the argument `loaded`, which is read from the model folder or else is None."""
    loaded: Any = load_model(Path(model)) if is_whole(Path(model)) else None
    Adapted.__init__(self, model, page, video, recipe, deployed, verdicts, shares, loaded)


def __getattr__(name: str) -> Any:
    """Look up any other name in `crossfade.adaptation.adapt`, which has replaced this module."""
    return getattr(adapt, name)
