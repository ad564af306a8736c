"""`Adapted.verdicts` for programs of release 0.1.0, which also look up the recipe `second_round`."""

from collections.abc import Mapping
from typing import Any

from crossfade.legacy.entries import Kept

SECOND_ROUND = "second_round"

_TRAINING = Kept(
    "legacy.kept.second_round:second_round",
    "it takes another training, whose model is not deployed: read verdicts[result.recipe]",
)


class WithSecondRound(dict[str, Any]):
    """Verdicts by recipe. The second round is trained when it is first looked up, and is never listed."""

    def __init__(self, verdicts: Mapping[str, Any], *adaptation: Any) -> None:
        """`adaptation` are the arguments of `crossfade.legacy.kept.second_round.second_round`."""
        super().__init__(verdicts)
        self._adaptation = adaptation
        self._verdict: Any = None

    def __missing__(self, recipe: str) -> Any:
        if recipe not in self:
            raise KeyError(recipe)
        _TRAINING.warn(f"The verdict on {SECOND_ROUND}")
        if self._verdict is None:
            self._verdict = _TRAINING.load()(*self._adaptation)
        return self._verdict

    def __contains__(self, recipe: object) -> bool:
        return super().__contains__(recipe) or (recipe == SECOND_ROUND and bool(self._adaptation))

    def get(self, recipe: str, default: Any = None) -> Any:
        """See dict, which would not ask `__missing__`."""
        return self[recipe] if recipe in self else default  # noqa: SIM401
