"""Compare all recipes of params.yaml on a domain pair."""

from dataclasses import replace
from pathlib import Path

from crossfade.config.published import read_published
from crossfade.config.schema import Params
from crossfade.io.files import atomic_path
from crossfade.pipeline.workspace import Workspace
from crossfade.report import Comparison, print_table, read_results, write_report
from crossfade.tracking.mlflow import tracked_run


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
    return replace(comparison, size=pair.size)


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
    rows = [f"{name},{100 * value.mean:.2f}" if value.seeds else f"{name}," for name, value in values.items()]
    with atomic_path(file) as temporary:
        temporary.write_text("\n".join(["recipe,percent", *rows, ""]), encoding="utf-8")


def record_report(name: str, folder: Path) -> None:
    """Upload the page and the figures of a pair's report to MLflow, as the run "comparison"."""
    with tracked_run(name, "comparison", True, {"stage": "compare", "pair": name}, {}) as run:
        run.tracker.file(folder / "index.html")
        for path in sorted(folder.glob("figures/*.png")):
            if not path.name.startswith("confusion-"):  # the run of each recipe has its own
                run.tracker.file(path, "figures")
