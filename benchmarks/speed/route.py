"""The route from a source and footage to a scored control and adapted model, timed by stage.

    python -m benchmarks.speed route --domains SETS --pairs gates --work route --before CHECKOUT

The footage is the whole target, and the labels of its second half are scored. With `--before`, the same commands first
run in that checkout of an earlier version. A route that `--work` has finished is not repeated.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any

import psutil

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.speed.paired import CHECKOUT
from benchmarks.tables import kept, print_table
from crossfade.cli.command import run
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_png

INIT = "init mine --source sim --target footage --target-labels annotations --lean"
"""Without STCL, which would take most of the time, and with options that earlier versions have too."""
RENAMED = {"detail_stcl": "adapted", "detail_source": "control"}
"""What the recipes of a checkout up to 0.8.0 are called in the table."""


def write_inputs(source: LabeledSet, target: LabeledSet, folder: Path) -> None:
    """Write the three folders that `INIT` names."""
    (source.as_source(folder / "sim") / "classes.txt").write_text("".join(f"{name}\n" for name in target.classes))
    target.as_videos(folder / "footage")
    for image, label in target.second_half.pairs:
        write_png(folder / "annotations" / image.parent.name / f"{image.stem}.png", target.read_ids(label))


def steps(checkout: Path, folder: Path) -> Iterator[str]:
    """Run the route with the code of a checkout, and yield the name of each command or stage when it starts."""
    variables = os.environ | {"PYTHONPATH": str(checkout.resolve()), "PYTHONUNBUFFERED": "1"}
    for name, module, words, where in (
        ("init", "crossfade.cli.main", INIT, folder),
        ("DVC's start", "dvc", "repro", folder / "mine"),
    ):
        yield name
        command = [sys.executable, "-m", module, *words.split()]
        with subprocess.Popen(command, cwd=where, env=variables, stdout=subprocess.PIPE, text=True) as process:
            for line in process.stdout or ():
                print(line, end="", file=sys.stderr)
                if stage := re.match(r"Running stage '(\w+)", line):
                    yield stage[1]
        if process.returncode:
            raise UserError(f"`{words}` failed in {where}: see its output above")


def peak_memory(folder: Path, done: Event) -> float:
    """Return the most GiB that the processes in a folder hold together, until `done`; shared pages count once."""
    peak = 0
    while not done.wait(2):
        inside = [each for each in psutil.process_iter(["cwd"]) if Path(each.info["cwd"] or "").is_relative_to(folder)]
        with suppress(psutil.NoSuchProcess):  # a stage has just ended, so this moment has no peak
            peak = max(peak, sum(each.memory_full_info().pss for each in inside))
    return peak / 2**30


def measure(source: LabeledSet, target: LabeledSet, checkout: Path, folder: Path) -> dict[str, Any]:
    """Return the seconds of each step, the peak memory, and the mIoU of each recipe."""
    shutil.rmtree(folder, ignore_errors=True)  # an interrupted route would be timed in part
    write_inputs(source, target, folder)
    with ThreadPoolExecutor() as threads:
        peak = threads.submit(peak_memory, folder, done := Event())
        try:
            starts = [(name, time.perf_counter()) for name in steps(checkout, folder)]
        finally:
            done.set()
    seconds: dict[str, float] = Counter()
    for (name, start), end in zip(starts, [*(start for _, start in starts[1:]), time.perf_counter()], strict=True):
        seconds[name] += end - start
    files = sorted((folder / "mine/artifacts/scores/own").glob("*/seed-0.json"))
    scores = {RENAMED.get(file.parent.name, file.parent.name): read_json(file) for file in files}
    return {"seconds": seconds, "peak": peak.result(), "scores": scores}


def _print(pair: str, results: Mapping[str, Mapping[str, Any]]) -> None:
    columns = {
        version: {f"{name}, s": f"{seconds:.0f}" for name, seconds in result["seconds"].items()}
        | {"in all, s": f"{sum(result['seconds'].values()):.0f}", "peak memory, GiB": f"{result['peak']:.1f}"}
        | {f"mIoU of {recipe}": f"{100 * scores['miou']:.1f}" for recipe, scores in result["scores"].items() if scores}
        for version, result in results.items()
    }
    names = dict.fromkeys(name for column in columns.values() for name in column)
    print_table([pair, *columns], [[name, *(column.get(name, "") for column in columns.values())] for name in names])


def main(words: Sequence[str] | None = None) -> None:
    """Run the route for each pair and version, and print a table for each pair."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    with_source = {name: (pair.source, pair.target) for name, pair in PAIRS.items() if pair.source}
    parser.add_argument("--pairs", nargs="+", choices=with_source, default=["belt"])
    parser.add_argument("--before", type=Path, help="a checkout of an earlier version")
    options = parser.parse_args(words)
    if options.before and not (options.before / "crossfade/cli/main.py").is_file():
        raise UserError(f"{options.before} is not a checkout of crossfade: give another --before")
    sets, checkouts = find_sets(options), ({"before": options.before} if options.before else {}) | {"now": CHECKOUT}
    for pair in options.pairs:
        source, target = (sets[name] for name in with_source[pair])
        results = {}
        for version, checkout in checkouts.items():
            folder = options.work.absolute() / f"{pair}-{version}"
            results[version] = kept(folder.with_suffix(".json"), partial(measure, source, target, checkout, folder))
        _print(pair, results)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
