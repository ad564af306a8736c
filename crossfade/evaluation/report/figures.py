"""Draw the figures of the report."""

import io
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import cv2
import numpy as np

from crossfade.core.files import atomic_path
from crossfade.core.spacing import evenly_spaced
from crossfade.evaluation.metrics.domain_gap import embed_in_plane
from crossfade.evaluation.report.comparison import BASELINE, ORACLE, Comparison

if TYPE_CHECKING:
    from matplotlib.figure import Figure
    from matplotlib.text import Annotation
    from matplotlib.transforms import Bbox


PALETTE = ("#3b6fb6", "#d9822b", "#2a9d7f", "#b5476b", "#7a5ab5", "#8c7a2b", "#4aa3c7", "#6b6b6b")
GRAY = "#9aa3ad"
INK = "#20242c"
LABEL_POSITIONS = tuple(
    (across, along, x, y)
    for far in (4, 11, 18)
    for along, y in (("bottom", far), ("top", -far))
    for across, x in (("left", 5), ("right", -5), ("center", 0))
)
"""Candidate positions of a point's label, best first: text alignment and offset in points."""
COLUMNS = 3
"""Number of panels per row in the figure of the domain gap."""
MAX_TSNE_POINTS = 250
"""Number of feature vectors per domain in one t-SNE panel; more take longer and are no clearer."""
DOMAINS = ("source", "target")


def color_of(comparison: Comparison) -> dict[str, str]:
    """Assign each recipe the color that it has in all figures: gray for a baseline, dark for the oracle."""
    contenders = [r.name for r in comparison.recipes if r.name not in (*comparison.baselines, ORACLE)]
    colors = {name: PALETTE[k % len(PALETTE)] for k, name in enumerate(contenders)}
    return dict.fromkeys(comparison.baselines, GRAY) | {ORACLE: INK} | colors


def miou_figure(comparison: Comparison) -> "Figure":
    """Draw mIoU by recipe as bars, with whiskers for the standard deviation and a dot for each seed."""
    figure, axes = new_figure(5.6, max(3.4, 0.9 + 0.5 * len(comparison.recipes)))
    colors = color_of(comparison)
    values = [r.miou for r in comparison.recipes]
    reach = max([v.mean + (v.spread or 0) for v in values if v.seeds] or [1.0]) * 100
    for row, (recipe, value) in enumerate(zip(comparison.recipes, values, strict=True)):
        axes.barh(row, value.mean * 100, height=0.62, color=colors[recipe.name], alpha=0.85, zorder=2)
        seeds = [m["miou"] * 100 for m in recipe.runs.values() if m["miou"] is not None]
        end = max([value.mean * 100, *seeds])
        if value.spread is not None:
            axes.errorbar(value.mean * 100, row, xerr=value.spread * 100, color=INK, capsize=3, lw=1.2, zorder=4)
            axes.plot(seeds, [row] * len(seeds), "o", ms=3.5, mfc="white", mec=INK, mew=0.8, zorder=3)
            end = max(end, (value.mean + value.spread) * 100)
        axes.text(end + reach * 0.015, row, value.format(100), va="center", fontsize=9, color=INK)
    axes.set_yticks(range(len(values)), [r.name for r in comparison.recipes])
    axes.set_ylim(len(values) - 0.5, -0.5)
    axes.set_xlim(0, reach * 1.18)
    axes.set_xlabel("mIoU, %")
    axes.grid(axis="x", color="#e6e9ed", zorder=0)
    axes.tick_params(axis="y", length=0)
    return figure


