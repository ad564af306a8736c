"""The type of an entry in the compatibility tables: where a deprecated name's code is, and what to use instead."""

import warnings
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any, Literal, NamedTuple


class Kept(NamedTuple):
    """A deprecated name, with the location of its implementation and advice on its replacement.

    Attributes:
        place: where the implementation is, as "module:name" or "module", relative to the package `crossfade`.
        today: advice on what to use instead, which ends the warning; empty if there is no replacement.
        kind: whether a deprecated class member is a method, a class method or a property. The function at `place`
            takes the instance or the class first.
        when: for a call that fits both the current and the deprecated signature, a predicate that is true if the
            deprecated one is meant. It gets the arguments by their current names, without defaults.
    """

    place: str
    today: str = ""
    kind: Literal["method", "classmethod", "property"] = "method"
    when: Callable[[Mapping[str, Any]], bool] | None = None

    def load(self) -> Any:
        """Import and return the module or object that `place` names."""
        module, _, name = self.place.partition(":")
        found = import_module(f"crossfade.{module}")
        return getattr(found, name) if name else found

    def warn(self, subject: str) -> None:
        """Issue a DeprecationWarning about `subject`, attributed to the line of the user's program that used it."""
        line = f"{subject} is deprecated"
        if self.today:
            line += f"; {self.today}"
        elif not self.place.startswith("legacy."):
            line = f"{subject} has been renamed to crossfade.{self.place.replace(':', '.')}"
        warnings.warn(line, DeprecationWarning, stacklevel=3)
