"""Draw mIoU against frames per second."""

import textwrap
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from crossfade.evaluation.report.comparison import Comparison, Recipe
from crossfade.evaluation.report.figures import GRAY, INK, color_of, new_figure

if TYPE_CHECKING:
    from matplotlib.figure import Figure

SPEED_FIGURE = "speed.png"
RATES = {
    "frames_per_second_with_both": "live, with decoding and optical flow",
    "frames_per_second_network": "the network alone",
}
"""The frame rates that the figure can show, best first. The first is unknown for a network on exact optical flow."""
LINE, GAP = 11.0, 16.0
"""The distance in points between two labels, and between a column of labels and its rightmost point."""


def speed_figure(comparison: Comparison) -> "Figure | None":
    """Draw one point for each recipe, the mean over its seeds; None if no recipe has both an mIoU and a frame rate."""
    from matplotlib.ticker import LogLocator, NullFormatter

    def having(rate: str) -> list[Recipe]:
        return [recipe for recipe in comparison.recipes if recipe.miou.seeds and recipe.value(rate).mean > 0]

    rate = max(RATES, key=lambda rate: len(having(rate)))  # the same for all points, so that they can be compared
    shown, colors = having(rate), color_of(comparison)
    if not shown:
        return None
    longest = max(len(recipe.name) for recipe in shown)
    figure, axes = new_figure(5.4 + 0.08 * longest, max(3.8, 1.5 + 0.22 * len(shown)))
    points = {recipe.name: (recipe.value(rate).mean, recipe.miou.mean * 100) for recipe in shown}
    for recipe in shown:
        spread = 100 * (recipe.miou.spread or 0) or None
        axes.errorbar(*points[recipe.name], spread, fmt="o", ms=7, color=colors[recipe.name], capsize=2, lw=1, zorder=3)
    rates = [x for x, _ in points.values()]
    # The wide margins keep the noise of the timing from looking like a difference.
    axes.set(xscale="log", xlim=(min(rates) / 1.6, max(rates) * 1.6), ylabel="mIoU, %")
    axes.xaxis.set_major_locator(LogLocator(subs=(1, 1.5, 2, 3, 5, 7) if max(rates) < 10 * min(rates) else (1, 2, 5)))
    axes.xaxis.set(major_formatter="{x:g}", minor_formatter=NullFormatter())
    axes.margins(y=0.12)
    axes.set_xlabel(f"frames per second: {RATES[rate]}")
    axes.grid(color="#e6e9ed", zorder=0)
    figure.supxlabel(textwrap.fill(speed_caption(comparison), 100), fontsize=7.5, color=INK, parse_math=False)
    _name_in_columns(axes, points, colors)
    return figure


def speed_caption(comparison: Comparison) -> str:
    """Say what the points are, and on which device and at which input size the speed was measured."""
    size = "" if comparison.size is None else " of {}×{} (height × width)".format(*comparison.size)
    own = "".join(f"The recipe {name} reads {h}×{w}. " for name, (h, w) in comparison.own_sizes.items())
    return (
        f"mIoU against speed, means over seeds. One frame{size} at a time, on {comparison.devices}. {own}"
        "Other work on the machine lowers the speed."
    )


def _name_in_columns(axes: Any, points: Mapping[str, tuple[float, float]], colors: Mapping[str, str]) -> None:
    """Label the points in a column to the right of each group of similar x, with a line from each label to its point.

    Recipes of one network are equally fast, so there is no room for their labels around the points themselves.
    """
    figure, line = axes.figure, {"arrowstyle": "-", "lw": 0.6, "shrinkA": 1, "shrinkB": 4, "relpos": (0, 0.5)}
    style = {"textcoords": "offset points", "va": "center", "fontsize": 8, "color": INK, "parse_math": False}
    labels = {
        name: axes.annotate(name, point, (0, 0), arrowprops=line | {"color": colors.get(name, GRAY)}, **style)
        for name, point in points.items()
    }
    figure.draw_without_rendering()
    figure.set_layout_engine("none")  # positions are final from here on
    scale = 72 / figure.dpi
    room = 2 * GAP + scale * max(label.get_window_extent().width for label in labels.values())
    left, right = axes.get_xlim()
    width = scale * axes.bbox.width
    last = max(x for x, _ in points.values())
    axes.set_xlim(left, max(right, left * (last / left) ** (width / (width - room))))
    places = {name: scale * axes.transData.transform(point) for name, point in points.items()}
    groups: list[list[str]] = []
    for name in sorted(places, key=lambda name: places[name][0]):
        if not groups or places[name][0] - places[groups[-1][-1]][0] > room:
            groups.append([])
        groups[-1].append(name)
    for group in groups:
        column, names = places[group[-1]][0] + GAP, sorted(group, key=lambda name: places[name][1])
        rows = _apart([places[name][1] for name in names], scale * axes.bbox.y0, scale * axes.bbox.y1)
        for name, row in zip(names, rows, strict=True):
            labels[name].xyann = (column - places[name][0], row - places[name][1])


def _apart(heights: Sequence[float], bottom: float, top: float) -> np.ndarray:
    """Move ascending heights until they are `LINE` apart, within the limits."""
    steps = LINE * np.arange(len(heights))
    rest = np.asarray(heights) - steps  # the labels are far enough apart wherever this ascends
    pushed_up, pushed_down = np.maximum.accumulate(rest), np.minimum.accumulate(rest[::-1])[::-1]
    return np.asarray(np.clip((pushed_up + pushed_down) / 2, bottom + LINE / 2, top - LINE / 2 - steps[-1]) + steps)