def classes_figure(comparison: Comparison) -> "Figure":
    """Draw IoU by class and recipe as a heat map."""
    names = comparison.classes
    table = np.array([[r.iou(name).mean * 100 for r in comparison.recipes] for name in names])
    figure, axes = new_figure(1.8 + 1.0 * len(comparison.recipes), 0.9 + 0.3 * len(names))
    axes.imshow(np.ma.masked_invalid(table), cmap="YlGnBu", vmin=0, vmax=100, aspect="auto")
    for (row, column), number in np.ndenumerate(table):
        known = np.isfinite(number)
        dark = known and number > 58
        words = f"{number:.0f}" if known else "–"
        axes.text(column, row, words, ha="center", va="center", fontsize=8.5, color="white" if dark else INK)
    axes.set_xticks(range(len(comparison.recipes)), [r.name for r in comparison.recipes], rotation=25, ha="right")
    axes.xaxis.set_ticks_position("bottom")
    axes.set_yticks(range(len(names)), names)
    axes.tick_params(length=0)
    for side in axes.spines.values():
        side.set_visible(False)
    return figure


def consistency_figure(comparison: Comparison) -> "Figure | None":
    """Draw mIoU against temporal consistency; None if consistency was not measured."""
    shown = [r for r in comparison.recipes if r.miou.seeds and r.value("temporal_consistency").seeds]
    if not shown:
        return None
    figure, axes = new_figure(6.4, min(8.0, max(3.4, 0.9 + 0.5 * len(shown))))
    colors = color_of(comparison)
    points = {r.name: (r.miou.mean * 100, r.value("temporal_consistency").mean * 100) for r in shown}
    spreads = {r.name: (100 * (r.miou.spread or 0), 100 * (r.value("temporal_consistency").spread or 0)) for r in shown}
    for name, (x, y) in points.items():
        across, along = spreads[name]
        axes.errorbar(x, y, along or None, across or None, "o", ms=7, color=colors[name], capsize=2, lw=1, zorder=3)
    axes.margins(0.2, 0.08)
    axes.set_xlabel("mIoU, %  (right is better)")
    flow = (comparison.optical_flow or "").replace("`", "")
    axes.set_ylabel(f"temporal consistency, %  (optical flow: {flow})")
    axes.grid(color="#e6e9ed", zorder=0)
    name_points(axes, points, spreads)
    return figure


def name_points(axes: Any, points: dict[str, tuple[float, float]], spreads: dict[str, tuple[float, float]]) -> None:
    """Label each point of a scatter plot where the text overlaps least with points, error bars and other labels.

    The limits of `axes` must be final. `spreads` are half the lengths of the error bars in x and y.
    """
    from matplotlib.transforms import Bbox

    axes.figure.draw_without_rendering()  # positions in pixels are known from here on
    taken = []
    for name, (x, y) in points.items():
        across, along = spreads[name]
        here, there = axes.transData.transform((x, y))
        right, high = axes.transData.transform((x + across, y + along)) - (here, there)
        for wide, tall in ((5, 5), (right, 1), (1, high)):  # the point and its whiskers
            taken.append(Bbox.from_extents(here - wide, there - tall, here + wide, there + tall))
    for name, point in points.items():
        words = axes.annotate(name, point, (0, 0), textcoords="offset points", fontsize=8, color=INK)
        best = min(LABEL_POSITIONS, key=lambda place: _overlap_area(_place_label(words, place), taken))
        taken.append(_place_label(words, best))


def _place_label(words: "Annotation", place: tuple[str, str, float, float]) -> "Bbox":
    """Move a label to one of `LABEL_POSITIONS`, and return its bounding box in pixels."""
    across, along, x, y = place
    words.set(ha=across, va=along)
    words.xyann = (x, y)
    return words.get_window_extent()


def _overlap_area(box: "Bbox", others: Sequence["Bbox"]) -> float:
    """Return the summed area, in square pixels, in which the other boxes overlap a box."""
    both = [box.intersection(box, other) for other in others]
    return sum(common.width * common.height for common in both if common is not None)


