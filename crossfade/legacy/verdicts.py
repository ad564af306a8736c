"""`Adapted.verdicts` for earlier programs, which look the verdict up under the names of the recipes that ran then."""

import warnings
from typing import Any

EARLIER = ("self_training", "second_round")
"""The recipes of `crossfade adapt` in release 0.1.0; the release after it had the first one."""
_KNOWN = (*EARLIER, "detail_stcl", "base_detail_stcl")
"""With them, the defaults for a source until release 0.7.0."""


class WithEarlierRecipes(dict[str, Any]):
    """A dict {recipe: verdict} with one entry, which the old recipe names also resolve to."""

    def __missing__(self, recipe: str) -> Any:
        if recipe not in _KNOWN:
            raise KeyError(recipe)
        ((present, verdict),) = self.items()
        line = f"crossfade adapt trains {present} instead of {recipe}: read verdicts[result.recipe]"
        warnings.warn(line, DeprecationWarning, stacklevel=2)
        return verdict

    def __contains__(self, recipe: object) -> bool:
        return super().__contains__(recipe) or recipe in _KNOWN

    def get(self, recipe: str, default: Any = None) -> Any:
        """Look up a recipe like `dict.get`, but also accept the old names, which that method would miss."""
        return self[recipe] if recipe in self else default  # noqa: SIM401
