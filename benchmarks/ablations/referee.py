"""The released name of `python -m benchmarks.ablations.vote`."""

import sys

from benchmarks.ablations.vote import main
from crossfade.cli.command import run

if __name__ == "__main__":
    sys.exit(run(main, "error"))
