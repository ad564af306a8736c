"""Compare all recipes of params.yaml on a domain pair."""

import csv
from dataclasses import replace
from itertools import groupby
from pathlib import Path
from statistics import fmean

from crossfade.core.files import atomic_path
from crossfade.core.tables import csv_table
from crossfade.evaluation.published import read_published
from crossfade.evaluation.report import Comparison, print_table, read_results, write_report
from crossfade.evaluation.report.comparison import BASELINE
from crossfade.pipeline.config.schema import Params, Recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.tracking.base import Tracker
from crossfade.training.tracking.mlflow import tracked_run


def read_comparison(workspace: Workspace, params: Params, name: str) -> Comparison:
    """Read the results of all recipes of a pair; raises a UserError if some are missing or damaged."""
    pair = params.pairs[name]
    comparison = read_results(
        name,
        workspace.pair_metrics(name),
        recipes=params.recipe_names,
        notes=pair.notes,
        title=" → ".join(pair.data_sets),
        seeds=params.seeds,
        published=read_published(pair.published),
    )
    recipes = {key: params.recipe(key) for key in params.recipe_names}
    return replace(
        comparison,
        size=pair.size,
        own_sizes={key: recipe.size for key, recipe in params.continued.items() if recipe.size},
        controls={key: control for key, recipe in recipes.items() if (control := _control(params, recipe))},
        networks={key: recipe.network for key, recipe in recipes.items()},
    )


def _control(params: Params, recipe: Recipe) -> str | None:
    """Name a recipe's control, as `Recipe.control` describes it; the default control of a network is its own."""
    if named := recipe.control or (params.start_of(recipe) or recipe).control:
        return named
    peers = [name for name, other in params.recipes.items() if other.network == recipe.network]
    return BASELINE if BASELINE in peers else next((n for n in peers if is_unadapted(params.recipes[n])), None)


def is_unadapted(recipe: Recipe) -> bool:
    """Return whether a recipe learns from the source alone."""
    return recipe.method.is_source_only and recipe.train_labels is None and not recipe.fine_tuning


def compare_pair(workspace: Workspace, params: Params, name: str) -> Path:
    """Write a pair's report, print its table and return its folder; raises the errors of `read_comparison`."""
    comparison, folder = read_comparison(workspace, params, name), workspace.report(name)
    write_report(comparison, workspace.pair_evaluations(name), folder, params.pairs[name].space)
    _write_plot(comparison, workspace.plot(name))
    print_table(comparison)
    return folder


def _write_plot(comparison: Comparison, file: Path) -> None:
    """Write each recipe's mean mIoU, or without labels its temporal consistency, for `dvc plots show`."""
    values = {r.name: r.value("miou" if comparison.scored else "temporal_consistency") for r in comparison.recipes}
    rows = [(name, f"{100 * value.mean:.2f}" if value.seeds else None) for name, value in values.items()]
    with atomic_path(file) as temporary:
        temporary.write_text(csv_table([("recipe", "percent"), *rows]), encoding="utf-8")


def record_report(name: str, folder: Path) -> None:
    """Upload the gains, the page and the figures of a pair's report to MLflow, as the run "comparison"."""
    with tracked_run(name, "comparison", True, {"stage": "compare", "pair": name}, {}) as run:
        _record_gains(run.tracker, folder / "comparison.csv")
        run.tracker.file(folder / "index.html")
        for path in sorted(folder.glob("figures/*.png")):
            if not path.name.startswith("confusion-"):  # the run of each recipe has its own
                run.tracker.file(path, "figures")


def _record_gains(tracker: Tracker, table: Path) -> None:
    """Log each recipe's control, and the means over the seeds of its gain and of the gap that it closes."""
    rows = csv.DictReader(table.read_text(encoding="utf-8").splitlines())
    for recipe, group in groupby((row for row in rows if row.get("gain")), lambda row: row["recipe"]):
        seeds = [*group]
        known = {key: [float(row[key]) for row in seeds if row[key]] for key in ("gain", "gap_closed")}
        tracker.metrics({f"{key}/{recipe}": fmean(values) for key, values in known.items() if values})
        tracker.tags({f"control/{recipe}": seeds[0]["control"]})
