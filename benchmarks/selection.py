"""Model selection without labels: which checkpoint of a training would a label-free score have selected?

As a command: ``python -m benchmarks.selection --pair street --recipe stcl --seed 0 [--every 50] [--json FILE]`` trains
the recipe again, in a temporary folder and without MLflow, from the pipeline's earlier outputs. Every N steps it
evaluates a copy of the deployable network and prints its mIoU on the pair's evaluation split beside the label-free
scores; at the end, for each score, its rank correlation with the mIoU, the checkpoint it would select, and how far that
is below the best. The training itself is not affected: it ends with the same weights.
"""

import argparse
import dataclasses
import math
import os
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from crossfade.config.schema import Continued, Params, read_params
from crossfade.data.dataset import Domain
from crossfade.device import choose_device
from crossfade.errors import UserError, unknown_name
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.io.files import read_json, write_json
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.train import adapt
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.report.details import MIN_CORRELATION_RUNS, Ranking, rank
from crossfade.training.config import Runtime
from crossfade.training.diagnosis import DeployedModelProbe

NEVER = 1 << 40
"""Steps between checkpoints of a training that is never resumed."""

Metrics = Mapping[str, Any]


def checkpoints(
    workspace: Workspace, params: Params, pair: str, recipe: str, seed: int, every: int, device: str | None = None
) -> dict[int, Metrics]:
    """Train a recipe again and evaluate it every few steps; the workspace is not changed.

    Args:
        workspace: a workspace with the pipeline's outputs up to the recipe's training.
        params: the content of params.yaml.
        pair: name of the pair.
        recipe: name of the recipe.
        seed: seed of the training.
        every: steps between two evaluations; the last step is always evaluated.
        device: a torch device; None: a GPU if there is one.

    Returns:
        {steps done: metrics of the deployable network}, at least `MIN_CORRELATION_RUNS`.

    Raises:
        UserError: an input is missing, the checkpoints are too few, the target has no labels, or the method trains
            nothing.
    """
    domain = _labeled(workspace, params, pair)
    steps = params.training_of(recipe).steps
    if math.ceil(steps / every) < MIN_CORRELATION_RUNS:
        raise UserError(
            f"{steps} steps of '{recipe}' evaluated every {every} give {math.ceil(steps / every)} checkpoints, but a "
            f"rank correlation needs {MIN_CORRELATION_RUNS}: set --every to at most "
            f"{max(1, steps // MIN_CORRELATION_RUNS)}, or train longer"
        )
    found: dict[int, Metrics] = {}
    chosen = choose_device(device)

    def look(done: int, network: VideoNetwork) -> None:
        options = Options(strips=0, clip_frames=0)
        found[done] = evaluate(network, domain, checkpoint={}, device=chosen, options=options).metrics

    runtime = Runtime(device=device, probe=DeployedModelProbe(every, look), checkpoint_every=NEVER, figure_every=0)
    with _borrowed(workspace, params, pair, recipe, seed) as temporary:
        folder = adapt(temporary, params, pair, recipe, seed, runtime)
        if (folder / LEFT_OUT).is_file():
            raise UserError(f"recipe '{recipe}' is left out: {read_json(folder / LEFT_OUT)['reason']}")
    if not found:
        raise UserError(f"the method of recipe '{recipe}' trains no step: choose another recipe")
    return found


def ranked(found: Mapping[int, Metrics]) -> list[Ranking]:
    """How well each label-free score orders the checkpoints; see `rank`."""
    return rank([(f"step {done}", metrics) for done, metrics in found.items()])


