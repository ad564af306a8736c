"""The command that builds the sets."""

import argparse
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks import build_sets
from benchmarks.build_sets.frames import write_set
from benchmarks.build_sets.sets import SETS, PublishedSet
from crossfade.cli.command import run
from crossfade.core.errors import UserError


def main(arguments: Sequence[str] | None = None) -> None:
    """Build the chosen sets that OUT lacks; UserError if a clone is missing or incomplete."""
    parser = argparse.ArgumentParser(description=build_sets.__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("clones", type=Path, metavar="CLONES", help="holds the repositories as <owner>/<name>")
    parser.add_argument("out", type=Path, metavar="OUT", help="gets a folder for each set; existing ones are kept")
    parser.add_argument("--sets", nargs="+", choices=list(SETS), default=list(SETS), help="default: all")
    options = parser.parse_args(arguments)
    needed = [SETS[name] for name in options.sets if not (options.out / name).exists()]
    if lacking := {
        _how_to_get(each, repository, options.clones)
        for each in needed
        for repository in (each.repository, *each.also)
        if not (options.clones / repository).is_dir()
    }:
        raise UserError("\n".join([f"not all repositories are in {options.clones}: get them with", *sorted(lacking)]))
    for name in options.sets:
        folder, chosen = options.out / name, SETS[name]
        if folder.exists():
            print(f"kept {folder}: delete it to build it again")
        else:
            write_set(folder, chosen.classes, chosen.frames(options.clones / chosen.repository), chosen.jpeg_quality)
            print(f"built {folder}")


def _how_to_get(published: PublishedSet, repository: str, clones: Path) -> str:
    folder = clones / repository
    if published.download is not None:
        return f"# unpack {published.download} in {folder}"
    depth = [] if published.reads_history else ["--depth", "1"]
    return shlex.join(["git", "clone", *depth, f"https://github.com/{repository}", str(folder)])


if __name__ == "__main__":
    sys.exit(run(main, "error"))
