"""Compare all recipes of a domain pair → artifacts/reports/<pair>/."""

from crossfade.pipeline.compare import compare_pair, record_report
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run


def main() -> None:
    """Run the stage: `python -m stages.compare --pair NAME`."""
    options = arguments(__doc__ or "", "pair")
    folder = compare_pair(Workspace(), load(options), options.pair)
    record_report(options.pair, folder)
    print(f"report: {folder}/index.html")


if __name__ == "__main__":
    run(main)
