"""Records the Python names that a release offers: in its checkout, `PYTHONPATH=. python …/surface.py COMMIT`.

A name is offered if the API reference shows it, or if a page, an example or a stage imports it. The record,
surface-COMMIT.json.xz, maps "module", "module:name" and "module:Class.member" to the arguments of what can be called,
as the text of a `def`, and to null otherwise.
"""

import inspect
import json
import lzma
import pkgutil
import re
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).parent
SHOWN = re.compile(r"^::: crossfade\.(\S+)(?:\s+options: {members: \[(.*)\]})?", re.MULTILINE)
IMPORT = re.compile(r"from (crossfade[\w.]*) import ([\w, ]+)")


def read(commit: str) -> dict[str, str | None]:
    """The record of a release."""
    return json.loads(lzma.decompress((FOLDER / f"surface-{commit}.json.xz").read_bytes()))


def shown(root: Path) -> Iterator[str]:
    """What the API reference shows: all that has a docstring below the objects that its pages name."""
    import griffe  # with which mkdocstrings reads the source

    package = griffe.load("crossfade", search_paths=[root], docstring_parser="google")
    for page in sorted(root.glob("docs/reference/*.md")):
        for name, members in SHOWN.findall(page.read_text()):
            for path in [f"{name}.{member}" for member in members.split(", ")] if members else [name]:
                yield from _documented(package[path])


def _documented(entry: Any) -> Iterator[str]:
    """An object of griffe, its documented members, and the attributes that the docstring of a class lists."""
    module = entry.module.path
    yield module if entry.is_module else f"{module}:{entry.path.removeprefix(module + '.')}"
    text = entry.docstring.value if entry.is_class and entry.docstring else ""
    listed = ", ".join(re.findall(r"^ {4}([\w, ]+):", text.partition("Attributes:")[2], re.MULTILINE)).split(", ")
    for name, member in entry.members.items() if entry.is_module or entry.is_class else ():
        public = not member.is_alias and not name.startswith("_")
        if public and (member.is_module or member.has_docstrings or name in listed):
            yield from _documented(member)
        elif member.is_alias and member.is_exported:
            yield from _documented(member.final_target)


def imported(root: Path) -> Iterator[str]:
    """The public API, and what pages, examples and stages import."""
    yield from (f"crossfade:{name}" for name in import_module("crossfade").__all__)
    for pattern in ("README.md", "docs/**/*.md", "examples/*.*", "stages/*.py"):
        for file in sorted(root.glob(pattern)):
            for module, names in IMPORT.findall("" if file.name == "log.md" else file.read_text()):  # that was a diary
                yield from (f"{module}:{name.split()[0]}" for name in names.split(",") if name.strip())


def find(name: str) -> Any:
    """What a name stands for; None for an attribute that only the instances of its class have.

    Raises:
        ImportError, AttributeError: there is no such thing.
    """
    module, _, path = name.partition(":")
    kind, _, member = path.rpartition(".")
    if not kind:
        return getattr(__import__(module, fromlist=[path]), path) if path else import_module(module)
    holder = pkgutil.resolve_name(f"{module}:{kind}")
    if not hasattr(holder, member) and any(member in _attributes(base) for base in holder.__mro__):
        return None
    found = inspect.getattr_static(holder, member)
    return found.__func__ if isinstance(found, classmethod | staticmethod) else found


def _attributes(kind: type) -> set[str]:
    """The attributes that a class declares, or that its own code assigns to `self`."""
    source = inspect.getsource(kind) if kind.__module__.startswith("crossfade.") else ""
    targets = " ".join(re.findall(r"^\s*(self\.[^=(\n]+)=", source, re.MULTILINE))
    return {*vars(kind).get("__annotations__", ()), *re.findall(r"self\.(\w+)", targets)}


def called(found: Any) -> Any:
    """The function that a call of something runs; None for values, and for classes without arguments of their own.

    Models of pydantic are among the latter: their options are recorded as attributes.
    """
    if inspect.isclass(found):
        own = next(base for base in found.__mro__ if "__init__" in vars(base)).__module__.startswith("crossfade.")
        found = found.__init__ if own else None
    return found if inspect.isfunction(inspect.unwrap(found)) else None


def arguments(function: Any) -> str:
    """The arguments without types, such as "(a, b=2, *, c=...)"; defaults other than plain values are "..."."""
    parameters = [
        each.replace(annotation=each.empty, default=_default(each.default))
        for each in inspect.signature(function).parameters.values()
    ]
    return str(inspect.Signature(parameters)).replace("=Ellipsis", "=...")


def _default(value: Any) -> Any:
    if isinstance(value, tuple) and all(_default(each) is not ... for each in value):
        return value
    return value if value is inspect.Parameter.empty or type(value) in (bool, int, float, str, type(None)) else ...


def main(commit: str) -> None:
    """Write the record of the checkout in the current folder."""
    from crossfade.legacy.attaching import forms

    functions = {name: called(find(name)) for name in sorted({*shown(Path.cwd()), *imported(Path.cwd())})}
    # A function that also takes an earlier call hides its arguments; its first form has those of this release.
    record = {name: function and arguments(forms(function)[0]) for name, function in functions.items()}
    (FOLDER / f"surface-{commit}.json.xz").write_bytes(lzma.compress(json.dumps(record, indent=0).encode()))


if __name__ == "__main__":
    main(sys.argv[1])