def tables(found: Mapping[int, Metrics], rankings: Sequence[Ranking]) -> str:
    """The tables of checkpoints and of scores in Markdown."""
    lines = ["| step | mIoU % | TC % | entropy % | density |", "|---:|---:|---:|---:|---:|"]
    for done, m in found.items():
        free = m["label_free"]
        shares = (m["miou"], m["temporal_consistency"]["value"], free["entropy"])
        words = ("–" if share is None else f"{100 * share:.1f}" for share in shares)
        lines.append(f"| {done} | {' | '.join(words)} | {free['neighborhood_density']:.3f} |")
    last = _last_miou(found)
    lines += ["", "| label-free score | ρ with mIoU | selects | its mIoU % | lost: best | lost: last |"]
    lines.append("|---|---:|---|---:|---:|---:|")
    for r in rankings:
        rho = "–" if math.isnan(r.correlation) else f"{r.correlation:+.2f}"
        points = f"{100 * r.miou:.1f} | {100 * r.lost:.1f} | {100 * (last - r.miou):+.1f}"
        lines.append(f"| {r.score} | {rho} | {r.picked} | {points} |")
    lines += [
        "",
        f"ρ: Spearman's, over {len(found)} similar checkpoints of one training: a hint, not a proof.",
    ]
    lines.append("lost: mIoU points of the selected checkpoint below the best and the last one (−: above).")
    return "\n".join(lines)


def summary(found: Mapping[int, Metrics], rankings: Sequence[Ranking]) -> dict[str, Any]:
    """The content of both tables for a JSON file: fractions in [0, 1], None where unknown."""
    points = [
        {
            "step": done,
            "miou": m["miou"],
            "temporal_consistency": m["temporal_consistency"]["value"],
            **m["label_free"],
        }
        for done, m in found.items()
    ]
    last = _last_miou(found)
    scores = [
        dataclasses.asdict(r)
        | {"correlation": None if math.isnan(r.correlation) else r.correlation, "lost_to_last": last - r.miou}
        for r in rankings
    ]
    return {"checkpoints": points, "scores": scores}


def _last_miou(found: Mapping[int, Metrics]) -> float:
    return float(found[max(found)]["miou"])


def _labeled(workspace: Workspace, params: Params, pair: str) -> Domain:
    """The evaluation split of a pair's target.

    Raises:
        UserError: none of its frames has a label.
    """
    known = params.pairs[pair]
    domain = DomainPair.open(workspace, pair, params).evaluation
    if not any(frame.label for video in domain.videos for frame in video.frames):
        raise UserError(f"{known.target} has no labels in {known.evaluate_on}: they cannot be ranked by mIoU")
    return domain


@contextmanager
def _borrowed(workspace: Workspace, params: Params, pair: str, recipe: str, seed: int) -> Iterator[Workspace]:
    """A temporary workspace that links to the inputs of a training and receives its outputs."""
    with tempfile.TemporaryDirectory(prefix="crossfade-selection-") as name:
        root = Path(name)
        read = [workspace.artifacts / folder for folder in ("data", "optical_flow", "pairs", "pretrained")]
        known = params.recipe(recipe)
        if isinstance(known, Continued):
            read.append(workspace.model(pair, known.start, seed))
        for folder in read:
            link = root / folder.relative_to(workspace.root)
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(folder.resolve(), target_is_directory=True)
        yield Workspace(root)


def main() -> int:
    """Train, and print both tables."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pair", required=True, help="a pair of params.yaml whose target has labels")
    parser.add_argument("--recipe", required=True, help="a recipe of params.yaml")
    parser.add_argument("--seed", type=int, required=True, help="a seed that the pipeline has pretrained")
    parser.add_argument("--every", type=int, default=50, metavar="N", help="steps between checkpoints (default: 50)")
    parser.add_argument("--device", help="cpu, cuda; default: a GPU if any")
    parser.add_argument("--json", type=Path, help="also write both tables to this file")
    arguments = parser.parse_args()
    os.environ["CROSSFADE_TRACKING"] = "off"
    try:
        params = read_params()
        for what, known in (("pair", list(params.pairs)), ("recipe", params.recipe_names)):
            if vars(arguments)[what] not in known:
                raise unknown_name(what, vars(arguments)[what], known)
        if arguments.every < 1:
            raise UserError("--every is at least 1: the number of steps between two checkpoints")
        chosen = (arguments.pair, arguments.recipe, arguments.seed)
        found = checkpoints(Workspace(), params, *chosen, arguments.every, arguments.device)
    except UserError as error:
        print(f"selection: {error}", file=sys.stderr)
        return 2
    rankings = ranked(found)
    print(tables(found, rankings))
    if arguments.json:
        names = dict(zip(("pair", "recipe", "seed"), chosen, strict=True))
        write_json(arguments.json, names | summary(found, rankings))
    return 0


if __name__ == "__main__":
    sys.exit(main())