def confusion_figure(counts: np.ndarray, classes: list[str], title: str = "") -> "Figure":
    """Draw a row-normalized confusion matrix in percent (row = label); rows without pixels stay empty."""
    totals = counts.sum(1, keepdims=True)
    shares = np.where(totals > 0, counts / np.maximum(totals, 1), np.nan) * 100
    side = 1.6 + 0.42 * len(classes)
    figure, axes = new_figure(side + 0.4, side)
    axes.imshow(np.ma.masked_invalid(shares), cmap="Blues", vmin=0, vmax=100)
    for (row, column), share in np.ndenumerate(shares):
        if np.isfinite(share) and share >= 0.5:
            ink = "white" if share > 55 else INK
            axes.text(column, row, f"{share:.0f}", ha="center", va="center", fontsize=7.5, color=ink)
    axes.set_xticks(range(len(classes)), classes, rotation=45, ha="right", fontsize=8.5)
    axes.set_yticks(range(len(classes)), classes, fontsize=8.5)
    axes.set_xlabel("predicted")
    axes.set_ylabel("ground truth (% of its pixels)")
    axes.tick_params(length=0)
    if title:
        axes.set_title(title, fontsize=10, loc="left")
    return figure


@dataclass(frozen=True)
class Cloud:
    """The data of one t-SNE panel: one network's class features (N, D) in both domains, and the domain gap."""

    title: str
    source: np.ndarray
    target: np.ndarray
    source_classes: np.ndarray
    target_classes: np.ndarray
    gap: float | None = None

    @property
    def can_be_shown(self) -> bool:
        """Return whether there are enough vectors and dimensions for t-SNE."""
        return min(len(self.source), len(self.target)) > 2 and self.source.shape[1] > 1


def read_clouds(comparison: Comparison, folders: Mapping[str, Path]) -> list[Cloud]:
    """Read the features of every network before adaptation and after each recipe.

    Recipes of one network share the panel before adaptation. With several networks, the titles of these panels name the
    network, or the recipes if an earlier version of the evaluation did not record the network. Recipes whose folder has
    no features.npz have no panel.
    """
    before: dict[str | bytes, tuple[list[str], Cloud]] = {}
    after: list[Cloud] = []
    for recipe in comparison.recipes:
        path = folders[recipe.name] / "features.npz"
        if not path.is_file():
            continue
        metrics = recipe.runs[min(recipe.runs)]
        with np.load(path) as arrays:
            first, adapted = (_read_cloud(arrays, metrics, when, recipe.name) for when in ("before", "after"))
        network = metrics.get("network") or first.target.tobytes()
        before.setdefault(network, ([], first))[0].append(recipe.name)
        if recipe.name != BASELINE:
            after.append(adapted)
    titled = []
    for network, (recipes, cloud) in before.items():
        owner = network if isinstance(network, str) else "network of " + ", ".join(recipes)
        titled.append(replace(cloud, title="before adaptation" if len(before) == 1 else f"before: {owner}"))
    return [cloud for cloud in [*titled, *after] if cloud.can_be_shown]


def _read_cloud(arrays: Mapping[str, np.ndarray], metrics: Mapping[str, Any], when: str, title: str) -> Cloud:
    parts = (arrays[f"{when}_{side}_{part}"] for part in ("vectors", "classes") for side in DOMAINS)
    source, target, source_classes, target_classes = (part[evenly_spaced(len(part), MAX_TSNE_POINTS)] for part in parts)
    return Cloud(title, source, target, source_classes, target_classes, metrics.get("domain_gap", {}).get(when))


