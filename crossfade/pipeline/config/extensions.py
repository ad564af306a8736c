"""Import extensions: the user's own methods, networks, kinds of data sets and metrics.

An extension registers what it defines when it is imported: `METHODS["mine"] = Mine`. Only modules that params.yaml or
an installed package names are imported, and never one that a model folder names.
"""

import sys
from collections.abc import Mapping
from functools import cache
from importlib import import_module
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError

SECTION = "extensions"
"""The key of params.yaml that lists modules."""
GROUP = "crossfade.extensions"
"""The entry point group in which an installed package declares its extension modules."""


def import_extensions(params: Mapping[str, Any], root: Path) -> None:
    """Import the extension modules that params.yaml lists and those that installed packages declare.

    The project's folder `root` is searched as well. Raises UserError if a module is missing or cannot be imported.
    """
    names = params.get(SECTION) or []
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise UserError(f"{SECTION}: a list of modules is needed, such as [my_methods] (it is {names!r:.80})")
    place = str(root.resolve())
    if names and place not in sys.path:
        sys.path.append(place)
    for name in names:
        _import(name, f"the module '{name}' (params.yaml: {SECTION})", lambda name=name: import_module(name))
    for entry in _installed():
        _import(entry.module, f"the installed extension '{entry.name}' ({entry.value})", entry.load)
    if (names or _installed()) and (numbers := sys.modules.get("crossfade.evaluation.metrics.numbers")):
        numbers.collect()


@cache
def _installed() -> tuple[EntryPoint, ...]:
    return tuple(entry_points(group=GROUP))


def _import(module: str, what: str, load: Any) -> None:
    try:
        load()
    except ModuleNotFoundError as error:
        if error.name is not None and (module == error.name or module.startswith(f"{error.name}.")):
            raise UserError(f"{what} is missing: put it into the project's folder, or install its package") from error
        raise UserError(f"{what} needs '{error.name}', which is not installed: install it") from error
    except (UserError, ImportError, SyntaxError, AttributeError, NameError, TypeError, ValueError) as error:
        raise UserError(f"{what} cannot be imported ({type(error).__name__}: {error}): correct it") from error
