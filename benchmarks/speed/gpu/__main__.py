"""Check and measure a GPU, without data and without a network connection: make gpu

It runs the default recipe at the GPU's sizes with short trainings, every method, a resumption, `predict` and the flow,
and compares results with the CPU's. On a CPU, all is of toy size, and the numbers mean nothing.
"""

import argparse
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Sequence
from contextlib import chdir, redirect_stdout
from pathlib import Path

import torch

from benchmarks.speed.gpu.checks import Checks
from benchmarks.speed.gpu.project import FULL, TOY, params_text
from benchmarks.speed.gpu.watch import watched
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.core.device import choose_device, device_name
from crossfade.core.errors import first_line

COLUMNS = ["check", "seconds", "ms a step", "GiB", "GPU busy, %", "result"]


def main(words: Sequence[str] | None = None) -> int:
    """Run the checks, print one table, and return 1 if any has failed."""
    parser = argparse.ArgumentParser("gpu", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--minutes", type=float, default=10.0, help="no check is begun after these; default: 10")
    parser.add_argument("--device", help="default: the GPU, if there is one")
    parser.add_argument("--toy", action="store_true", help="check at toy size on a GPU too")
    options = parser.parse_args(words)
    device, end = choose_device(options.device), time.monotonic() + 60 * options.minutes
    os.environ |= {"HF_HUB_OFFLINE": "1", "CROSSFADE_DEVICE": device.type}  # before the hub's client is imported
    scale, rows, failed = TOY if options.toy or device.type == "cpu" else FULL, [], 0
    with tempfile.TemporaryDirectory() as temporary, redirect_stdout(sys.stderr):
        text, random = params_text(scale)
        (folder := Path(temporary, "project")).mkdir()
        (folder / "params.yaml").write_text(text, encoding="utf-8")
        for name, check in Checks(folder, scale, device):
            if time.monotonic() >= end:
                rows.append([name, "", "", "", "", f"left out: {options.minutes:g} minutes are over"])
                continue
            try:
                with chdir(folder), watched(device) as watch:
                    found = check(watch)
                rows.append([name, *watch.cells(), found or "done"])
            except Exception as error:  # the other checks tell whether the device or this one is at fault
                traceback.print_exc()
                rows.append([name, "", "", "", "", f"FAILED: {first_line(error)}"])
                failed += 1
            print(*rows[-1], sep="  ", flush=True)
    print(f"{device_name(device)}, torch {torch.__version__}; random weights: {', '.join(random) or 'none'}\n")
    print_table(COLUMNS, rows)
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
