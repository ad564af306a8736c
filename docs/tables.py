"""Write the manual's tables of keys and flags from the code that reads them: python docs/tables.py

A key's meaning is its entry under `Attributes:` in the docstring of its pydantic class, and a flag's is its `help`.
"""

import argparse
import inspect
import re
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any, Literal, NamedTuple, get_args, get_origin

import yaml
from pydantic import BaseModel, TypeAdapter
from pydantic.fields import FieldInfo

from crossfade.cli.main import VERBS, verb_parser
from crossfade.extend import DATASETS, FRAME_MODELS, METHODS, TEACHERS, TEMPORAL_MODULES
from crossfade.models.temporal import TemporalModuleConfig
from crossfade.pipeline.config.schema import Params

REFERENCE = Path(__file__).parent / "reference"
NOTE = "<!-- `make tables` writes this file from the code. -->"
YAML_WORDS = {"None": "null", "True": "true", "False": "false"}
LONG = 80
"""The number of characters from which a meaning is linked and not repeated."""


class Table(NamedTuple):
    """The keys of one mapping in params.yaml. `about` is the class whose docstring introduces them."""

    page: str
    title: str
    model: type[BaseModel]
    about: type


PAGES = {
    "experiments": "# Options of experiments\n\nThe sections of [`params.yaml`](../../params.md), and their keys.",
    "data-sets": "# Options of data sets\n\nThe keys of each `kind` of [data set](../../data-sets.md), under "
    "`data_sets` in `params.yaml` or in `paths.yaml`.",
    "networks": "# Options of networks\n\nThe keys of each `kind` in `networks`, beside [those that every network "
    "has](experiments.md#networks).",
    "temporal-modules": "# Options of temporal modules\n\nThe keys of each `kind` of [temporal "
    "module](../../methods/video-networks.md), under `temporal`.",
    "methods": "# Options of methods\n\nThe keys of each [`method`](../../methods/index.md), by its `name`, and then "
    "those of their sections.",
    "teachers": "# Options of teachers\n\nThe keys of each `kind` in `teachers`, and then those of their sections.",
}
KINDS = [
    *(Table("data-sets", kind, spec.config, spec.config) for kind, spec in DATASETS.items()),
    *(
        Table(page, kind, found.config_class, found)
        for page, registry in (
            ("networks", FRAME_MODELS),
            ("temporal-modules", TEMPORAL_MODULES),
            ("methods", METHODS),
            ("teachers", TEACHERS),
        )
        for kind, found in registry.items()
    ),
]


def parts(annotation: Any) -> Iterator[Any]:
    """Yield a type, and all that it is made of."""
    yield annotation
    for argument in get_args(annotation):
        yield from parts(argument)


def sections(field: FieldInfo) -> list[type[BaseModel]]:
    """List the mappings that a key can hold."""
    return [part for part in parts(field.annotation) if isinstance(part, type) and issubclass(part, BaseModel)]


def choices(field: FieldInfo) -> list[str]:
    """List the fixed values that a key can have."""
    literals = [part for part in parts(field.annotation) if get_origin(part) is Literal]
    return [prose(str(value)) for literal in literals for value in get_args(literal)]


def all_tables() -> list[Table]:
    """List the tables of all kinds and of the sections within them, each section once and named by its keys."""
    tables = [Table("experiments", "params.yaml", Params, Params), *KINDS]
    for owner in tables:  # the list grows by the sections that are found
        for key, field in owner.model.model_fields.items():
            for model in sections(field):
                if model is not TemporalModuleConfig and all(model is not table.model for table in tables):
                    is_taken = any((table.page, table.title) == (owner.page, key) for table in tables)
                    tables.append(Table(owner.page, f"{owner.title}.{key}" if is_taken else key, model, model))
    return tables


def link(table: Table, page: str) -> str:
    """Link a table from a page."""
    return f"[`{table.title}`]({'' if table.page == page else f'{table.page}.md'}#{table.title.replace('.', '')})"


def links(field: FieldInfo, page: str, tables: Sequence[Table]) -> str:
    """Link the keys below a key, if any: their table, or the page of a registry if they depend on a kind."""
    held = sections(field)
    if TemporalModuleConfig in held:
        return "[by kind](temporal-modules.md)"
    found = [table for table in tables if table.model in held]
    if len(found) > 1 and all(table in KINDS for table in found):
        return f"[by kind]({found[0].page}.md)"
    return " or ".join(link(table, page) for table in found)


