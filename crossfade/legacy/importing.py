"""Import hooks that resolve old module names, and add deprecated names to the current modules."""

import sys
import warnings
from collections.abc import Iterator, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import spec_from_loader
from types import ModuleType
from typing import Any

from crossfade.legacy.modules import MODULES, REMOVED, present_module
from crossfade.legacy.names import CALLS, MEMBERS, NAMES, RESULTS

_LISTED = "crossfade: earlier names of modules"
"""A placeholder in the package's `__path__`, through which tools such as `pkgutil` list the old module names."""


def accept_earlier_programs(package_path: list[str]) -> None:
    """Install the import hooks that keep old module names and deprecated attributes working."""
    sys.meta_path.insert(0, _Changed())
    sys.meta_path.insert(0, _Earlier())  # Python's own finder would load the files of a moved package a second time
    sys.path_hooks.append(_Earlier)
    package_path.append(_LISTED)


class _Earlier(MetaPathFinder, Loader):
    """An import finder and loader that resolves an old module name to the current module."""

    def __init__(self, entry: str = _LISTED) -> None:
        if entry != _LISTED:
            raise ImportError

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        package, _, earlier = name.partition(".")
        known = package == "crossfade" and (earlier in MODULES or earlier in REMOVED)
        return spec_from_loader(name, self) if known else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Create an empty placeholder, which `exec_module` replaces by the current module."""
        return ModuleType(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        earlier = module.__name__.removeprefix("crossfade.")
        present = f"crossfade.{present_module(earlier)}"
        if earlier in REMOVED:
            REMOVED[earlier].warn(module.__name__)
        else:
            warnings.warn(f"{module.__name__} has been renamed to {present}", DeprecationWarning, stacklevel=2)
        sys.modules[module.__name__] = import_module(present)

    def iter_modules(self, prefix: str = "") -> Iterator[tuple[str, bool]]:
        """List all old module names, for `pkgutil`."""
        return ((prefix + name, False) for name in (*MODULES, *REMOVED))


class _Changed(MetaPathFinder):
    """An import finder that wraps the loader of every module with compatibility entries in `_Attaching`."""

    def __init__(self) -> None:
        homes = {key.partition(":")[0] for key in (*NAMES, *MEMBERS, *CALLS, *RESULTS)}
        self.names = {f"crossfade.{present_module(home)}" for home in homes}

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target) if name in self.names else None
        if spec is not None and spec.loader is not None:
            spec.loader = _Attaching(spec.loader)
        return spec


class _Attaching(Loader):
    """A loader that runs the original loader and then applies the module's compatibility entries."""

    def __init__(self, loader: Loader) -> None:
        self._loader = loader

    def exec_module(self, module: ModuleType) -> None:
        from crossfade.legacy.attaching import attach  # `inspect` would slow `import crossfade` down

        self._loader.exec_module(module)
        attach(module)

    def __getattr__(self, name: str) -> Any:
        """Delegate to the original loader, which tracebacks and `importlib.resources` ask for source and files."""
        return getattr(object.__getattribute__(self, "_loader"), name)
