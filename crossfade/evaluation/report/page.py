"""Render the report as index.html, a self-contained page that works offline."""

import base64
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from markupsafe import Markup, escape

from crossfade.core.files import jpeg_bytes, png_bytes
from crossfade.evaluation.report.comparison import Comparison
from crossfade.evaluation.report.details import detail_tables
from crossfade.evaluation.report.tables import class_table, published_table, results_table

if TYPE_CHECKING:
    from jinja2 import Environment

LIGHT, DARK = np.array([247.0, 250.0, 250.0]), np.array([22.0, 112.0, 100.0])
"""The colors for 0 and for 1 in a heat map."""
INK, PAPER = "#000", "#fff"
"""The two text colors of a heat map; on any background, one of them has a contrast of at least 4.5."""
CHARTS = {
    "miou.png": "Bar chart of mIoU by recipe. The table of results has the numbers.",
    "speed.png": "Scatter plot of mIoU against frames per second. The table of results has the numbers.",
    "consistency.png": "Scatter plot of mIoU against temporal consistency. The table of results has the numbers.",
}
"""The charts that follow the main tables, each with its alt text."""


@dataclass(frozen=True)
class PictureRow:
    """One frame ("split/video/frame") with its label and the prediction of every recipe, (H, W, 3) uint8 RGB."""

    name: str
    panels: Mapping[str, np.ndarray]


@dataclass(frozen=True)
class Pictures:
    """The figures, sample frames and videos of the page.

    Attributes:
        figures: {file name: path of a PNG}.
        rows: frames with all recipes side by side.
        videos: {recipe: path of an mp4}.
        colors: {class name: (r, g, b)}, the legend of the rows.
        differences: {recipe: a picture of the frames on which it differs most from its source model}.
        disputed: a picture of those on which the default recipe differs most from its control.
    """

    figures: Mapping[str, Path]
    rows: Sequence[PictureRow]
    videos: Mapping[str, Path]
    colors: Mapping[str, tuple[int, int, int]]
    differences: Mapping[str, np.ndarray] = field(default_factory=dict)
    disputed: np.ndarray | None = None


def page(comparison: Comparison, pictures: Pictures) -> str:
    """Render the whole page as HTML."""
    confusions = {
        name.removeprefix("confusion-").removesuffix(".png"): path
        for name, path in pictures.figures.items()
        if name.startswith("confusion-")
    }
    return environment().get_template("page.html").render(
        comparison=comparison,
        runs=sum(len(recipe.runs) for recipe in comparison.recipes),
        labeled_frames=comparison.recipes[0].first.get("frames") if comparison.recipes else None,
        results=results_table(comparison),
        published=published_table(comparison),
        classes=class_table(comparison),
        details=detail_tables(comparison),
        charts={pictures.figures[name]: text for name, text in CHARTS.items() if name in pictures.figures},
        pictures=pictures,
        confusions=confusions,
    )  # fmt: skip


@cache
def environment() -> "Environment":
    """Return the Jinja environment with the pages' templates and filters."""
    from jinja2 import Environment, PackageLoader, StrictUndefined

    environment = Environment(
        loader=PackageLoader("crossfade.evaluation.report"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters |= {"code": _mark_code, "shade": shade, "data_uri": data_uri, "image_uri": image_uri}
    return environment


def _mark_code(sentence: str) -> Markup:
    """Escape a sentence for HTML and turn backtick spans into <code>; unmatched backticks stay as they are."""
    pieces = sentence.split("`")
    if len(pieces) % 2 == 0:
        return escape(sentence)
    return Markup().join(Markup("<code>{}</code>").format(p) if k % 2 else escape(p) for k, p in enumerate(pieces))


def shade(fraction: float) -> str:
    """Return the CSS of a heat map's cell: from near white (0) to dark teal (1), with a contrasting text color."""
    color = LIGHT + (DARK - LIGHT) * min(max(fraction, 0.0), 1.0) ** 1.15
    luminance = _luminance(color)
    on_paper, on_ink = 1.05 / (luminance + 0.05), (luminance + 0.05) / 0.05
    r, g, b = color.astype(int)
    return f"background:rgb({r},{g},{b});color:{PAPER if on_paper > on_ink else INK}"


def _luminance(color: np.ndarray) -> float:
    """Return the relative luminance, as WCAG defines it, of an sRGB color with components in [0, 255]."""
    c = color / 255
    linear = np.where(c <= 0.04045, c / 12.92, ((c + 0.055) / 1.055) ** 2.4)
    return float(linear @ np.array([0.2126, 0.7152, 0.0722]))


def data_uri(path: Path, kind: str = "image/png") -> str:
    """Encode a file as a data URI."""
    return f"data:{kind};base64,{base64.b64encode(path.read_bytes()).decode()}"


def image_uri(image: np.ndarray, photo: bool) -> str:
    """Encode an image, (H, W, 3) uint8 RGB, as a data URI: JPEG for photographs and PNG for label maps."""
    content = jpeg_bytes(image, 88) if photo else png_bytes(image)
    return f"data:image/{'jpeg' if photo else 'png'};base64,{base64.b64encode(content).decode()}"
