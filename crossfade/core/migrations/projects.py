"""Support for projects of earlier releases, which run the current experiments with an older copy of dvc.yaml."""

from pathlib import Path

WITHOUT_TEACHERS = "dvc.yaml has no stages `teach` and `label`: add them with `crossfade update`"
"""The reason why such a project skips the recipes whose entry of `teachers` has to be fitted; its others run."""


def lacks_stage(root: Path, name: str) -> bool:
    """Return whether the project in `root` has a dvc.yaml without a stage, such as "teach"."""
    graph = root / "dvc.yaml"
    return graph.is_file() and f"stages.{name}".encode() not in graph.read_bytes()
