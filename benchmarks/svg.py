"""The parts of the benchmarks' plots, which have no background, so that they suit light and dark pages."""

from collections.abc import Iterable
from html import escape
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path

GRAY, BLUE, ORANGE = "#747c86", "#2b7de0", "#cf5a16"
"""Colors with a contrast of 4:1 to both white and nearly black pages."""


def picture(width: int, height: int, title: str, parts: Iterable[str]) -> str:
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    font = 'font-family="Helvetica, Arial, sans-serif" font-size="14"'
    start = f'<svg xmlns="http://www.w3.org/2000/svg" {size} {font}>'
    return "\n".join([start, f"<title>{escape(title)}</title>", *parts, "</svg>\n"])


def dot(x: float, y: float, color: str) -> str:
    return f'<circle cx="{x}" cy="{y}" r="4.5" fill="{color}"/>'


def line(path: str, color: str = GRAY, width: float = 0.25) -> str:
    return f'<path d="{path}" stroke="{color}" stroke-width="{width}"/>'


def text(x: float, y: float, words: str, anchor: str = "start", color: str = GRAY, bold: bool = False) -> str:
    weight = ' font-weight="bold"' if bold else ""
    return f'<text x="{x}" y="{y + 5}" text-anchor="{anchor}" fill="{color}"{weight}>{escape(words)}</text>'


def check_name(file: Path) -> None:
    """Raise a UserError for another suffix, so that swapped arguments overwrite no page."""
    if file.suffix != ".svg":
        raise UserError(f"the plot is an SVG, which {file} is not: end its name with .svg")


def save(file: Path, svg: str) -> None:
    with atomic_path(file) as temporary:
        temporary.write_text(svg, encoding="utf-8")
