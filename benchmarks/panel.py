"""Does a recipe help on every target? ``python -m benchmarks.panel [--out FILE] [--reference] [--seed N]``.

Adapts with every recipe of params.yaml to every pair, in one process and without DVC and MLflow, and appends a row for
each to a table, so that an interrupted call continues where it stopped, and rows of earlier start models stay. A row
holds the mIoU before and after, the class that lost most, and with --reference the change of the agreement with a
teacher, by which `crossfade promote` decides. Two more rows of each pair do harm on purpose: a training on the labels
of other frames, and the model that was adapted to another pair. Prints, for each recipe, its mean gain, its worst
target and its worst class. Meant for ``crossfade use panel``; further pairs with a labeled target can be added.
"""

import argparse
import csv
import os
import sys
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from crossfade.adaptation.promote import judge_on_pair
from crossfade.config.schema import Params, read_params
from crossfade.data.dataset import ClipDataset
from crossfade.data.images import read_label
from crossfade.errors import UserError
from crossfade.inference.enlarging import labels_at
from crossfade.io.files import atomic_path, write_png
from crossfade.methods.components.ema_teacher import OfflineConfig, TeacherConfig
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import load_model, read_description
from crossfade.models.shipped import model_path
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.offline import labeled_offline
from crossfade.pipeline.train import adapt, train_recipe
from crossfade.pipeline.workspace import Workspace
from crossfade.training.config import Runtime

TABLE = Path("panel.csv")
KEY = ("model", "pair", "recipe", "seed")
"""`model` is the beginning of the hash of the weights that training starts from; rows of earlier ones stay."""
WRONG_TARGET, SHUFFLED = "wrong_target", "shuffled_labels"
"""The names of the rows of models that were adapted to another pair, or with the pseudo labels of other frames."""
Row = dict[str, str]


def measure(
    workspace: Workspace, params: Params, seed: int, table: Path, workers: int, reference: bool = False
) -> None:
    """Append the rows that the table lacks; with `reference`, the models are also compared with a teacher."""
    known = {tuple(row[key] for key in KEY) for row in read(table)}
    recipes = [name for name in params.recipe_names if name != "source_only"]
    runtime = Runtime(device="cpu", figure_every=0)

    def add(pair_name: str, recipe: str, network: str, adapted: Callable[[], Path]) -> None:
        key = (weights_of(params.networks[network].start, workspace), pair_name, recipe, str(seed))
        if key in known:
            return
        folder = adapted()
        pair = DomainPair.open(workspace, pair_name, params)
        before, after = load_model(workspace.pretrained(pair_name, network, seed)), load_model(folder)
        row = dict(zip(KEY, key, strict=True)) | _accuracy(pair, before.network, after.network)
        agreement = f"{judge_on_pair(pair, params, seed, before, after).gain:.2f}" if reference else ""
        append(table, row | {"agreement": agreement})

    for pair_name in params.pairs:
        for recipe in recipes:
            train = partial(train_recipe, workspace, params, pair_name, recipe, seed, runtime, workers)
            add(pair_name, recipe, params.recipe(recipe).network, train)
        shuffled = partial(_train_on_shuffled, workspace, params, pair_name, seed, runtime)
        add(pair_name, SHUFFLED, params.recipes["self_training"].network, shuffled)
    pairs = list(params.pairs)
    for adapted_to, pair_name in zip(pairs, pairs[1:] + pairs[:1], strict=True):
        folder = workspace.model(adapted_to, "self_training", seed)
        if folder.is_dir() and adapted_to != pair_name:
            add(pair_name, WRONG_TARGET, params.recipes["self_training"].network, partial(Path, folder))


