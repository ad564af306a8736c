"""Turns pydantic's errors into short messages: the first problem, where it is, and the nearest valid key or name."""

import math
from collections.abc import Iterator, Mapping
from types import UnionType
from typing import Annotated, Any, Literal, TypeVar, Union, get_args, get_origin

from pydantic import BaseModel, ConfigDict, ValidationError

from crossfade.core.errors import UserError, unknown_key, unknown_name

Model = TypeVar("Model", bound=BaseModel)

MAX_INT64 = 2**63 - 1
"""The largest signed 64-bit integer; some libraries fail on larger values."""


class Section(BaseModel):
    """The base class of configuration sections: unknown keys are errors, and instances are immutable."""

    model_config = ConfigDict(extra="forbid", frozen=True)


def validated(model: type[Model], raw: Mapping[str, Any], where: str = "") -> Model:
    """Validate `raw` against a pydantic model; `where` is its dotted path in the file, for error messages.

    Raises:
        UserError: "<where>.<key>: <what is wrong>", for the first problem; also for numbers that are infinite or have
            more than 64 bits, and for a boolean in place of a number or the reverse.
    """
    try:
        result = model.model_validate(dict(raw))
    except ValidationError as error:
        raise UserError(problem(error, model, where)) from error
    given = dict(_numbers(raw, where))
    for place, number in _numbers(result.model_dump(), where):
        if place in given and isinstance(given[place], bool) != isinstance(number, bool):
            needed = "true or false" if isinstance(number, bool) else "a number"
            raise UserError(f"{place}: {needed} is needed (it is {given[place]!r})")
        if not math.isfinite(number) or (isinstance(number, int) and abs(number) > MAX_INT64):
            raise UserError(f"{place}: a number from {-MAX_INT64} to {MAX_INT64} is needed (it is {number!r:.80})")
    return result


def _numbers(value: Any, place: str) -> Iterator[tuple[str, int | float]]:
    """Yield (dotted path, value) for every number in nested mappings and sequences."""
    if isinstance(value, (int, float)):
        yield place, value
    elif isinstance(value, Mapping):
        for key, entry in value.items():
            yield from _numbers(entry, f"{place}.{key}".lstrip("."))
    elif isinstance(value, (list, tuple)):
        for k, entry in enumerate(value):
            yield from _numbers(entry, f"{place}.{k}")


def problem(error: ValidationError, model: type[BaseModel], where: str = "") -> str:
    """Describe the first problem of a validation, in a sentence without a final period; arguments as in `validated`."""
    first = error.errors()[0]
    keys, siblings = _walk(model, first["loc"])
    place = ".".join([where, *keys] if where else keys)
    if first["type"] == "extra_forbidden":
        return unknown_key(place, siblings)
    if first["type"] == "union_tag_invalid":  # a `kind` or `name` that is not registered
        key, known = first["ctx"]["discriminator"].strip("'"), first["ctx"]["expected_tags"].split(", ")
        return str(unknown_name(f"{key} ({place}.{key})", first["ctx"]["tag"], [name.strip("'") for name in known]))
    if first["type"] == "union_tag_not_found":
        return f"{place}: the key {first['ctx']['discriminator']} is missing"
    return f"{place}{': ' if place else ''}{first['msg'].removeprefix('Value error, ')} (it is {first['input']!r:.80})"


def _walk(model: type[BaseModel], location: tuple[int | str, ...]) -> tuple[list[str], list[str]]:
    """Follow the location of a pydantic error through the nested models.

    Returns the path of keys as written in the file, without the union tags that pydantic inserts, and the keys that are
    valid in place of the last one.
    """
    keys: list[str] = []
    siblings: list[str] = []
    here: Any = model
    for part in location:
        members = _models_in(here)
        tagged = [member for member in members if len(members) > 1 and part in _tags(member)]
        if tagged:
            here = tagged[0]
            continue
        keys.append(str(part))
        fields = members[0].model_fields if len(members) == 1 and get_origin(here) not in (dict, list, tuple) else {}
        siblings = sorted(fields)
        if part in fields:
            here = fields[str(part)].annotation
        elif get_args(here):
            here = get_args(here)[-1 if get_origin(here) is dict else 0]
    return keys, siblings


def _models_in(annotation: Any) -> list[type[BaseModel]]:
    """List the pydantic models in a type annotation, looking inside unions and containers."""
    if get_origin(annotation) is Annotated:
        return _models_in(get_args(annotation)[0])
    if get_origin(annotation) in (Union, UnionType, dict, list, tuple):
        return [model for part in get_args(annotation) for model in _models_in(part)]
    return [annotation] if isinstance(annotation, type) and issubclass(annotation, BaseModel) else []


def _tags(model: type[BaseModel]) -> list[Any]:
    """List the values of a model's `Literal` fields, by which a discriminated union selects it."""
    annotations = [field.annotation for field in model.model_fields.values()]
    return [value for one in annotations if get_origin(one) is Literal for value in get_args(one)]
