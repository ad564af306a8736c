"""Checks of params.yaml and parts of `crossfade doctor` that were public functions in release 0.1.0."""

from collections.abc import Mapping
from pathlib import Path

from crossfade.config.schema import Params, _check_references
from crossfade.data.dataset import Domain
from crossfade.io.files import write_png
from crossfade.methods import Method
from crossfade.pipeline.doctor import Report, _build


def check_references(params: Params) -> None:
    """Check everything that involves more than one section; the first problem is a UserError."""
    _check_references(params)


def build_recipe(params: Params, name: str, classes: tuple[str, ...], domains: Mapping[str, Domain]) -> Method:
    """Build the network and the method of one recipe without pretrained weights, and check what the method reads.

    Args:
        params: params.yaml.
        name: one of its recipes.
        classes: names of the K classes.
        domains: as `dry_run` takes them.

    Raises:
        UserError: as its training would.
    """
    recipe = params.recipe(name)
    model = params.networks[recipe.network].model.model_copy(update={"temporal": params.temporal_of(recipe)})
    return _build(model.untrained(), recipe.method, params.training_of(name), classes, domains)


def write_sheet(report: Report, path: Path) -> bool:
    """Write the report's preview image as a PNG, and return whether it has one."""
    sheet = report.sheet()
    if sheet is None:
        return False
    write_png(path, sheet)
    return True
