"""`crossfade init`: create a project, the folder in which an experiment is run."""

import argparse
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Literal

from crossfade.cli.options import Single, a_path, add_budget
from crossfade.core.errors import UserError

if TYPE_CHECKING:
    from crossfade.pipeline.adaptation.init_experiment import Experiment


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade init`."""
    parser.add_argument("folder", type=a_path, metavar="DIR", help="the folder to create")
    parser.add_argument("--experiment", default="street", metavar="NAME", help="its params.yaml (default: street)")
    parser.add_argument(
        "--from", type=a_path, dest="result", metavar="RESULT", help="take the recipe and data of a result of adapt"
    )
    own = parser.add_argument_group("data of your own, in place of --experiment")
    own.add_argument(
        "--source",
        type=a_path,
        action="append",
        metavar="DIR",
        help="labeled images, or also rendered-streets; repeat it for more",
    )
    own.add_argument(
        "--target", type=a_path, action=Single, metavar="DIR", help="images or videos to adapt to, which need no labels"
    )
    own.add_argument("--classes", type=a_path, metavar="FILE", help="the list of your classes (default: in --source)")
    own.add_argument(
        "--source-labels",
        action=Single,
        type=a_path,
        metavar="PATH",
        help="label images or a labeling tool's export, if not in --source",
    )
    own.add_argument(
        "--target-labels", type=a_path, action=Single, metavar="PATH", help="the same for the target, or none"
    )
    own.add_argument("--test", type=a_path, action=Single, metavar="DIR", help="labeled images or clips, only scored")
    own.add_argument(
        "--labels", type=a_path, action=Single, metavar="PATH", help="labels of a few target frames to train on"
    )
    own.add_argument(
        "--target-classes", metavar="FILE", help="the target's label mapping, if its ids differ from the source's"
    )
    own.add_argument("--lean", action="store_true", help="only the recipes `adapted` and `control`, without `stcl`")
    own.add_argument(
        "--recipe",
        action="append",
        metavar="NAME",
        help="add a method such as mic, tps or oracle, with the control's network and steps; repeat it for more",
    )
    own.add_argument(
        "--distill", action="store_true", help="add `distilled`, a small, fast network that learns from it"
    )
    own.add_argument("--memory", action="store_true", help="add `memory`, which is faster on video and less accurate")
    add_budget(own, "that of this machine")


def main(options: argparse.Namespace) -> int:
    """Write the project's files and print what was found in the data and which command comes next."""
    from crossfade.datasets.places import within_project
    from crossfade.pipeline.config.paths import FILE, Paths, write_paths
    from crossfade.pipeline.config.project import create_project
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    name, text, paths, own = options.experiment, None, Paths(), None
    if _uses_own_data(options):
        own = _plan(options)
        text, paths = own.plan.text, {key: within_project(each, options.folder) for key, each in own.plan.paths.items()}
    if options.result is not None:
        from crossfade.pipeline.adaptation.from_result import project_from

        files = project_from(options.result, options.folder)
    else:
        files = create_project(options.folder, name, text)
    if paths:
        write_paths(paths, options.folder / FILE)
    update_versions(Workspace(options.folder))
    is_own = text is not None or options.result is not None
    content = "for your data" if is_own else f"the experiment {name}"
    print(f"{options.folder}: {len(files)} files, params.yaml is {content}")
    if own is not None:
        from crossfade.core.files import write_png
        from crossfade.labels.overview import SHEET

        write_png(options.folder / SHEET, own.sheet)
        print(f"check the labels:     {options.folder / SHEET}")
    print(f"run it:               cd {quote(str(options.folder))} && crossfade run   (or: dvc repro)")
    if is_own:
        print("then compare runs:    crossfade compare   (or: mlflow ui)")
    else:
        print("choose another one:   crossfade use   (lists all experiments)")
    return 0


def _plan(options: argparse.Namespace) -> "Experiment":
    """Plan the experiment for the user's own data, check the labels, and print what was found."""
    from crossfade.core.device import choose_device
    from crossfade.datasets.given_labels import STREETS, names_streets, paths_of
    from crossfade.datasets.inspection import Side
    from crossfade.evaluation.label_check import check_domains
    from crossfade.pipeline.adaptation.init_experiment import plan_experiment
    from crossfade.pipeline.budget import fitting_budget
    from crossfade.pipeline.config.students import STCL
    from crossfade.pipeline.named_models import load_named_model

    labels: Path | Literal[False] | None = False if str(options.target_labels) == "none" else options.target_labels
    if not (folders := {each.resolve(): each for each in paths_of(options.source)}):
        raise UserError(f"--source names no folder: give one, or for {STREETS} alone, --experiment footage")
    first, *more = folders.values()
    source = Side(first, options.source_labels, more_roots=more)
    target = Side(options.target, labels, options.target_classes, options.labels, test=options.test)
    extras = {"distill": options.distill, "memory": options.memory, "streets": names_streets(options.source)}
    others = [*dict.fromkeys([STCL] * (not options.lean) + (options.recipe or []))]
    device = None if options.budget else choose_device()
    budget = options.budget if device is None else fitting_budget(device)
    own = plan_experiment(source, target, options.classes, budget, others, **extras)
    said = [*own.sentences]
    said += [] if device is None else [f"the budget {budget} suits this machine's {device}; --budget chooses the other"]
    if own.street_space is not None:
        said += check_domains(load_named_model("street-lite0"), own.street_space, own.source, own.assumed_target)
    print("\n".join(said), end="\n\n")
    return own


def _uses_own_data(options: argparse.Namespace) -> bool:
    """Tell whether the project is for data of the user's own; UserError for options that do not go together."""
    from crossfade.pipeline.config.experiments import DEFAULT

    keys = ("source", "target", "classes", "source_labels", "target_labels", "target_classes", "labels", "budget")
    given = any(getattr(options, key) for key in (*keys, "test", "lean", "recipe", "distill", "memory"))
    if options.result is not None and (given or options.experiment != DEFAULT):
        raise UserError(
            "--from takes all from the result: leave out the other options, and edit params.yaml afterwards"
        )
    if not given:
        return False
    if options.source is None or options.target is None:
        raise UserError(
            "your own data need two domains: give labeled images with --source, and the images or videos to adapt to "
            "with --target"
        )
    if options.experiment != DEFAULT:
        raise UserError("--experiment has data of its own: leave it out, or leave out --source and --target")
    return True
