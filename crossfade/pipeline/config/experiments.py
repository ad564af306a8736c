"""The built-in experiments, each of which is a complete params.yaml."""

from pathlib import Path

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.yaml_files import parse

FOLDER = Path(__file__).parent / "experiments"
DEFAULT = "street"
"""The experiment of a new project: it needs no data."""


def experiment_names() -> list[str]:
    """Return the sorted names of all built-in experiments."""
    return sorted(path.stem for path in FOLDER.glob("*.yaml"))


def experiment_text(name: str) -> str:
    """Return the text of an experiment's file; raises UserError for an unknown name."""
    if name not in experiment_names():
        raise unknown_name("experiment", name, experiment_names())
    return (FOLDER / f"{name}.yaml").read_text(encoding="utf-8")


def experiment_title(name: str) -> str:
    """Return an experiment's title, which is the first line of its file."""
    return experiment_text(name).splitlines()[0].removeprefix("# ")


def active_experiment(text: str) -> str | None:
    """Return the experiment whose values equal those of this params.yaml text (ignoring comments), or None."""
    values = parse(text)
    return next((name for name in experiment_names() if parse(experiment_text(name)) == values), None)


def check_replaceable(text: str, name: str) -> None:
    """Raise a UserError if replacing this params.yaml text by the experiment `name` would discard the user's edits.

    The text counts as edited unless its values equal those of a built-in experiment.
    """
    try:
        edited = active_experiment(text) is None
    except UserError:  # what cannot be parsed was edited, too
        edited = True
    if edited:
        raise UserError(
            f"params.yaml has been edited and would be replaced by the experiment '{name}': keep a copy under another "
            "name, or add --force (the old file is kept as params.yaml.bak)"
        )
