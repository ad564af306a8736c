"""Loads registries: explicit mappings from a name to the import path of a class or an object."""

from collections.abc import Mapping
from importlib import import_module
from typing import Any, TypeVar

Registered = TypeVar("Registered")


def load_classes(package: str, places: Mapping[str, str], base: type[Registered]) -> dict[str, type[Registered]]:
    """Import the classes of a mapping {name: "module.Class"} within `package`; each must be a subclass of `base`."""
    classes = {name: _load(package, place) for name, place in places.items()}
    for name, found in classes.items():
        if not issubclass(found, base):
            raise TypeError(f"{package}.{places[name]} is not a subclass of {base.__name__}")
    return classes


def load_objects(package: str, places: Mapping[str, str], kind: type[Registered]) -> dict[str, Registered]:
    """Import the objects of a mapping {name: "module.NAME"} within `package`; each must be an instance of `kind`."""
    objects = {name: _load(package, place) for name, place in places.items()}
    for name, found in objects.items():
        if not isinstance(found, kind):
            raise TypeError(f"{package}.{places[name]} is not a {kind.__name__}")
    return objects


def _load(package: str, place: str) -> Any:
    module, _, attribute = place.rpartition(".")
    return getattr(import_module(f"{package}.{module}"), attribute)
