"""What `crossfade adapt` delivers with its defaults, beside what a user could do instead.

    python -m benchmarks.accuracy --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

The command adapts to the first half of a target, without labels. `crossfade predict` then segments the second half,
clips as video, and its masks are scored at the size of the labels. benchmarks/README.md describes the pairs and rows.
Several processes may share `--work` if they have other `--pairs`.
"""

import argparse
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import mean

from benchmarks.domain_sets import add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.rows.table import OF_DEFAULT_STUDENT, ROWS, result
from benchmarks.rows.trial import Result, Trial
from benchmarks.tables import print_table, spread
from crossfade.cli.command import run
from crossfade.core.errors import UserError
from crossfade.pipeline.adaptation.given import DEFAULT_MINUTES
from crossfade.pipeline.config.students import BUDGETS, STUDENTS, TUNED

SCORES = {"miou": "mIoU", "moving": "what moves", "tc": "TC", "boundary_iou": "boundary IoU"}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--pairs", nargs="+", choices=PAIRS, default=[*PAIRS])
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=[*ROWS][:4])
    parser.add_argument("--seeds", nargs="+", type=int, default=[0])
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--minutes", nargs="+", type=float, default=[DEFAULT_MINUTES], help="as in `adapt`")
    length.add_argument("--steps", type=int, help="as in `adapt`")
    parser.add_argument("--budget", choices=BUDGETS, default=BUDGETS[0], help="of `adapt`, whatever the device")
    parser.add_argument("--student", choices=STUDENTS, help="of `adapt`, in place of its default")
    parser.add_argument("--tune", action="store_true", help="score the first halves, to choose settings")
    parser.add_argument("--unseen", action="store_true", help="also score on other scenes, where a pair has some")
    parser.add_argument("--before", type=Path, help="a checkout of an earlier version, for the row of that name")
    options = parser.parse_args(words)
    for row in options.rows:
        if row in OF_DEFAULT_STUDENT and options.student not in (None, TUNED):
            raise UserError(f"this student does not have the row {row}: remove --student, or choose other --rows")
    options.work = options.work.absolute()
    sets = find_sets(options)
    for name in options.pairs:
        rows, lines = [row for row in options.rows if ROWS[row].suits(PAIRS[name])], {}
        for minutes in options.minutes:
            trials = [Trial(name, seed, minutes, sets, options) for seed in options.seeds]
            for row in rows:
                line = row if minutes == DEFAULT_MINUTES or row == "before" else f"{row}, --minutes {minutes:g}"
                lines[line] = [result(trial, row) for trial in trials]
                for other in PAIRS[name].unseen if options.unseen and ROWS[row].model else ():
                    lines[f"{line}, on {other}"] = [result(replace(trial, unseen=other), row) for trial in trials]
            trials[0].write_sheets(rows)
        _print(f"{name} (chose settings)" if PAIRS[name].tuned else name, trials[0].target.classes, lines)
        if others := [row for row in options.rows if row not in rows]:
            print(f"These rows do not apply to {name}: {', '.join(others)}.\n")
    return 0


def _print(title: str, classes: Sequence[str], lines: Mapping[str, Sequence[Result]]) -> None:
    """Print the scores, the seconds of both commands with the first seed, and the IoU by class."""
    keys, cells = [key for key in SCORES if any(key in runs[0] for runs in lines.values())], []
    for line, runs in lines.items():
        scores = (spread([each[key] for each in runs]) if all(key in each for each in runs) else "" for key in keys)
        times = (f"{runs[0][key]:.0f}" if key in runs[0] else "" for key in ("seconds", "predict_seconds"))
        by_class = zip(*(each["iou"] for each in runs), strict=True)
        cells.append([line, *scores, *times, *("–" if None in ious else f"{mean(ious):.0f}" for ious in by_class)])
    print_table([title, *(SCORES[key] for key in keys), "adapt, s", "predict, s", *classes], cells)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
