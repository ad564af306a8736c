"""Change the values in the text of a params.yaml, and keep its comments, its anchors and its style."""

import io
import re
from collections.abc import Mapping
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.representer import RoundTripRepresenter

from crossfade.core.migrations.keys import KEYS
from crossfade.core.yaml_files import dump, parse

GONE = "crossfade-removes-"
"""Marks a key whose line is cut from the text. ruamel.yaml would delete the comments below a key together with it."""
MERGE = "crossfade-merges"
"""Stands for `<<` while the text is edited, because ruamel.yaml cannot remove a key from what is merged elsewhere."""


class _Representer(RoundTripRepresenter):
    """Writes `null`, where ruamel.yaml writes nothing."""


_Representer.add_representer(type(None), lambda self, _: self.represent_scalar("tag:yaml.org,2002:null", "null"))


def with_quoted_names(text: str) -> str:
    """Quote names such as 0016E5, which were text up to release 0.8.0, and are numbers in YAML 1.2."""
    for token in reversed([*YAML(typ="safe", pure=True).scan(text)]):
        if getattr(token, "plain", False) and re.fullmatch(r"0\d+([eE]\d+)?", token.value):
            text = f'{text[: token.start_mark.index]}"{token.value}"{text[token.end_mark.index :]}'
    return text


def rewritten(text: str, content: Mapping[str, Any]) -> tuple[str, bool]:
    """Return the text with this content, and whether it has all comments but those on the lines of removed keys.

    If two uses of one anchor have come to differ, the result may be a plain dump.
    """
    document, written = _editor().load(text.replace("<<", MERGE)), io.StringIO()
    _change(document, parse(text), content)
    _editor().dump(document, written)
    marked = written.getvalue().replace(MERGE, "<<")
    result = re.sub(rf"(?m)^ *{GONE}.*\n", "", marked)
    if parse(result) != content:
        return dump(content, sort_keys=False), "#" not in text
    return result, all(comment.rstrip() in marked for comment in re.findall("#.*", text))


def _editor() -> YAML:
    editor = YAML()
    editor.Representer, editor.preserve_quotes, editor.width = _Representer, True, 1 << 20
    editor.indent(mapping=2, sequence=4, offset=2)
    return editor


def _change(node: CommentedMap, old: Mapping[str, Any], new: Mapping[str, Any]) -> None:
    """Turn a mapping with the values `old` into one with the values `new`.

    An anchor's node is visited once for each use. What `<<` merges into a mapping is changed at its anchor.
    """
    earlier = dict(old)
    for key in [key for key in old if key not in new]:
        is_renamed = KEYS.get(key) in new.keys() - old.keys()
        if is_renamed:
            earlier[KEYS[key]] = old[key]
        if key in node and is_renamed:
            _rename(node, key, KEYS[key], node[key])
        elif key in node:
            _remove(node, key)
    for key, value in new.items():
        present = node.get(key)
        if isinstance(present, CommentedSeq) and isinstance(value, Mapping):
            node[key] = _by_name(present, earlier[key], value)
        elif key in earlier and (earlier[key] == value or key not in node):
            continue
        elif _can_change(present, earlier.get(key), value):
            _change(present, earlier[key], value)
        elif present != value or key not in node:
            (styled,) = _editor().load(dump([value], default_flow_style=None, sort_keys=False))
            node.insert(_place_of_new_key(node, key), key, styled)


def _can_change(node: Any, old: Any, new: Any) -> bool:
    """Tell whether a mapping can be changed in place; the other uses of an anchor may not need keys that it gains."""
    if not (isinstance(node, CommentedMap) and isinstance(old, Mapping) and isinstance(new, Mapping)):
        return False
    return node.yaml_anchor() is None or len(new) <= len(old)


def _place_of_new_key(node: CommentedMap, key: str) -> int:
    """Return its own place, or that before the last key, to which the lines below the mapping belong."""
    keys = [*node]
    return keys.index(key) if key in keys else max(len(keys) - 1, 0)


def _by_name(recipes: CommentedSeq, old: list[Any], new: Mapping[str, Any]) -> CommentedMap:
    """Turn the list `continued` into a mapping."""
    named = CommentedMap(zip(new, recipes, strict=True))
    for k, (name, recipe) in enumerate(named.items()):
        comment = recipe.ca.items.pop("name", [None] * 4)[2] if next(iter(recipe)) == "name" else None
        if comment := comment or recipes.ca.items.get(k, [None])[0]:
            named.ca.items[name] = [None, None, comment, None]
        _change(recipe, old[k], new[name])
    return named


def _rename(node: CommentedMap, key: str, name: str, value: Any) -> None:
    place, comment = [*node].index(key), node.ca.items.pop(key, None)
    del node[key]
    node.insert(place, name, value)
    if comment:
        node.ca.items[name] = comment


def _remove(node: CommentedMap, key: str) -> None:
    if node.fa.flow_style() or len(node) == 1 or isinstance(node[key], dict | list):
        del node[key]
    else:
        _rename(node, key, f"{GONE}{key}", 0)
