"""Escape text so that Markdown shows it literally."""

import re

_SPECIAL = re.compile(r"[\\`*\[\]<>|~&]|(?<![A-Za-z0-9])_|_(?![A-Za-z0-9])")
"""Matches the characters that are inline markup; an underscore within a word is not."""
_LINE_START = re.compile(r"^(?:[#=]|[+-](?=\s|$)|---|\d+(?=[.)](?:\s|$)))")
"""Matches the start of a line that Markdown would read as a heading, a list item or a heading's underline."""


def escape(text: str, line_start: bool = True) -> str:
    r"""Escape text so that Markdown shows it literally; line breaks become spaces.

    Args:
        text: any text.
        line_start: whether it can be the beginning of a line.

    >>> print(escape("<b> | *stcl* | source_only"))
    \<b\> \| \*stcl\* \| source_only
    """
    escaped = _SPECIAL.sub(lambda match: "\\" + match[0], re.sub(r"\s+", " ", text))
    start = _LINE_START.match(escaped) if line_start else None
    if start is None:
        return escaped
    return f"{start[0]}\\{escaped[start.end() :]}" if start[0].isdigit() else "\\" + escaped


def sentence(text: str) -> str:
    r"""Escape a sentence except for its `code` between backticks.

    >>> print(sentence("`source_only` is the <baseline>"))
    `source_only` is the \<baseline\>
    """
    pieces = text.split("`")
    if len(pieces) % 2 == 0:  # an unmatched backtick is a character like any other
        return escape(text)
    return "".join(f"`{piece}`" if k % 2 else escape(piece, line_start=k == 0) for k, piece in enumerate(pieces))
