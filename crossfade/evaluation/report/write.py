"""Write the report of a pair from the metrics and evaluations of its runs."""

import csv
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_folder, read_json, write_json, write_png
from crossfade.core.results import VERDICT
from crossfade.core.tables import csv_table
from crossfade.data import visualization
from crossfade.data.label_space import LabelSpace
from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.report.comparison import ORACLE, Comparison, Recipe, Value
from crossfade.evaluation.report.details import GAP_FIGURE
from crossfade.evaluation.report.figures import gap_figure, read_clouds, save_figure, write_figures
from crossfade.evaluation.report.markdown import markdown
from crossfade.evaluation.report.page import PictureRow, Pictures, page
from crossfade.evaluation.report.speed_figure import SPEED_FIGURE, speed_caption, speed_figure
from crossfade.evaluation.report.tables import checkpoint_text
from crossfade.evaluation.report.terminal import table_text
from crossfade.evaluation.report.verdict import TO_LABEL, Verdict
from crossfade.evaluation.result import DIFFERENCES


def write_report(
    comparison: Comparison, evaluations: Path, folder: Path, label_space: LabelSpace, verdict: Verdict | None = None
) -> None:
    """Write comparison.md, .csv and .txt, figures/, strips/, videos/, index.html and the verdict of a pair.

    The folder appears whole or not at all, and replaces an earlier one. `evaluations` contains <recipe>/seed-<n>/, as
    `Evaluation.save` writes them.
    """
    shown = {r.name: evaluations / r.name / f"seed-{min(r.runs)}" for r in comparison.recipes}
    verdict = verdict or Verdict(None, [])
    comparison, disputed = replace(comparison, verdict=verdict.sentences), None
    with atomic_folder(folder) as temporary:
        _write_verdict(comparison, verdict, temporary)
        if verdict.disputed:
            write_png(temporary / DIFFERENCES, disputed := visualization.stacked([d.strip for d in verdict.disputed]))
        confusions = {r.name: _read_confusion(evaluations / r.name, r) for r in comparison.recipes}
        figures = write_figures(comparison, confusions, temporary / "figures") if comparison.recipes else []
        if (speed := speed_figure(comparison)) is not None:
            save_figure(speed, temporary / "figures" / SPEED_FIGURE)
            figures.insert(1, (SPEED_FIGURE, speed_caption(comparison)))
        rows = _read_picture_rows(shown, label_space)
        strips = _write_strips(rows, temporary / "strips")
        videos = _copy_videos(comparison, shown, temporary / "videos")
        painted = zip(label_space.classes, label_space.overlay_colors.tolist(), strict=True)
        colors = {name: (red, green, blue) for name, (red, green, blue) in painted}
        if clouds := read_clouds(comparison, shown):
            save_figure(gap_figure(clouds, list(label_space.classes), colors), temporary / "figures" / GAP_FIGURE)
            figures.append((GAP_FIGURE, "t-SNE of source and target features"))
        linked = [(f"figures/{name}", caption) for name, caption in figures if not name.startswith("confusion-")]
        (temporary / "comparison.md").write_text(markdown(comparison, [*linked, *strips]), encoding="utf-8")
        (temporary / "comparison.csv").write_text(csv_text(comparison), encoding="utf-8")
        (temporary / "comparison.txt").write_text(table_text(comparison), encoding="utf-8")
        differences = {name: _read_image(file) for name in shown if (file := shown[name] / DIFFERENCES).is_file()}
        pictures = Pictures(
            {name: temporary / "figures" / name for name, _ in figures}, rows, videos, colors, differences, disputed
        )
        (temporary / "index.html").write_text(page(comparison, pictures), encoding="utf-8")


def _write_verdict(comparison: Comparison, verdict: Verdict, folder: Path) -> None:
    best, found = comparison.recipe(verdict.best or ""), verdict.difference
    gain = {"gain": round(found.gain, 4), "margin": round(found.margin, 4), "answer": found.words} if found else {}
    seed = best and min(best.runs)  # the scores do not choose it
    write_json(folder / VERDICT, {"best": verdict.best, "seed": seed, **gain, "sentences": [*verdict.sentences]})
    for k, each in enumerate(verdict.disputed):
        (images := folder / TO_LABEL / "images").mkdir(parents=True, exist_ok=True)
        (images / f"{'abcdefgh'[k]}.jpg").write_bytes(each.jpeg)


def csv_text(comparison: Comparison) -> str:
    """Render comparison.csv: one row per recipe and seed, with fractions in [0, 1] and empty unknown values.

    Recipes without a result have one row with the reason in the column left_out.
    """
    header = ["pair", "recipe", "seed", *NUMBERS, "published_miou", "gap_closed", "optical_flow", "checkpoint"]
    header += [*(f"iou_{name}" for name in comparison.classes), "left_out", "control", "gain"]
    rows = [_csv_row(comparison, recipe, seed) for recipe in comparison.recipes for seed in sorted(recipe.runs)]
    rows += [{"recipe": recipe.name, "left_out": recipe.left_out} for recipe in comparison.left_out]
    return csv_table([header, *([comparison.pair, *map(row.get, header[1:])] for row in rows)])