def _train_on_shuffled(workspace: Workspace, params: Params, pair_name: str, seed: int, runtime: Runtime) -> Path:
    """Train `self_training` on the start model's labels, each of which belongs to a frame half of the target away."""
    recipe, pair = params.recipes["self_training"], DomainPair.open(workspace, pair_name, params)
    start = load_model(workspace.pretrained(pair_name, recipe.network, seed)).network
    folder = workspace.checkpoints(SHUFFLED, pair_name).absolute()
    once = OfflineConfig(scales=(1.0,), spatial_prior=0.0, frames=10**6)
    videos = labeled_offline(start, pair.target, once, folder / "in_order").videos
    frames = [frame for video in videos for frame in video.frames]
    for k, frame in enumerate(frames):
        other = frames[(k + len(frames) // 2) % len(frames)]
        name = Path(frame.image.replace(".zip!", "/")).with_suffix(".png")
        write_png(folder / "shuffled" / name, read_label(Path(), str(other.label)))
    teacher = TeacherConfig(kind="labels", folder=str(folder / "shuffled"))
    method = recipe.method.model_copy(update={"teacher": teacher})
    recipes = {SHUFFLED: recipe.model_copy(update={"method": method})}
    return adapt(workspace, params.model_copy(update={"recipes": recipes}), pair_name, SHUFFLED, seed, runtime)


def weights_of(start: str | None, workspace: Workspace) -> str:
    """The first eight digits of the hash of a start model's weights; "imagenet" without one."""
    if start is None:
        return "imagenet"
    return str(read_description(model_path(start, workspace.root))["weights"]["sha256"])[:8]


def _accuracy(pair: DomainPair, start: VideoNetwork, adapted: VideoNetwork) -> Row:
    """mIoU of both networks on the labeled frames of the evaluation split, and the class that lost most, in points."""
    clips = ClipDataset(pair.evaluation, labels=True)
    matrices = [ConfusionMatrix(len(pair.classes)) for _ in range(2)]
    for k in range(len(clips)):
        clip = clips[k]
        for network, matrix in zip((start, adapted), matrices, strict=True):
            logits = network.frame(clip.now).logits.detach()
            matrix.update(labels_at(logits, pair.evaluation.size, network.align_corners), clip.labels_now)
    before, after = (100 * matrix.iou() for matrix in matrices)
    changes = {
        name: float(change) for name, change in zip(pair.classes, after - before, strict=True) if change == change
    }
    worst = min(changes, key=lambda name: changes[name])
    return {
        "miou_start": f"{100 * matrices[0].miou():.2f}",
        "miou": f"{100 * matrices[1].miou():.2f}",
        "worst_class": worst,
        "worst_change": f"{changes[worst]:.2f}",
    }


def read(table: Path) -> list[Row]:
    """The rows of a table; none if it does not exist."""
    if not table.is_file():
        return []
    with table.open(newline="", encoding="utf-8") as file:
        return list(csv.DictReader(file))


def append(table: Path, row: Mapping[str, str]) -> None:
    """Append a row to a table, which gets the columns that it lacks."""
    rows = [*read(table), row]
    with atomic_path(table) as temporary, temporary.open("w", newline="", encoding="utf-8") as file:
        writer = csv.DictWriter(file, list({**rows[0], **row}), lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)


def gain(row: Row) -> float:
    """mIoU after minus before, in points."""
    return float(row["miou"]) - float(row["miou_start"])


def summary(rows: Sequence[Row]) -> str:
    """A Markdown table with a line for each recipe."""
    recipes: dict[str, list[Row]] = defaultdict(list)
    for row in rows:
        recipes[row["recipe"]].append(row)
    lines = ["| recipe | targets | mean gain | worst target | worst class |", "|---|---:|---:|---:|---:|"]
    for recipe, own in recipes.items():
        worst, falls = min(own, key=gain), min(own, key=lambda row: float(row["worst_change"]))
        lines.append(
            f"| {recipe} | {len({row['pair'] for row in own})} | {sum(map(gain, own)) / len(own):+.1f} "
            f"| {gain(worst):+.1f} ({worst['pair']}) "
            f"| {float(falls['worst_change']):+.1f} ({falls['worst_class']}, {falls['pair']}) |"
        )
    return "\n".join(lines)


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure what the table lacks, and print the summary."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--out", type=Path, default=TABLE, help="the table; default: panel.csv")
    parser.add_argument("--reference", action="store_true", help="compare the models with a teacher, too")
    parser.add_argument("--seed", type=int, default=0, help="seed of the trainings; default: 0")
    parser.add_argument("--workers", type=int, default=os.cpu_count() or 1, help="processes that render")
    options = parser.parse_args(arguments)
    workspace = Workspace(Path.cwd())
    try:
        measure(workspace, read_params(), options.seed, options.out, options.workers, options.reference)
    except UserError as error:
        print(f"benchmarks.panel: {error}", file=sys.stderr)
        return 2
    rows = read(options.out)
    print(summary([row for row in rows if row["model"] == rows[-1]["model"]]))
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
