"""Compare all recipes of params.yaml on a domain pair."""

from pathlib import Path

from crossfade.config.published import read_published
from crossfade.config.schema import Params
from crossfade.pipeline.workspace import Workspace
from crossfade.report import Comparison, print_table, read_results, write_report


def read_comparison(workspace: Workspace, params: Params, name: str) -> Comparison:
    """Read the results of all recipes of a pair; raises a UserError if some are missing or damaged."""
    pair = params.pairs[name]
    return read_results(
        name,
        workspace.pair_metrics(name),
        recipes=params.recipe_names,
        notes=pair.notes,
        title=" → ".join(pair.data_sets),
        seeds=params.seeds,
        published=read_published(pair.published),
    )


def compare_pair(workspace: Workspace, params: Params, name: str) -> Path:
    """Write a pair's report, print its table and return its folder; raises the errors of `read_comparison`."""
    comparison, folder = read_comparison(workspace, params, name), workspace.report(name)
    write_report(comparison, workspace.pair_evaluations(name), folder, params.pairs[name].space)
    print_table(comparison)
    return folder
