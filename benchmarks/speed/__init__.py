"""Run a benchmark of time or memory: python -m benchmarks.speed NAME [its arguments, or --help]"""

import argparse
import runpy
import sys
from collections.abc import Sequence
from unittest.mock import patch

BENCHMARKS = {
    "predict": "`crossfade predict` on one video: its speed, its profile and its memory",
    "realtime": "a network in each CPU runtime, in float and in int8",
    "live": "the delay and the dropped frames of a stream",
    "key_frames": "a model with DAVSS, by the interval of its key frames",
    "route": "the route from init to the scores by stage, beside an earlier version",
    "int8": "the frozen encoder in crossfade's int8, in torchao and in ONNX Runtime",
    "scale": "the disk and the memory of a pipeline at full size",
    "gpu": "the checks of `make gpu`",
    "step": "the host's own work in a step of the GPU's recipe, beside an earlier version",
    "run": "reading data, key frames and live video in one table, which needs no data set",
}
"""What each module measures."""


def main(words: Sequence[str] | None = None) -> None:
    listed = "\n".join(f"  {name:<13}{what}" for name, what in BENCHMARKS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=listed, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("name", choices=BENCHMARKS, metavar="NAME")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args(words)
    with patch.object(sys, "argv", [options.name, *options.arguments]):
        # As the main module, it can be found by the processes that it spawns.
        runpy.run_module(f"benchmarks.speed.{options.name}", run_name="__main__", alter_sys=True)
