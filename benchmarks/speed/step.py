"""What the host itself does in a step of the GPU's recipe, on the simulated device of the tests.

    python -m benchmarks.speed step --domains SETS --pairs city --work step --before CHECKOUT

`init --budget gpu` plans the sizes, and `step_of_checkout` measures. With `--before`, it also runs in that checkout.
"""

import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks.domain_sets import add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.speed.paired import CHECKOUT
from benchmarks.speed.route import write_inputs
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.core.files import read_json

INIT = "init {} --source sim --target footage --lean --budget gpu"


def main(words: Sequence[str] | None = None) -> None:
    """Print a table for each pair."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--pairs", nargs="+", choices=[k for k, pair in PAIRS.items() if pair.source], default=["belt"])
    parser.add_argument("--before", type=Path, help="a checkout of an earlier version")
    options = parser.parse_args(words)
    sets, checkouts = find_sets(options), ({"before": options.before} if options.before else {}) | {"now": CHECKOUT}
    for name in options.pairs:
        shutil.rmtree(folder := options.work.absolute() / name, ignore_errors=True)
        write_inputs(sets[PAIRS[name].source], sets[PAIRS[name].target], folder)
        found = {}
        for version, checkout in checkouts.items():
            variables = os.environ | {"PYTHONPATH": f"{checkout.resolve()}{os.pathsep}{CHECKOUT / 'tests'}"}
            program = ["-P", str(Path(__file__).with_name("step_of_checkout.py")), version]
            for command in (["-m", "crossfade.cli.main", *INIT.format(version).split()], program):
                subprocess.run([sys.executable, *command], cwd=folder, env=variables, stdout=sys.stderr, check=True)
            found[version] = read_json(folder / version / "step.json")
        print_table([name, *found], [[row, *(each[row] for each in found.values())] for row in found["now"]])


if __name__ == "__main__":
    sys.exit(run(main, "error"))
