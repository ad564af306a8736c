"""`crossfade update`: bring the files of a project up to date with the installed version of crossfade."""

import argparse
from collections.abc import Sequence
from pathlib import Path


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade update`: there are none."""


def main(options: argparse.Namespace) -> int:
    """Update the project in the current folder, and print what changed and what to do next."""
    from crossfade.pipeline.config.project import update_project
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    update = update_project(Path())
    update_versions(Workspace())
    many, few = f"{len(update.written)} files", " and ".join(update.written)
    written = f"updated {few if len(update.written) < 3 else many}" if update.written else "every file was up to date"
    kept = f", kept {', '.join(update.kept)} as you have changed {_pronoun(update.kept)}" if update.kept else ""
    compare = f"merge what you need from {', '.join(update.beside)}, delete {_pronoun(update.beside)}, and "
    print(f"{written}{kept}: {compare if update.beside else ''}type crossfade run")
    return 0


def _pronoun(files: Sequence[str]) -> str:
    return "it" if len(files) == 1 else "them"
