"""Projects of earlier releases, which run today's experiments with their own copy of dvc.yaml."""

from pathlib import Path

WITHOUT_TEACHERS = "dvc.yaml has no stages `teach` and `label`: add them with `crossfade update`"
"""Why such a project leaves out the recipes that learn from an entry of `teachers`; its other recipes run."""


def lacks_teachers(root: Path) -> bool:
    """Whether the project in a folder has a graph, and that fits no teachers."""
    graph = root / "dvc.yaml"
    return graph.is_file() and b"stages.teach" not in graph.read_bytes()
