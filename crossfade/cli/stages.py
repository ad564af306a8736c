"""The commands that dvc.yaml runs: one function for each file in a project's stages/.

Each parses its options, reads the parameters that dvc.yaml declares for it, and calls the library. They import it only
then, because a stage with nothing to do should not wait for torch.
"""

import argparse
import ctypes
import os
import signal
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from crossfade.cli import command
from crossfade.cli.options import add_runtime, at_least, runtime_of
from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import read_json
from crossfade.pipeline.placeholders import leave_unused, note_training, renew_missing_notes
from crossfade.pipeline.running_stage import declared_keys, restore_outputs, running_stage, unchanged_parameters
from crossfade.pipeline.workspace import Workspace

if TYPE_CHECKING:
    from crossfade.pipeline.config.schema import Params
    from crossfade.training.config import Runtime

SECTIONS = {
    "data_set": ("data_sets",),
    "pair": ("pairs",),
    "network": ("networks",),
    "recipe": ("recipes", "continued"),
    "teacher": ("teachers",),
}
"""The options that name an entry of params.yaml, each with the sections that may have it."""

PR_SET_PDEATHSIG = 1
"""The prctl(2) option that sets the signal which a process receives when its parent dies."""


def stage(*names: str) -> Callable[[Callable[[argparse.Namespace], None]], Callable[[], None]]:
    """Turn a function of parsed options into a stage's command, which requires the options `names`."""
    return lambda work: lambda: run(lambda: work(_arguments(work.__doc__, names)))


@stage()
def versions(options: argparse.Namespace) -> None:
    """Check the project, and record what its results depend on besides params.yaml."""
    from crossfade.pipeline.config_check import check

    check(Workspace())  # a mistake anywhere ends the whole graph before its first real stage
    renew_missing_notes(Workspace())
    print(f"{Workspace().versions}: data sets, renderer, label spaces and initial weights")


@stage("data_set")
def download(options: argparse.Namespace) -> None:
    """Render a data set, or download, extract and index it."""
    from crossfade.labels.matches import counted
    from crossfade.pipeline.prepare import make_data_set

    config = _params(options).data_sets[options.data_set]
    manifest = make_data_set(Workspace(), options.data_set, config, options.workers)
    frames = sum(len(video.frames) for video in manifest.videos)
    clips = "" if frames == len(manifest.videos) else f" in {counted(len(manifest.videos), 'clip')}"
    print(f"{options.data_set}: {counted(frames, 'frame')}{clips}")


@stage("data_set")
def optical_flow(options: argparse.Namespace) -> None:
    """Estimate the optical flow of a data set."""
    from crossfade.core.device import choose_device
    from crossfade.data.estimate_optical_flow import estimate_data_set
    from crossfade.data.manifest import Manifest, are_stills

    config, folder = _params(options).optical_flow[options.data_set], Workspace().optical_flow(options.data_set)
    manifest = Manifest.load(Workspace().data(options.data_set))
    device = str(choose_device(options.device)) if config.estimator == "raft" else "cpu"  # the others use no GPU
    estimate_data_set(manifest, config, folder, options.workers, device)
    is_needed = config.estimator != "none" and not are_stills(manifest.videos)
    made = f"optical flow by {config.estimator}" if is_needed else "no optical flow is needed"
    print(f"{options.data_set}: {made}; wrote {folder}")


@stage("pair")
def index(options: argparse.Namespace) -> None:
    """Check both domains of a pair, and record their content."""
    from crossfade.pipeline.index import index_pair

    restore_outputs()  # only presets or extensions may have changed
    print(*index_pair(Workspace(), options.pair, _params(options).pairs[options.pair]), sep="\n")


@stage("pair", "network", "seed")
def pretrain(options: argparse.Namespace) -> None:
    """Train a network on the labeled source of a pair."""
    from crossfade.pipeline.train import pretrain

    folder = pretrain(Workspace(), _params(options), options.pair, options.network, options.seed, _runtime(options))
    print(f"wrote {folder}")


@stage("pair", "teacher", "seed")
def teach(options: argparse.Namespace) -> None:
    """Fit a teacher to the source and the target of a pair."""
    from crossfade.pipeline.teach import teach

    params = _params(options)
    restore_outputs(options.device)  # only its `vote` may have changed
    print(f"wrote {teach(Workspace(), params, options.pair, options.teacher, options.seed, _runtime(options))}")


@stage("pair", "teacher", "network", "seed")
def candidates(options: argparse.Namespace) -> None:
    """Store the probabilities of all who vote on the pseudo-labels, after training any further students."""
    names = options.pair, options.teacher, options.network, options.seed
    if _is_left_unused(options, Workspace().candidates(*names)):
        return
    from crossfade.pipeline.candidates import store_candidates

    params = _params(options)
    restore_outputs(options.device)  # another vote or another teacher needs no training
    print(f"wrote {store_candidates(Workspace(), params, *names, _runtime(options))}")


@stage("pair", "teacher", "network", "seed")
def label(options: argparse.Namespace) -> None:
    """Write a teacher's pseudo-labels of the target."""
    names = options.pair, options.teacher, options.network, options.seed
    if _is_left_unused(options, Workspace().pseudo_labels(*names)):
        return
    from crossfade.pipeline.label import label

    params = _params(options)
    restore_outputs(options.device)  # only labels that are stored apart may have changed
    print(f"wrote {label(Workspace(), params, *names, _runtime(options))}")