def gap_figure(clouds: list[Cloud], classes: list[str], colors: Mapping[str, tuple[int, int, int]]) -> "Figure":
    """Draw a t-SNE panel for each set of class features, with circles for the source and triangles for the target."""
    from matplotlib.backends.backend_agg import FigureCanvasAgg
    from matplotlib.figure import Figure
    from matplotlib.lines import Line2D

    columns = min(COLUMNS, len(clouds))
    rows = math.ceil(len(clouds) / columns)
    figure = Figure(figsize=(3.6 * columns, 3.5 * rows + 0.8), layout="constrained")
    FigureCanvasAgg(figure)
    ink = np.array([colors[name] for name in classes]) / 255
    panels = figure.subplots(rows, columns, squeeze=False).ravel()
    for axes in panels[len(clouds) :]:
        axes.set_visible(False)
    for axes, cloud in zip(panels, clouds, strict=False):
        position = embed_in_plane(np.concatenate([cloud.source, cloud.target]).astype(np.float32))
        first, second = np.split(position, [len(cloud.source)])
        axes.scatter(*first.T, s=16, facecolors="none", edgecolors=ink[cloud.source_classes], linewidths=0.9)
        axes.scatter(*second.T, s=15, marker="^", color=ink[cloud.target_classes], edgecolors=INK, linewidths=0.25)
        title = cloud.title if cloud.gap is None else f"{cloud.title}: gap {cloud.gap:.2f}"
        axes.set_title(title, fontsize=10, loc="left", color=INK)
        axes.set_xticks([])
        axes.set_yticks([])
        for side in axes.spines.values():
            side.set_color("#d5dae0")
    used = sorted({int(k) for cloud in clouds for k in (*cloud.source_classes, *cloud.target_classes)})
    marks = [
        Line2D([], [], ls="", marker="o", mfc="none", mec=INK, label="source"),
        Line2D([], [], ls="", marker="^", color=INK, label="target"),
        *(Line2D([], [], ls="", marker="s", color=ink[k], label=classes[k]) for k in used),
    ]
    figure.legend(handles=marks, loc="outside lower center", ncols=7, fontsize=8.5, frameon=False, handletextpad=0.2)
    return figure


def write_figures(comparison: Comparison, confusions: dict[str, np.ndarray], folder: Path) -> list[tuple[str, str]]:
    """Write every figure into `folder`, with the confusion matrices (K, K) of the recipes.

    Returns:
        (file name, caption) of each figure in the order of the report; none without labels, since all of them show
        accuracy.
    """
    if not comparison.scored:
        return []
    drawn: list[tuple[str, str, Figure | None]] = [
        ("miou.png", "mIoU by recipe: bar = mean over seeds, dots = seeds", miou_figure(comparison)),
        ("consistency.png", "mIoU against temporal consistency", consistency_figure(comparison)),
        ("classes.png", "IoU by class, %", classes_figure(comparison)),
    ]
    for name, counts in confusions.items():
        matrix = confusion_figure(counts, comparison.classes, name)
        drawn.append((f"confusion-{name}.png", f"Confusion matrix of {name}", matrix))
    written = []
    for file, caption, figure in drawn:
        if figure is not None:
            save_figure(figure, folder / file)
            written.append((file, caption))
    return written


def save_figure(figure: "Figure", path: Path) -> None:
    """Write a figure atomically as a PNG file."""
    with atomic_path(path) as temporary:
        figure.savefig(temporary, format="png", dpi=160, facecolor="white")


def figure_image(figure: "Figure") -> np.ndarray:
    """Render a figure as (H, W, 3) uint8 RGB."""
    content = io.BytesIO()
    figure.savefig(content, format="png", dpi=110, facecolor="white")
    image = np.asarray(cv2.imdecode(np.frombuffer(content.getvalue(), np.uint8), cv2.IMREAD_COLOR))
    return np.ascontiguousarray(image[..., ::-1])


def new_figure(width: float, height: float) -> "tuple[Figure, Any]":
    """Create a figure of the given size in inches, with one axes that has no top and right spines."""
    from matplotlib.backends.backend_agg import FigureCanvasAgg
    from matplotlib.figure import Figure

    figure = Figure(figsize=(width, height), layout="constrained")
    FigureCanvasAgg(figure)
    axes = figure.add_subplot()
    axes.spines[["top", "right"]].set_visible(False)
    for side in ("left", "bottom"):
        axes.spines[side].set_color("#b8bec6")
    axes.tick_params(colors=INK, labelsize=9)
    axes.xaxis.label.set_fontsize(9)
    axes.yaxis.label.set_fontsize(9)
    return figure, axes
