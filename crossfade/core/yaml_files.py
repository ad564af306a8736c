"""Read YAML 1.2 with DVC's parser, so that both see the same values, and write YAML that it reads back the same."""

import copy
import re
from functools import lru_cache
from pathlib import Path
from typing import Any, final

import yaml
from ruamel.yaml import YAML, YAMLError
from ruamel.yaml.constructor import SafeConstructor

from crossfade.core import text as text_files
from crossfade.core.errors import UserError

FILE = Path("params.yaml")


@final
class _Constructor(SafeConstructor):
    """Keeps dates as text, because recordings are often named after their day."""


@final
class _Dumper(yaml.SafeDumper):
    """Also quotes the names that are numbers in YAML 1.2 alone, such as 08 and 1e3."""


_Constructor.add_constructor("tag:yaml.org,2002:timestamp", SafeConstructor.construct_yaml_str)
_Dumper.add_implicit_resolver("tag:yaml.org,2002:float", re.compile(r"[-+]?(0o)?[\d_.]+([eE][-+]?\d+)?$"), None)


@lru_cache(maxsize=64)
def _parsed(text: str) -> Any:
    """Parse YAML with a cache, because commands read the same files repeatedly; callers must copy the result."""
    parser = YAML(typ="safe", pure=True)  # the C parser refuses a URL within brackets, which paths.yaml can have
    parser.Constructor = _Constructor
    return parser.load(text)


def parse(text: str, name: str = "params.yaml") -> Any:
    """Parse YAML into objects that the caller may modify.

    Raises:
        UserError: the text is not valid YAML, or has a key twice. The message starts with `name`.
    """
    try:
        return copy.deepcopy(_parsed(text))
    except (YAMLError, ValueError, RecursionError) as error:  # ValueError for numbers without digits
        reason = str(error).partition("To suppress")[0].replace('"<unicode string>", ', "")
        raise UserError(f"{name} is not valid YAML: {' '.join(reason.split())}") from error


def dump(value: Any, **options: Any) -> str:
    """Write plain values as YAML that means the same in 1.1 and 1.2; `options` are those of `yaml.safe_dump`."""
    text: str = yaml.dump(value, Dumper=_Dumper, **options)
    return text


def read_text(path: Path) -> str:
    """Read a text file of the project; raises UserError if it is missing or not UTF-8."""
    try:
        return text_files.read_text(path)
    except FileNotFoundError as error:
        raise UserError(
            f"{path} is missing: change to the project's folder, or create a project with crossfade init DIR"
        ) from error
