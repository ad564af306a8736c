"""What `make demo` runs: python -m demo.run FOLDER

It renders data, plans a project for them with the changes.yaml beside this file, runs the pipeline, and segments a
video before and after the adaptation. Run it again to resume, or after a change of the project's params.yaml.
"""

import subprocess
import sys
from contextlib import chdir
from pathlib import Path

import yaml

import crossfade as cf
from crossfade.cli.command import run
from crossfade.data import visualization
from crossfade.datasets.inspection import Side
from crossfade.media.video.writer import BROWSER_CODEC, VideoWriter
from crossfade.pipeline.adaptation.init_experiment import plan_experiment
from crossfade.pipeline.adaptation.plan import as_text
from crossfade.pipeline.best import verdict_text
from crossfade.pipeline.config.presets import merged
from crossfade.pipeline.config.project import create_project
from crossfade.pipeline.config.schema import read_params
from examples import render_belt

CHANGES = Path(__file__).absolute().with_name("changes.yaml")
PAIR, VIDEO = "belt", Path("before_after.mp4")
SHOWN = {"control": "trained in the simulator", "adapted": "adapted, without labels"}
UNPLANNED = "# The demo plans its experiment after it has rendered the data.\n"


def planned(data: Path) -> str:
    """Return the text of the experiment for the rendered data."""
    plan = yaml.safe_load(plan_experiment(Side(data / "sim"), Side(data / "footage"), None).plan.text)
    changes = yaml.safe_load(CHANGES.read_text())
    values = merged(plan | {"pairs": {PAIR: plan["pairs"]["own"]}}, changes)
    values["recipes"] = {name: values["recipes"][name] for name in changes["recipes"]}
    return as_text("Fruit on a conveyor belt, from a plain simulator to footage with textures and shadows", values)


def set_up(project: Path) -> None:
    """Make what is missing of the project. An edited params.yaml stays."""
    params = project / "params.yaml"
    if not params.is_file():
        create_project(project, text=UNPLANNED)
    if is_new := not (project / "data/belt.mp4").is_file():
        subprocess.run(["git", "init", "--quiet", project], check=True)  # DVC skips what an outer repository ignores
        (project / "paths.yaml").write_text("source: {root: data/sim}\ntarget: {root: data/footage}\n")
        render_belt.main(str(project / "data"), scored_clips=2, scored_frames=24)
    if is_new or params.read_text() == UNPLANNED:
        params.write_text(planned(project / "data"))


def write_video() -> None:
    """Show a video that no training has seen, as the control and the adapted model segment it."""
    models = [cf.load_model(f"{PAIR}/{name}/seed-{read_params().seeds[0]}") for name in SHOWN]
    titles, colors = ["footage", *SHOWN.values()], models[0].colors
    with VideoWriter(VIDEO, render_belt.RATE, BROWSER_CODEC) as writer:
        for found in zip(*(cf.predict(model, "data/belt.mp4", steady=True) for model in models), strict=True):
            painted = [visualization.overlay(each.frame, each.labels, colors, 0.75) for each in found]
            panels = visualization.strip([found[0].frame, *painted], titles)
            legend = visualization.legend(models[0].classes, colors, panels.shape[1])
            writer.add(visualization.stacked([panels, *legend]))


def main() -> int:
    """Run the demo in the folder that the command line names."""
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    project = Path(sys.argv[1])
    set_up(project)
    sys.stdout.flush()
    with chdir(project):
        if status := subprocess.run(["crossfade", "run"], check=False).returncode:
            return status
        write_video()
        print(f"\n{Path('artifacts/reports', PAIR, 'comparison.txt').read_text()}")
    print(f"video:   {project / VIDEO}")
    print(f"report:  {project}/artifacts/reports/{PAIR}/index.html")
    print("curves:  make ui")
    print(f"\n{verdict_text(cf.Workspace(project), PAIR)}")
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "demo"))