@stage("pair", "recipe", "seed")
def adapt(options: argparse.Namespace) -> None:
    """Train a recipe on a pair."""
    from crossfade.pipeline.train import adapt

    params, names = _params(options), (options.pair, options.recipe, options.seed)
    keep = restore_outputs(options.device) and _is_newer_than_its_start(params, *names)
    folder = adapt(Workspace(), params, *names, _runtime(options), keep)
    if options.recipe not in params.continued and os.environ.get("RANK", "0") == "0":
        note_training(Workspace(), *names)
    print(f"model: {folder}")


@stage("pair", "recipe", "seed")
def evaluate(options: argparse.Namespace) -> None:
    """Score a recipe's model on the target's evaluation split."""
    from crossfade.pipeline.evaluate import score

    params = _params(options, "recipes", "continued")  # DVC watches the recipe through its model
    keep = restore_outputs(options.device)
    print(score(Workspace(), params, options.pair, options.recipe, options.seed, options.device, keep))


@stage("pair")
def compare(options: argparse.Namespace) -> None:
    """Compare all recipes of a pair."""
    from crossfade.pipeline.compare import compare_pair, record_report
    from crossfade.pipeline.engines.mlflow_link import print_verdict

    params = _params(options)
    folder = compare_pair(Workspace(), params, options.pair)
    record_report(Workspace(), params, options.pair)
    print(f"report: {folder}/index.html")
    print_verdict(options.pair)


def run(work: Callable[[], None]) -> None:
    """Run a stage; a UserError ends it with a one-line message and exit status 2, without a traceback.

    A killed DVC process leaves its stage running, so on Linux the stage asks for SIGTERM when its parent dies.
    """
    if "DVC_STAGE" in os.environ and sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    if status := command.run(unchanged_parameters()(work), "error"):
        sys.exit(status)


def _arguments(description: str | None, names: Sequence[str]) -> argparse.Namespace:
    """Parse the required options `names`, and those that change no result; without any, the stage's `meta` has them."""
    parser = argparse.ArgumentParser(description=description)
    flags = {name: f"--{name.replace('_', '-')}" for name in names}
    for name, flag in flags.items():
        parser.add_argument(flag, required=True, type=at_least(0) if name == "seed" else str)
    add_runtime(parser)
    parser.add_argument("--compile", action="store_true", default=None, help="torch.compile any training")
    parser.add_argument("--figure-every", type=at_least(0), default=100, help="steps between logged images; 0: none")
    parser.add_argument(
        "--checkpoint-every",
        type=at_least(1),
        default=100,
        help="steps between checkpoints; from 100 on, costly ones are written less often",
    )
    meta = getattr(running_stage(), "meta", None) or {}
    return parser.parse_args(sys.argv[1:] or [f"{flag}={meta[name]}" for name, flag in flags.items() if name in meta])


def _runtime(options: argparse.Namespace) -> "Runtime":
    return replace(
        runtime_of(options),
        compile=options.compile,
        figure_every=options.figure_every,
        checkpoint_every=options.checkpoint_every,
    )


def _params(options: argparse.Namespace, *undeclared: str) -> "Params":
    """Validate params.yaml, and return what dvc.yaml declares of it, so that no stage reads what DVC does not watch.

    The sections `undeclared` are returned, too.

    Raises:
        UserError: the file is not valid, or it lacks an entry that an option names; or something has changed that DVC
            could not know of when it started this stage.
    """
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.unrecorded_results import remove_recorded
    from crossfade.pipeline.versions import update_versions

    declared = declared_keys()
    params = read_params(only=None if declared is None else [*declared, *undeclared])
    remove_recorded(Workspace())
    if update_versions(Workspace()) and running_stage() is not None:
        raise UserError(
            "the renderer, a label space, paths.yaml, the model that a network starts from or the use of a teacher has "
            "changed since artifacts/versions.json was written: that file is updated now, so start again to recompute "
            "everything that depends on it"
        )
    for option, sections in SECTIONS.items():
        name, known = vars(options).get(option), [each for key in sections for each in vars(params).get(key, ())]
        if name is not None and known and name not in known:
            raise unknown_name(f"{option} (--{option.replace('_', '-')})", name, known)
    return params


def _is_left_unused(options: argparse.Namespace, output: Path) -> bool:
    """Write a placeholder if DVC has started the stage for labels that no recipe learns from; say whether it has."""
    if running_stage() is None or read_json(Workspace().versions)["learned"][options.teacher][options.network]:
        return False
    leave_unused(output)
    print(f"nothing to do: no recipe of the network {options.network} learns from {options.teacher}")
    return True


def _is_newer_than_its_start(params: "Params", pair: str, name: str, seed: int) -> bool:
    """Tell whether a recipe's model was made after the one it comes from, which `dvc repro --force` makes anew."""
    from crossfade.training.tracking.provenance import read_run

    place = Workspace()
    if name in params.continued:
        start = place.model(pair, params.continued[name].start, seed)
    else:
        start = place.pretrained(pair, params.recipes[name].network, seed)
    earlier, later = (read_run(folder).get("finished") for folder in (start, place.model(pair, name, seed)))
    return earlier is not None and later is not None and bool(earlier <= later)