def _csv_row(comparison: Comparison, recipe: Recipe, seed: int) -> dict[str, object]:
    metrics: Mapping[str, Any] = recipe.runs[seed]
    alone = Recipe(recipe.name, {seed: metrics})
    return {
        "recipe": recipe.name,
        "seed": seed,
        **{name: _format_number(number.read(metrics)) for name, number in NUMBERS.items()},
        "published_miou": _format_mean(comparison.published_miou(recipe)),
        "control": base.name if (base := comparison.control(recipe)) else "",
        "gain": _format_mean(comparison.gain(alone)),
        "gap_closed": _format_mean(comparison.gap_closed(alone)),
        "optical_flow": metrics["temporal_consistency"].get("optical_flow") or "",
        "checkpoint": checkpoint_text(alone),
        **{f"iou_{name}": _format_number(metrics["iou"].get(name)) for name in comparison.classes},
    }


def _format_mean(value: Value) -> str:
    return _format_number(value.mean if value.seeds else None)


def _format_number(value: float | None) -> str:
    return "" if value is None else f"{value:.6g}"


def _read_confusion(folder: Path, recipe: Recipe) -> np.ndarray:
    """Read a recipe's confusion matrices and sum them over the seeds: (K, K) int64."""
    total: np.ndarray | None = None
    for seed in sorted(recipe.runs):
        path = folder / f"seed-{seed}" / "confusion.csv"
        if not path.is_file():
            raise UserError(f"{path} is missing: evaluate the recipe '{recipe.name}' again (dvc repro)")
        with path.open(newline="", encoding="utf-8") as file:
            rows = list(csv.reader(file))[1:]
        try:
            counts = np.array([[int(cell) for cell in row[1:]] for row in rows])
        except ValueError as error:
            raise UserError(f"{path} is damaged ({error}): evaluate the recipe '{recipe.name}' again") from error
        total = counts if total is None else total + counts
    if total is None:
        raise ValueError(f"recipe {recipe.name} has no runs")
    return total


def _read_picture_rows(folders: dict[str, Path], space: LabelSpace) -> list[PictureRow]:
    """Collect the sample frames, each with its image, its label and every recipe's prediction (lowest seed)."""
    rows: dict[str, dict[str, np.ndarray]] = {}
    for recipe, folder in folders.items():
        for strip in read_json(folder / "index.json")["strips"]:
            panels = rows.setdefault(strip["name"], {})
            for caption in ("frame", "truth", recipe):
                if caption not in panels and caption in strip["panels"]:
                    panel = _read_image(folder / strip["panels"][caption])
                    panels[caption] = panel if caption == "frame" else _in_overlay_colors(panel, space)
    return [PictureRow(name, panels) for name, panels in rows.items()]


def _in_overlay_colors(panel: np.ndarray, space: LabelSpace) -> np.ndarray:
    """Give the legend's colors to a stored mask (H, W, 3), which may have those of the label images."""
    for stored, shown in zip(space.colors, space.overlay_colors, strict=True):
        if stored.tolist() not in space.overlay_colors.tolist():
            panel[(panel == stored).all(-1)] = shown
    return panel


def _write_strips(rows: Sequence[PictureRow], folder: Path) -> list[tuple[str, str]]:
    folder.mkdir()
    written = []
    for k, row in enumerate(rows):
        image = visualization.strip(list(row.panels.values()), list(row.panels))
        write_png(folder / f"{k:02d}.png", image)
        written.append((f"strips/{k:02d}.png", row.name))
    return written


def _copy_videos(comparison: Comparison, folders: dict[str, Path], target: Path) -> dict[str, Path]:
    """Copy the side-by-side videos, best recipe first; baseline and upper bound only if no other recipe has one."""
    ranked = sorted(comparison.recipes, key=lambda r: -(r.miou.mean if r.miou.seeds else 0.0))
    found = {r.name: folders[r.name] / "side_by_side.mp4" for r in ranked}
    found = {name: path for name, path in found.items() if path.is_file()}
    wanted = [name for name in found if name not in (*comparison.baselines, ORACLE)] or list(found)
    target.mkdir()
    return {name: Path(shutil.copyfile(found[name], target / f"{name}.mp4")) for name in wanted}


def _read_image(path: Path) -> np.ndarray:
    image = cv2.imread(str(path))
    if image is None:
        raise UserError(f"{path} is missing or damaged: evaluate the recipe again (dvc repro)")
    return cv2.cvtColor(image, cv2.COLOR_BGR2RGB)
