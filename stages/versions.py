"""Hash what results depend on besides params.yaml → artifacts/versions.json; complete paths.yaml."""

from crossfade.pipeline.config_check import check
from crossfade.pipeline.downloads import retry_downloads
from crossfade.pipeline.workspace import Workspace
from stages import run


def main() -> None:
    """Run the stage: `python -m stages.versions`."""
    workspace = Workspace()
    check(workspace)  # a mistake anywhere ends the whole graph before its first real stage
    retry_downloads(workspace)
    print(f"{workspace.versions}: data sets, renderer, label spaces and initial weights")


if __name__ == "__main__":
    run(main)
