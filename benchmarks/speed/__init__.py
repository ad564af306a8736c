"""Run a benchmark of time or memory: python -m benchmarks.speed NAME [its arguments, or --help]"""

import argparse
import runpy
import sys
from collections.abc import Sequence
from unittest.mock import patch

BENCHMARKS = {
    "predict": ("predict", "`crossfade predict` on one video: its speed, its profile and its memory"),
    "realtime": ("realtime", "a network in each CPU runtime, in float and in int8"),
    "footage": ("footage", "`crossfade predict` on labeled clips, with and without the memory"),
    "choices": ("choices", "mIoU against frames a second, for each student and runtime"),
    "live": ("live", "the delay and the dropped frames of a stream"),
    "key_frames": ("key_frames", "a model with DAVSS, by the interval of its key frames"),
    "adapt_speed": ("adapt_speed", "`crossfade adapt` step by step, and its teacher in each precision"),
    "route": ("route", "the README's route by stage, beside an earlier version"),
    "int8": ("int8", "the frozen encoder in crossfade's int8, in torchao and in ONNX Runtime"),
    "photos": ("photos", "`adapt` and `predict` for some photos, and for ten times as many"),
    "teaching": ("teaching", "the response times of the page on which a person corrects the teacher"),
    "data": ("run data", "reading frames, shards and manifests"),
    "fork_server": ("fork_server", "the start of a stage, with and without the fork server"),
    "scale": ("scale", "the disk and the memory of a pipeline at full size"),
    "gpu": ("gpu", "training and inference on a GPU"),
    "run": ("run", "data, key frames and live video in one table, which needs no data set"),
}
"""For each name: the module with its first arguments, and what it measures."""


def main(words: Sequence[str] | None = None) -> None:
    listed = "\n".join(f"  {name:<13}{what}" for name, (_, what) in BENCHMARKS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=listed, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("name", choices=BENCHMARKS, metavar="NAME")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args(words)
    module, *first = BENCHMARKS[options.name][0].split()
    with patch.object(sys, "argv", [module, *first, *options.arguments]):
        # As the main module, it can be found by the processes that it spawns.
        runpy.run_module(f"benchmarks.speed.{module}", run_name="__main__", alter_sys=True)
