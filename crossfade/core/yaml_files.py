"""Read YAML in the dialect that DVC uses, so that both see the same values.

ruamel.yaml, DVC's parser, would replace only the rules for booleans and numbers here; the checks of aliases, duplicate
keys and non-finite values would need the same subclass there, and it would be a second YAML library in the core.
"""

import copy
import math
import re
from functools import lru_cache
from itertools import chain
from pathlib import Path
from typing import Any, final

import yaml

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path
from crossfade.core.migrations.keys import KEYS, LEFT_OUT, warn_once
from crossfade.core.text import decoded

FILE = Path("params.yaml")


@final
class _Loader(yaml.SafeLoader):
    """A loader for YAML 1.2 as DVC reads it (only true and false are booleans, `off` is a string), without dates.

    It refuses duplicate keys, non-finite numbers, and nested aliases that expand to too many values.
    """

    def construct_document(self, node: yaml.Node) -> Any:
        """Construct the document; raises UserError if its aliases (`*name`) expand to too many values."""
        if _count_expanded_values(node, {}) > MAX_VALUES:
            raise UserError(
                f"with every alias (*name) expanded, there are more than {MAX_VALUES:,} values: use fewer nested "
                "aliases"
            )
        return super().construct_document(node)

    def compose_scalar_node(self, anchor: Any) -> yaml.ScalarNode:
        """Compose a scalar; raises UserError if it is infinite, NaN, or too large for a float."""
        node: yaml.ScalarNode = super().compose_scalar_node(anchor)
        if not _is_finite(node.value):
            line = node.start_mark.line + 1
            raise UserError(f"line {line}: {node.value} is not a finite number: write an ordinary number")
        return node

    def compose_mapping_node(self, anchor: Any) -> yaml.MappingNode:
        """Compose a mapping; raises UserError on a duplicate key, of which PyYAML would silently keep the last."""
        node: yaml.MappingNode = super().compose_mapping_node(anchor)
        lines: dict[str, int] = {}
        for key, _ in node.value:
            name, line = str(key.value), key.start_mark.line + 1
            if name in lines:
                raise UserError(f"the key '{name}' occurs twice, in lines {lines[name]} and {line}: remove one of them")
            lines[name] = line
        return node

    def construct_scalar(self, node: yaml.ScalarNode | yaml.MappingNode) -> Any:
        """Construct a string; raises UserError if it contains a NUL or a lone surrogate."""
        text = super().construct_scalar(node)
        if _NO_TEXT.search(str(text)):
            line = node.start_mark.line + 1
            raise UserError(f"line {line} has a character that is not text ({text!r:.80}): remove it")
        return text

    def construct_number(self, node: yaml.ScalarNode) -> int | float:
        """Construct a number; raises UserError if YAML 1.1 and DVC's YAML 1.2 disagree on it (0300: 192 or 300)."""
        text = self.construct_scalar(node)
        if _AMBIGUOUS.match(text):
            raise UserError(
                f"line {node.start_mark.line + 1}: YAML parsers read {text} as different numbers: write it without "
                "leading zeros and colons, or in quotes if it is a name"
            )
        value: int | float = self.construct_yaml_int(node) if node.tag == _INT else self.construct_yaml_float(node)
        return value


MAX_VALUES = 100_000
"""Maximum number of values in a file; a few lines of nested aliases can expand to more than fits into memory."""


def _count_expanded_values(node: yaml.Node, known: dict[int, float]) -> float:
    """Count a node's values with all aliases expanded; the count is infinite if an alias contains itself."""
    if isinstance(node, yaml.ScalarNode):
        return 1
    if id(node) not in known:
        known[id(node)] = math.inf
        parts = chain.from_iterable(node.value) if isinstance(node, yaml.MappingNode) else node.value
        known[id(node)] = 1 + sum(_count_expanded_values(part, known) for part in parts)
    return known[id(node)]


_BOOL, _INT, _FLOAT, _DATE = (f"tag:yaml.org,2002:{name}" for name in ("bool", "int", "float", "timestamp"))
_NO_TEXT = re.compile("[\0\ud800-\udfff]")
_AMBIGUOUS = re.compile(r"[-+]?0[0-9_]+$|.*:")
_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag not in (_BOOL, _DATE)]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
_Loader.add_implicit_resolver(_BOOL, re.compile(r"^(?:true|True|TRUE|false|False|FALSE)$"), list("tTfF"))
for _tag in (_INT, _FLOAT):
    _Loader.add_constructor(_tag, _Loader.construct_number)


def _is_finite(text: str) -> bool:
    """Return False if a scalar would become infinity or NaN when converted to a float, as `1e999` does."""
    try:
        return math.isfinite(float(text.lower().replace(".inf", "inf").replace(".nan", "nan")))
    except ValueError:
        return True


@lru_cache(maxsize=64)
def _parsed(text: str) -> Any:
    """Parse YAML with a cache, because commands read the same files repeatedly; callers must copy the result."""
    return yaml.load(text, _Loader)


def parse(text: str, name: str = "params.yaml") -> Any:
    """Parse YAML into objects that the caller may modify.

    Raises:
        UserError: the text is not valid YAML, or has a duplicate key or an unusable value. The message starts with
            `name`.
    """
    try:
        return copy.deepcopy(_parsed(text))
    except UserError as error:
        raise UserError(f"{name}: {error}") from error
    except RecursionError as error:
        raise UserError(f"{name} is nested too deeply: write it with fewer brackets and levels") from error
    except (yaml.YAMLError, ValueError, LookupError) as error:  # the last two for numbers without digits
        raise UserError(f"{name} is not valid YAML: {' '.join(str(error).split())}") from error


def read_text(path: Path) -> str:
    """Read a text file of the project; raises UserError if it is missing or not UTF-8."""
    try:
        content = path.read_bytes()
    except FileNotFoundError as error:
        raise UserError(
            f"{path} is missing: change to the project's folder, or create a project with crossfade init DIR"
        ) from error
    if b"\0" in content:
        raise UserError(f"{path} is saved as UTF-16, which DVC cannot read: save it as UTF-8")
    return decoded(content, str(path))


def write_sections(path: Path) -> None:
    """Migrate an old params.yaml in place: rename the section `motion` to `optical_flow`, which dvc.yaml refers to.

    Sections that old files may lack are appended. Names within sections are not changed.
    """
    text = read_text(path)
    content = parse(text)
    if not isinstance(content, dict) or "motion" not in content:
        return
    text = re.sub(r"^([\"']?)motion\1(?=\s*:)", KEYS["motion"], text, flags=re.MULTILINE)
    if "motion" in parse(text):
        raise UserError(f"{path}: rename the section motion to {KEYS['motion']}, by which DVC finds it")
    if left_out := {name: value for name, value in LEFT_OUT.items() if name not in content}:
        text = f"{text.rstrip()}\n{yaml.safe_dump(left_out)}"
    with atomic_path(path) as temporary:
        temporary.write_text(text, encoding="utf-8")
    warn_once(f"{path.name}: renamed the section motion to {KEYS['motion']}, the name by which DVC finds it")
