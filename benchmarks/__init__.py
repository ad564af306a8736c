"""Accuracy, speed and ablations; README.md has the commands."""

from pathlib import Path

# Released commands name the modules of these folders directly, as in `python -m benchmarks.gpu`.
__path__ += [str(Path(__file__).with_name(folder)) for folder in ("speed", "ablations", "legacy")]
