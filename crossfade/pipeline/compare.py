"""Compare all recipes of params.yaml on a domain pair."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from crossfade.core.files import atomic_path, read_note
from crossfade.core.markdown import sentence
from crossfade.core.migrations.results import WORK
from crossfade.core.tables import csv_table
from crossfade.evaluation.published import read_published
from crossfade.evaluation.report import Comparison, print_table, read_results, write_report
from crossfade.evaluation.report.comparison import BASELINE, ORACLE
from crossfade.evaluation.report.comparison import Recipe as Row
from crossfade.evaluation.report.figures import PALETTE
from crossfade.evaluation.report.verdict import judge
from crossfade.pipeline.best import read_verdict
from crossfade.pipeline.config.schema import Params, Recipe
from crossfade.pipeline.config.students import ADAPTED
from crossfade.pipeline.workspace import SCORED, Workspace
from crossfade.training.tracking.base import COLOR, NOTE, Tracker
from crossfade.training.tracking.mlflow import tracked_run

Speeds = Mapping[str, Mapping[str, Any]]
"""The `frames_per_second` of some recipes."""


def read_comparison(workspace: Workspace, params: Params, name: str, speeds: Speeds | None = None) -> Comparison:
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
        comparison.with_speeds(speeds or {}),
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


def compare_pair(workspace: Workspace, params: Params, name: str, speeds: Speeds | None = None) -> Path:
    """Write a pair's report with its verdict, print its table and return its folder; errors as in `read_comparison`."""
    comparison, folder = read_comparison(workspace, params, name, speeds), workspace.report(name)
    evaluations, space = workspace.pair_evaluations(name), params.pairs[name].space
    # A result of `adapt` holds the adapted model or the control, and keeps the continued ones beside it.
    never = [*params.continued] if (workspace.root / WORK).is_dir() else []
    verdict = judge(comparison, evaluations, space, _default(params, comparison), never)
    write_report(comparison, evaluations, folder, space, verdict)
    _write_plot(comparison, workspace.plot(name))
    print_table(comparison)
    return folder


def _default(params: Params, comparison: Comparison) -> str | None:
    """Name the recipe to ship unless another is clearly better; None if the labels alone have to choose."""
    names = [recipe.name for recipe in comparison.recipes if recipe.name != ORACLE]
    taught = [name for name in names if name in params.recipes and params.recipes[name].method.has_pseudo_labels]
    if ADAPTED in names or not names:
        return ADAPTED
    return taught[0] if len(taught) == 1 else None if comparison.scored else (taught or names)[-1]


def _write_plot(comparison: Comparison, file: Path) -> None:
    """Write each recipe's mean mIoU, or without labels its temporal consistency, for `dvc plots show`."""
    values = {r.name: r.value("miou" if comparison.scored else "temporal_consistency") for r in comparison.recipes}
    rows = [(name, f"{100 * value.mean:.2f}" if value.seeds else None) for name, value in values.items()]
    with atomic_path(file) as temporary:
        temporary.write_text(csv_table([("recipe", "percent"), *rows]), encoding="utf-8")


def record_report(workspace: Workspace, params: Params, name: str) -> None:
    """Upload a pair's report to MLflow as the run "comparison", and give each recipe's runs the gain and a color."""
    comparison, folder = read_comparison(workspace, params, name), workspace.report(name)
    verdict = read_verdict(workspace, name)
    description = "\n\n".join(map(sentence, verdict["sentences"]))
    with tracked_run(name, "comparison", True, {"stage": "compare", "pair": name, NOTE: description}, {}) as run:
        run.tracker.describe_experiment(description)
        for k, recipe in enumerate(comparison.recipes):
            _record_gains(run.tracker, comparison, recipe)
            for seed, metrics in recipe.runs.items():
                known = read_note(workspace.evaluation(name, recipe.name, seed) / SCORED) or {}
                gain = comparison.gain(replace(recipe, runs={seed: metrics}))
                is_control = comparison.scored and recipe.name in comparison.baselines
                scores = {"gain": round(100 * gain.mean, 2)} if gain.seeds else {"gain": 0.0} if is_control else {}
                tags = {COLOR: PALETTE[k % len(PALETTE)], NOTE: description}
                if known.get("mlflow_run"):
                    run.tracker.annotate(known["mlflow_run"], scores, tags)
        run.tracker.file(folder / "index.html")
        for path in sorted(folder.glob("figures/*.png")):
            if not path.name.startswith("confusion-"):  # the run of each recipe has its own
                run.tracker.file(path, "figures")


def _record_gains(tracker: Tracker, comparison: Comparison, recipe: Row) -> None:
    """Log a recipe's control, and the means over the seeds of its gain and of the gap that it closes."""
    if (control := comparison.control(recipe)) and comparison.gain(recipe).seeds:
        means = {"gain": comparison.gain(recipe), "gap_closed": comparison.gap_closed(recipe)}
        tracker.metrics({f"{key}/{recipe.name}": round(each.mean, 6) for key, each in means.items() if each.seeds})
        tracker.tags({f"control/{recipe.name}": control.name})