@cache
def meanings(model: type[BaseModel]) -> dict[str, str]:
    """Read what the docstrings of a class and of its bases say about each key."""
    found = {}
    for base in reversed(model.__mro__[: model.__mro__.index(BaseModel)]):
        listed = inspect.cleandoc(base.__doc__ or "").partition("Attributes:\n")[2]
        for names, text in re.findall(r"^    (\w[\w, ]*): (.*(?:\n     +.*)*)", listed, flags=re.MULTILINE):
            found |= dict.fromkeys(names.split(", "), text)
    return found


def prose(text: str) -> str:
    """Turn the text of a docstring into one line of Markdown that speaks YAML."""
    text = re.sub(r"\b(None|True|False)\b", lambda word: YAML_WORDS[word[0]], " ".join(text.split()))
    pieces = text.replace("|", "\\|").split("`")
    pieces[::2] = [re.sub(r"([*\[\]])", r"\\\1", piece).replace("<", "&lt;") for piece in pieces[::2]]
    return "`".join(pieces)


def default(field: FieldInfo) -> str:
    """Write a key's default as YAML; that of a section has only what differs from the section's own table."""
    if field.is_required():
        return "required"
    value = field.get_default(call_default_factory=True)
    plain = TypeAdapter(Any).dump_python(value, mode="json", exclude_defaults=True)
    text = yaml.safe_dump([plain], default_flow_style=True, sort_keys=False, width=1000)
    return f"`{text.strip()[1:-1]}`"


def linked(text: str, page: str, tables: Sequence[Table]) -> str:
    """Replace the names of Python classes by links to their tables."""
    known = {table.model.__name__: link(table, page) for table in tables}
    return re.sub(r"`?\b([A-Z][A-Za-z]*[a-z][A-Z]\w+)`?", lambda name: known.get(name[1], name[0]), text)


def meaning(table: Table, key: str, tables: Sequence[Table]) -> str:
    """Explain a key; a long text that an earlier table of the page has too is not repeated."""
    said, field = meanings(table.model).get(key, ""), table.model.model_fields[key]
    first = next(each for each in tables if each.page == table.page and meanings(each.model).get(key, "") == said)
    if first is not table and len(said) > LONG:
        text = f"As in {link(first, table.page)}."
    else:
        text = linked(prose(said), table.page, tables)
        if not all(value in text for value in choices(field)):
            text += f" Values: {', '.join(f'`{value}`' for value in choices(field))}."
    below = links(field, table.page, tables)
    return text if below in text else f"{text} Keys: {below}.".strip()


def keys(table: Table) -> list[str]:
    """List all keys but the one that selects the table."""
    fields = table.model.model_fields.items()
    return [key for key, field in fields if key not in ("kind", "name") or choices(field) != [table.title]]


def markdown(head: Sequence[str], body: Sequence[Sequence[str]]) -> str:
    """Write a table."""
    lines = [f"| {' | '.join(row)} |" for row in (head, *body)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def options(page: str, tables: Sequence[Table]) -> Iterator[str]:
    """Yield the paragraphs of a page of options."""
    yield PAGES[page]
    for table in (table for table in tables if table.page == page):
        yield f"## `{table.title}`"
        yield linked(prose(inspect.cleandoc(table.about.__doc__ or "").partition("\n\n")[0]), page, tables)
        fields = table.model.model_fields
        body = [(f"`{key}`", default(fields[key]), meaning(table, key, tables)) for key in keys(table)]
        yield markdown(("key", "default", "meaning"), body) if body else "It has no keys."


def command_line() -> Iterator[str]:
    """Yield the paragraphs of the page about the command line."""
    yield "# Command line"
    yield "`crossfade --help` lists the verbs, and `crossfade VERB --help` prints one of these tables."
    for name, verb in VERBS.items():
        parser = verb_parser(name)
        formatter = argparse.HelpFormatter(name)
        body = []
        for action in parser._actions:
            if action.dest != "help":
                value = formatter._format_args(action, action.dest.upper()) if action.nargs != 0 else ""
                flag = f"{', '.join(action.option_strings)} {value}".strip().replace("|", "\\|")
                body.append((f"`{flag}`", prose(formatter._expand_help(action))))
        yield f"## {name}\n\n{prose(parser.description or '')} For example: `crossfade {verb.example}`"
        if body:
            yield markdown(("argument", "meaning"), body)


def files() -> dict[Path, str]:
    """Return the text of each file that this program writes."""
    tables = all_tables()
    pages = {f"options/{page}": options(page, tables) for page in PAGES} | {"command-line": command_line()}
    return {REFERENCE / f"{name}.md": "\n\n".join([*paragraphs, NOTE]) + "\n" for name, paragraphs in pages.items()}


if __name__ == "__main__":
    for path, text in files().items():
        path.write_text(text, encoding="utf-8")
