"""Adds the deprecated names, members, signatures and result types of `legacy.names` to a freshly imported module."""

import inspect
from collections.abc import Callable, Mapping
from functools import partial, wraps
from types import ModuleType
from typing import Any

from crossfade.legacy.entries import Kept
from crossfade.legacy.modules import present_module
from crossfade.legacy.names import CALLS, MEMBERS, NAMES, RESULTS

Function = Callable[..., Any]

_ANY_ARGUMENTS = inspect.signature(lambda *arguments, **named: None)


def attach(module: ModuleType) -> None:
    """Apply all compatibility entries for a module; the code behind them is imported only on first use."""
    if names := _entries(NAMES, module):
        _add_names(module, names)
    for path, kept in _entries(MEMBERS, module).items():
        setattr(*_holder(module, path), _member(f"{module.__name__}.{path}", kept))
    for path, kept in _entries(RESULTS, module).items():
        _wrap(module, path, partial(_with_both_results, kept))
    for path, kept in _entries(CALLS, module).items():
        _wrap(module, path, partial(_with_both_calls, f"{module.__name__}.{path.removesuffix('.__init__')}", kept))


def forms(function: Function) -> list[Function]:
    """List the implementations whose signatures a function accepts: the current one and the deprecated one, if any."""
    known = getattr(function, "__dict__", {})
    if "_kept" not in known:
        return [function]
    return [*([known["_today"]] if "_today" in known else []), known["_kept"].load()]


def _entries(table: Mapping[str, Kept], module: ModuleType) -> dict[str, Kept]:
    """Select a module's entries from a table, keyed by the part of their key after the colon."""
    keys = (key.partition(":") for key in table)
    return {
        path: table[f"{home}:{path}"]
        for home, _, path in keys
        if f"crossfade.{present_module(home)}" == module.__name__
    }


def _holder(module: ModuleType, path: str) -> tuple[Any, str]:
    """Resolve "name" or "Class.member" to the module or class that owns it, and the attribute's name."""
    kind, _, name = path.rpartition(".")
    return (getattr(module, kind) if kind else module), name


def _wrap(module: ModuleType, path: str, wrapper: Callable[[Function], Function]) -> None:
    """Replace a function, or a method of any kind, by its wrapper."""
    holder, name = _holder(module, path)
    today = inspect.getattr_static(holder, name)
    plain = not isinstance(today, classmethod | staticmethod)
    setattr(holder, name, wrapper(today) if plain else type(today)(wrapper(today.__func__)))


def _add_names(module: ModuleType, names: Mapping[str, Kept]) -> None:
    """Give a module a `__getattr__` (PEP 562) that resolves its deprecated names with a warning."""
    own = vars(module).get("__getattr__")

    def earlier(name: str) -> Any:
        if name in names:
            names[name].warn(f"{module.__name__}.{name}")
            return names[name].load()
        if name == "__all__":  # `import *` gave an earlier program these names too
            return [*(each for each in vars(module) if not each.startswith("_")), *names]
        if own is not None:
            return own(name)
        raise AttributeError(f"module '{module.__name__}' has no attribute '{name}'")

    vars(module)["__getattr__"] = earlier
    if "__all__" in vars(module):
        vars(module)["__all__"] = [*vars(module)["__all__"], *names]


def _member(subject: str, kept: Kept) -> Any:
    """Create a deprecated method or property, which warns and imports its implementation when it is used."""

    def member(*arguments: Any, **named: Any) -> Any:
        kept.warn(subject)
        return kept.load()(*arguments, **named)

    member.__name__, member.__doc__ = subject.rpartition(".")[2], "Deprecated; kept for backward compatibility."
    vars(member)["_kept"] = kept
    return {"method": member, "classmethod": classmethod(member), "property": property(member)}[kept.kind]


def _with_both_calls(subject: str, kept: Kept, today: Function) -> Function:
    """Wrap the function `today` so that calls with the deprecated signature go to the old code in `kept` and warn."""
    signature = inspect.signature(today)

    @wraps(today)
    def either(*arguments: Any, **named: Any) -> Any:
        given = _bound(signature, arguments, named)
        meant = given is None or (kept.when is not None and kept.when(given))
        # A call that fits neither goes to today's function, so that the error names today's arguments.
        if meant and _bound(inspect.signature(kept.load()), arguments, named) is not None:
            kept.warn(f"This call of {subject}")
            return kept.load()(*arguments, **named)
        return today(*arguments, **named)

    vars(either).update(_today=today, _kept=kept, __signature__=_ANY_ARGUMENTS)  # no one signature describes both
    return either


def _with_both_results(kept: Kept, today: Function) -> Function:
    """Wrap a function so that its result supports both the current and the earlier result type."""

    @wraps(today)
    def both(*arguments: Any, **named: Any) -> Any:
        return kept.load()(today(*arguments, **named))

    return both


def _bound(signature: inspect.Signature, arguments: tuple[Any, ...], named: dict[str, Any]) -> dict[str, Any] | None:
    """Bind a call's arguments to a signature, and return them by name, or None if they do not fit."""
    try:
        return signature.bind(*arguments, **named).arguments
    except TypeError:
        return None
