"""Translate each released command into calls of `benchmarks.accuracy`."""

import argparse
import os
import shlex
import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path

from benchmarks import accuracy
from benchmarks.domain_sets import add_arguments
from benchmarks.rows.table import BUNDLED
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.config.students import FROZEN, LITE
from crossfade.frozen.features import VARIABLE
from crossfade.io.files import read_json

DRIVES = {"0016E5": "street_day", "0001TP": "street_dusk", "CARLA": "street_carla"}
CASES = (
    "rooms", "drive", "car_parts", "underwater", "xiph", "tabletop", "desk", "cctv", "dusk", "crops_with_source",
    "aerial", "crops", "davis",
)  # fmt: skip
RENAMED = DRIVES | {
    "crops": "crops_by_names", "crops_with_source": "crops", "given": "adapted", "picked": "picked4", "even": "labels4",
    "whole": "five_frames no_interpolation",
}  # fmt: skip
STEPS = 300
"""Those of lite0's recipe, however long they take."""


def forward(command: Callable[[argparse.ArgumentParser], Iterator[str]]) -> int:
    """Run the calls that `command` yields after it has declared its options."""
    parser = argparse.ArgumentParser(description="This command runs rows of python -m benchmarks.accuracy.")
    add_arguments(parser)
    for call in command(parser):
        options, words = parser.parse_args(), call.split()
        for key in ("domains", "camvid", "carla", "car_parts", "work"):
            if path := getattr(options, key):
                words += [f"--{key.replace('_', '-')}", str(path)]
        print(f"this command now runs: python -m benchmarks.accuracy {shlex.join(words)}", file=sys.stderr)
        os.environ.setdefault(VARIABLE, str(options.work.absolute() / "features"))
        if status := run(partial(accuracy.main, words), "error"):
            return status
    return 0


def _present(names: Iterable[object]) -> str:
    return " ".join(RENAMED.get(name, name) for name in map(str, names))


def _choose(parser: argparse.ArgumentParser, option: str, *choices: str, first: int | None = None) -> None:
    parser.add_argument(option, nargs="*", choices=choices, default=choices[:first])


def adapt(parser: argparse.ArgumentParser) -> Iterator[str]:
    _choose(parser, "--drives", *DRIVES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--steps", type=int, default=STEPS)
    given = parser.parse_args()
    rows = "--rows street-lite0 teacher adapted --unseen"
    yield f"--pairs {_present(given.drives)} {rows} --seeds {_present(given.seeds)} --steps {given.steps}"


def adapt_parts(parser: argparse.ArgumentParser) -> Iterator[str]:
    _choose(parser, "--students", "whole", "no_source", "no_optical_flow")
    yield f"--pairs street_clip --rows street-lite0 {_present(parser.parse_args().students)} --unseen"


def adapt_labels(parser: argparse.ArgumentParser) -> Iterator[str]:
    _choose(parser, "--drives", *DRIVES, first=2)
    _choose(parser, "--variants", "picked", "even")
    parser.add_argument("--seed", type=int, default=0)
    given = parser.parse_args()
    rows = f"--rows adapted {_present(given.variants)}"
    yield f"--pairs {_present(given.drives)} {rows} --seeds {given.seed} --steps {STEPS}"


def baselines(parser: argparse.ArgumentParser) -> Iterator[str]:
    _choose(parser, "--cases", "streets", *CASES)
    cases = parser.parse_args().cases
    if "streets" in cases:
        yield f"--pairs {_present(DRIVES)} --rows {_present(BUNDLED)}"
    if others := _present(case for case in cases if case != "streets"):
        yield f"--pairs {others} --rows siglip control"


def domains(parser: argparse.ArgumentParser) -> Iterator[str]:
    _choose(parser, "--cases", *CASES)
    _choose(parser, "--students", FROZEN, LITE, first=1)
    _choose(parser, "--names", "given", "numbered", "shuffled")
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--tune", action="store_true")
    parser.add_argument("--before", type=Path, help="the work folder of another run, whose scores are listed")
    given = parser.parse_args()
    for student in given.students:
        more = f"--student {student}" + f" --steps {STEPS}" * (student == LITE) + " --tune" * given.tune
        yield f"--pairs {_present(given.cases)} --rows {_present(given.names)} --seeds {_present(given.seeds)} {more}"
    if given.before:
        stored = {file.stem: read_json(file) for file in sorted(given.before.glob("*.json"))}
        scores = {name: each.get("student", each).get("miou") for name, each in stored.items()}
        print_table(["before", "mIoU"], [[name, f"{miou:.1f}"] for name, miou in scores.items() if miou is not None])


def next_week(parser: argparse.ArgumentParser) -> Iterator[str]:
    parser.add_argument("--set", default="cctv")
    name = parser.parse_args().set
    yield f"--pairs {name}_half --rows adapted next_week --unseen"
    yield f"--pairs {name} --rows adapted"
