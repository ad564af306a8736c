"""The command of the panel."""

import argparse
import sys
from collections.abc import Sequence
from functools import partial
from statistics import fmean

from benchmarks import panel
from benchmarks.ablations.rules import ABLATIONS, ALL_RULES
from benchmarks.domain_sets import add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.panel.case import HALVES, Case
from benchmarks.panel.jobs import Job, jobs_of, run_all
from benchmarks.panel.rows import ROWS
from benchmarks.panel.vote import DEFAULT
from benchmarks.tables import print_changes, print_table, spread
from crossfade.cli.command import run
from crossfade.core.files import read_json
from crossfade.pipeline.config.students import ADAPTED, CONTROL

PANEL = ("city", "dirt", "corridor", "people", "rooms", "desk", "eyes", "mito")


def main(words: Sequence[str] | None = None) -> None:
    """Measure what the work folder lacks, and print the scores; UserError if a job has failed."""
    parser = argparse.ArgumentParser(description=panel.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--pairs", nargs="+", choices=[name for name in PAIRS if PAIRS[name].source], default=PANEL)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=[*ROWS][:4])
    parser.add_argument("--seeds", nargs="+", type=int, default=[0])
    parser.add_argument("--steps", type=int, help="as in `adapt`; give another --work with it")
    parser.add_argument("--workers", type=int, default=1, help="processes, which share the GPU if there is one")
    parser.add_argument("--vote", action="store_true", help="also count the vote without each of its rules")
    parser.add_argument("--rules", action="store_true", help="also fit the teacher without each of its rules")
    options = parser.parse_args(words)
    sets, work = find_sets(options), options.work.absolute()
    cases = [
        Case(name, sets[PAIRS[name].source], sets[PAIRS[name].target], work, options.steps) for name in options.pairs
    ]
    rows = [*dict.fromkeys([CONTROL, ADAPTED, *options.rows])]
    run_all({case.name: Job(partial(case.prepare, ROWS)) for case in cases}, options.workers)
    run_all({name: job for case in cases for name, job in jobs_of(case, rows, options.seeds).items()}, options.workers)
    for half in HALVES:
        print_scores(cases, rows, options.seeds, half)
    for case in cases:
        case.write_sheets(rows, options.seeds[0])
    if options.vote:
        run_all({case.name: Job(case.vote) for case in cases}, options.workers)
        print_changes("pseudo-labels", {case.name: case.vote() for case in cases}, DEFAULT)
    if options.rules:
        run_all({(c.name, rule): Job(partial(c.rule, rule)) for c in cases for rule in ABLATIONS}, options.workers)
        print_changes("teacher", {c.name: {rule: c.rule(rule) for rule in ABLATIONS} for c in cases}, ALL_RULES)


def print_scores(cases: Sequence[Case], rows: Sequence[str], seeds: Sequence[int], half: str) -> None:
    """Print the mIoU of each row on one half of the targets, and its mean gain over the control."""
    scores = {
        row: [[read_json(case.scores_file(row, seed))[half]["miou"] for seed in seeds] for case in cases]
        for row in rows
    }
    means = {row: fmean(map(fmean, each)) for row, each in scores.items()}
    lines = [[row, *map(spread, each), f"{means[row] - means[CONTROL]:+.1f}"] for row, each in scores.items()]
    print_table([f"{half} half", *(case.name for case in cases), "mean gain"], lines)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
