"""Print every domain pair's comparison table and the paths of its report: ``python -m stages.show``."""

from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.report import print_table
from crossfade.pipeline.compare import read_comparison
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.workspace import Workspace
from stages import run


def main() -> None:
    """Print a table for each pair, followed by its report, figures and videos."""
    workspace, params = Workspace(), read_params()
    for name in params.pairs:
        comparison = read_comparison(workspace, params, name)
        print_table(comparison)
        report = workspace.report(name)
        print(f"page      {report}/index.html   (works offline)")
        folders = [f"{report}/{name}/" for name in ("figures", "strips") if (report / name).is_dir()]
        print(f"figures   {', '.join(folders)}")
        for video in sorted((report / "videos").glob("*.mp4")):
            print(f"video     {video}")
        for recipe in sorted(comparison.best(NUMBERS["miou"]))[:1]:
            print(f"use it    crossfade predict VIDEO --model {name}/{recipe}/seed-{params.seeds[0]} --out overlay.mp4")
    print("MLflow    mlflow ui   →  http://127.0.0.1:5000")


if __name__ == "__main__":
    run(main)
