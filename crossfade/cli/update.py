"""`crossfade update`: bring the files of a project up to date with the installed version of crossfade."""

import argparse
from collections.abc import Sequence
from pathlib import Path


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade update`: there are none."""


def main(options: argparse.Namespace) -> int:
    """Update the project in the current folder, and print what changed and what to do next."""
    from crossfade.core.migrations.lock import add_versions
    from crossfade.core.migrations.results import WORK, upgrade_result
    from crossfade.pipeline.config.project import OLD_PARAMS, update_project
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    if Path(WORK).is_dir() and not Path("dvc.yaml").is_file():
        upgrade_result(Path())
        print("this result of crossfade adapt is up to date; it becomes a project when you adapt into it again")
        return 0
    update = update_project(Path())
    if OLD_PARAMS in update.written:
        print(f"params.yaml could not keep all of its comments: {OLD_PARAMS} has them")
    many, few = f"{len(update.written)} files", " and ".join(update.written)
    written = f"updated {few if len(update.written) < 3 else many}" if update.written else "every file was up to date"
    kept = f", kept {', '.join(update.kept)} as you have changed {_pronoun(update.kept)}" if update.kept else ""
    compare = f"merge what you need from {', '.join(update.beside)}, delete {_pronoun(update.beside)}, and "
    print(f"{written}{kept}: {compare if update.beside else ''}type crossfade run")
    update_versions(Workspace())
    add_versions(Path(), Workspace().versions)
    return 0


def _pronoun(files: Sequence[str]) -> str:
    return "it" if len(files) == 1 else "them"
