"""An entry of the tables of earlier names: where the code is, and what a program does today."""

import warnings
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any, Literal, NamedTuple


class Kept(NamedTuple):
    """What an earlier name stands for.

    Attributes:
        place: "module:name" below `crossfade`, or a module alone; in `legacy.kept`, or wherever the name has moved.
        today: what a program does today, as the end of a sentence; empty if nothing has taken its place.
        kind: of a member, how it is used. The function at `place` takes the instance or the class first.
        when: of a call, whether arguments that today's function would accept are meant as earlier ones. It gets them
            by today's names, without defaults.
    """

    place: str
    today: str = ""
    kind: Literal["method", "classmethod", "property"] = "method"
    when: Callable[[Mapping[str, Any]], bool] | None = None

    def load(self) -> Any:
        """Import what is at `place`."""
        module, _, name = self.place.partition(":")
        found = import_module(f"crossfade.{module}")
        return getattr(found, name) if name else found

    def warn(self, subject: str) -> None:
        """Say in one line that `subject` is of an earlier release, at the program's line that called the caller."""
        line = f"{subject} is kept for earlier programs"
        if self.today:
            line += f"; {self.today}"
        elif not self.place.startswith("legacy."):
            line = f"{subject} is called crossfade.{self.place.replace(':', '.')}"
        warnings.warn(line, DeprecationWarning, stacklevel=3)
