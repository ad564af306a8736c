"""Evaluate a trained model of a pair, and record metrics and pictures in files and in MLflow."""

import hashlib
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np
import torch

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.core.files import (
    DAMAGED_ZIP,
    atomic_folder,
    atomic_path,
    read_json,
    read_note,
    sha256,
    write_json,
    write_png,
)
from crossfade.core.progress import tracked
from crossfade.core.spacing import spread_evenly
from crossfade.core.versions import TRAINED_BY
from crossfade.data import visualization
from crossfade.data.dataset import Domain, fitted_size, frame_to_tensor, resize_labels
from crossfade.data.input_size import InputSize
from crossfade.data.manifest import Frame
from crossfade.evaluation.changes import COMPARED_FRAMES, Changes, describe, mean_consistency
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.evaluation.frames import COUNTS, write_samples
from crossfade.evaluation.keyframes import with_distances
from crossfade.evaluation.labeled_frames import LabeledFrames
from crossfade.evaluation.metrics.domain_gap import FOLDS, CategoryFeatures, domain_gap
from crossfade.evaluation.metrics.numbers import NUMBERS, SPEED_NUMBERS
from crossfade.evaluation.result import DIFFERENCES, Evaluation
from crossfade.evaluation.tradeoff import Tradeoff
from crossfade.models.checkpoint_io import DESCRIPTION, Model, load_model
from crossfade.models.frame.base import best_classes
from crossfade.models.losses.alignment import class_centroids
from crossfade.models.starting_weights import with_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import module_hash
from crossfade.pipeline.compare import is_unadapted
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.oracle import SEEN, unseen_by
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import LEFT_OUT, SCORED, SOURCE, TARGET, Workspace
from crossfade.training.checkpoint import fingerprint
from crossfade.training.tracking.base import NoTracker, Tracker
from crossfade.training.tracking.mlflow import open_tracker
from crossfade.training.tracking.provenance import is_untrained, read_run

SCORES = {"miou": "mIoU", "temporal_consistency": "TC"}
"""The metrics that `dvc metrics show` lists, each with its short name in MLflow, where it is in percent."""
OVERLAYS = "overlays.png"
"""The picture of an evaluation with the model's masks over some frames, which are the same for all of a pair."""
DOMAIN_GAP_FRAMES = 48
"""Number of frames per domain on which the domain gap is measured, if they are small."""
DOMAIN_GAP_PIXELS, MIN_DOMAIN_GAP_FRAMES = 2**21, 16
"""Larger frames are fewer, or the gap would take longer than the scores: their pixels, and their least number."""
BATCH_PIXELS = 2**17
"""Maximum number of pixels in one batch when features are extracted for the domain gap."""
MIN_PIXELS = 4
"""Minimum area of a class in a frame, in pixels of the feature map, for its mean feature to be used."""

Gaps = tuple[dict[str, float | None], dict[str, np.ndarray]]
"""The domain gap of each network, and the feature arrays for the t-SNE figure."""


def score(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    recipe: str,
    seed: int,
    device: str | None = None,
    keep: bool = False,
) -> str:
    """Evaluate a recipe's model on the pair's evaluation split, and return a summary, with any findings about classes.

    The sample frames and the video of an adapted model also show the source model of the same network and seed. With
    `keep`, an evaluation of the same two models on the same data is reused.
    """
    folder = workspace.model(pair_name, recipe, seed)
    metrics_file, pictures = workspace.metrics(pair_name, recipe, seed), workspace.evaluation(pair_name, recipe, seed)
    if (folder / LEFT_OUT).is_file():
        reason = read_json(folder / LEFT_OUT)["reason"]
        with atomic_folder(pictures) as temporary:
            write_json(temporary / LEFT_OUT, {"reason": reason})
        write_json(metrics_file, {"left_out": reason})
        write_json(workspace.scores(pair_name, recipe, seed), {})
        return f"{pair_name} {recipe} seed {seed}: left out ({reason})"
    pair = indexed_pair(workspace, params, pair_name)
    run = read_run(folder)
    if "network" not in run:
        load_model(folder, pair.label_space)  # says so if there is no model at all
        raise UserError(
            f"no recipe trained the model in {folder} (there is no run.json): score it with "
            f"crossfade evaluate {folder} --pair {pair_name}"
        )
    start = workspace.pretrained(pair_name, run["network"], seed)
    read = [folder / "run.json", start / DESCRIPTION, *(workspace.side(pair_name, side) for side in pair.sides)]
    protocol = [pair.config.model_dump(mode="json"), pair.config.evaluation.domain_gap]
    inputs = [*(sha256(file) for file in read if file.is_file()), *protocol, TRAINED_BY]
    if (
        (known := read_note(pictures / SCORED) if keep else None)
        and known["inputs"] == inputs
        and (pictures / COUNTS).is_file()
    ):
        metrics = known["metrics"]
    else:
        is_control = is_unadapted(params.recipe(recipe))
        result, changes = _scored(pair, recipe, folder, start, is_control, choose_device(device))
        result.save(pictures)
        if result.masks:
            write_samples(pictures, pair.evaluation, result.masks)
        if changes is not None:
            changes.save(pictures)
        if overlays := [strip.overlay for strip in result.strips if strip.overlay is not None]:
            write_png(pictures / OVERLAYS, visualization.stacked(overlays))
        metrics, tracked_as = result.metrics, run.get("mlflow_run") or fingerprint(run)
        write_json(pictures / SCORED, {"inputs": inputs, "metrics": metrics, "mlflow_run": tracked_as}, checked=True)
        # MLflow receives complete evaluations only; DVC reports a failed one.
        tracker = open_tracker(pair_name, f"{recipe} seed-{seed}", tracked_as)
        _record(tracker, result, pictures)
        if changes is not None:
            record_changes(tracker, changes, pictures)
        tracker.close()
    write_json(metrics_file, metrics)
    scores = {name: NUMBERS[name].read(metrics) for name in SCORES}
    write_json(
        workspace.scores(pair_name, recipe, seed), {name: value for name, value in scores.items() if value is not None}
    )
    miou, entropy = metrics["miou"], metrics["label_free"]["entropy"]
    said = f"no labels; entropy {entropy:.1%}" if miou is None else f"mIoU {miou:.1%}"
    said = metrics.get("not_comparable", said)
    findings = [*metrics.get("changes", {}).get("findings", ()), *metrics.get("tradeoff", ())]
    return "\n  ".join([f"{pair_name} {recipe} seed {seed}: {said}", *findings])


def _recipe_of(run: Mapping[str, Any]) -> Mapping[str, Any]:
    return dict(run.get("parameters", {}).get("recipe", {}))


def _tradeoff(pair: DomainPair, folder: Path, device: str) -> list[str]:
    """Compare a model that a recipe of another network has taught with that recipe's model."""
    run, domain = read_run(folder), pair.evaluation
    if (start := _recipe_of(run).get("start")) is None:
        return []
    large = pair.workspace.model(pair.name, start, run["seed"])
    if not large.is_dir():  # a job on a cluster gets only its stage's `deps`
        return []
    if read_run(large).get("network") == run["network"]:
        return []
    video = (domain.image(clip, k) for clip in domain.videos for k in range(len(clip.frames)))
    return Tradeoff.of(load_model(large), load_model(folder), domain, video, device).sentences()


def _scored(
    pair: DomainPair, recipe: str, folder: Path, start: Path, is_control: bool, device: torch.device
) -> tuple[Evaluation, Changes | None]:
    """Evaluate the model in a folder beside the one that it has started from, unless that has learned nothing.

    A network that a recipe states in place has no such start. The pictures of a control show it alone.
    """
    model, run = load_model(folder, pair.label_space), read_run(folder)
    reference = load_model(start, pair.label_space) if start.is_dir() and not is_untrained(start) else None
    options = Options(recipe, title=f"evaluate {recipe}")
    shown = None if reference is None or is_control else reference.network
    domain = pair.evaluation.at(model.size) if _recipe_of(run).get("size") else pair.evaluation
    result = _evaluate_network(model, model.network, domain, device, shown, options)
    has_gap = pair.config.evaluation.domain_gap and pair.source is not None
    gap, features = measure_gaps(pair, reference, model, device) if has_gap and reference else ({}, {})
    facts = {"network": run["network"], "domain_gap": gap, "code": {"trained": run.get("code"), "scored": TRAINED_BY}}
    changes = None if result.metrics["frames"] else _changes(pair, reference, model, device)
    if changes is not None:
        classes = [each.model_dump(mode="json") for each in changes.classes]
        facts["changes"] = {"classes": classes, "findings": describe(changes.classes)}
    if (seen := model.description.get(SEEN)) and pair.test is None:
        miou = "unknown" if result.metrics["miou"] is None else f"{result.metrics['miou']:.1%}"
        facts["not_comparable"] = f"it has learned {len(seen)} of the scored labels; its mIoU on the others is {miou}"
    if "warnings" in run:
        facts["warnings"] = run["warnings"]
    if tradeoff := _tradeoff(pair, folder, str(device)):
        facts["tradeoff"] = tradeoff
    return replace(result, metrics=result.metrics | facts, features=features), changes


def _changes(pair: DomainPair, reference: Model | None, model: Model, device: torch.device) -> Changes:
    """Measure what shows without labels, beside the source model unless that is the same one."""
    models = [model.without_memory()]
    if reference is not None and module_hash(reference.network) != module_hash(model.network):
        models.insert(0, reference.without_memory())
    places = [(video, k) for video in pair.evaluation.videos for k in range(len(video.frames))]
    places = spread_evenly(places, COMPARED_FRAMES)
    return Changes.of(models, pair.evaluation, places, pair.class_pixels, str(device), pair.target)


def score_folder(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    folder: Path,
    device: str | None = None,
    steady: bool | None = None,
) -> Evaluation:
    """Evaluate any model folder, also an imported one, on a pair's evaluation split, after updating the pair.

    `steady` turns temporal smoothing on or off; None keeps the model's own setting.

    Raises:
        UserError: the pair does not exist, is not indexed or has no labels in that split; or the folder holds no model,
            or one with another label space.
    """
    if pair_name in params.pairs and workspace.side(pair_name, SOURCE).is_file():
        prepare_pair(workspace, params, pair_name, device=device)
    pair = indexed_pair(workspace, params, pair_name)
    model, domain = load_model(folder, pair.label_space), pair.evaluation
    if not domain.labeled_frames:
        raise UserError(
            f"the split '{pair.config.evaluate_on}' of {pair.config.target} has no labels to evaluate a "
            "model with: choose another pair, or look at the model's predictions with crossfade predict"
        )
    return score_model(model.with_steady(steady), domain, choose_device(device))


def score_labeled(
    models: Sequence[Model], found: LabeledFrames, device: str | None = None, steady: bool | None = None
) -> list[Evaluation]:
    """Evaluate models on the user's labeled frames, each at the input size that `crossfade predict` uses.

    `steady` turns temporal smoothing on or off, as in `Model.with_steady`. If it is given, or any model uses smoothing,
    temporal consistency is measured for all models.
    """
    chosen = choose_device(device)
    optical_flow = "dis" if steady is not None or any(model.steady for model in models) else None
    results = []
    for given in models:
        model = (given if given.remembers_on(chosen) else given.without_memory()).with_steady(steady)
        network = with_classes(model, found.label_space)
        with TemporaryDirectory() as folder:
            domain = found.domain(model, Path(folder), str(chosen), optical_flow)
            result = _evaluate_network(model, network, domain, chosen)
            sources = [(video.rpartition("-")[0], counts) for video, counts in result.by_frame]  # before they were cut
            results.append(replace(result, by_frame=sources))
    return results


def score_model(model: Model, domain: Domain, device: torch.device) -> Evaluation:
    """Evaluate a model on a domain with the same classes, whose frames are resized to the model's size."""
    if model.classes != domain.label_space.classes:
        raise UserError(
            f"the model has the classes of '{model.label_space}', and the labels those of '{domain.label_space.name}': "
            "choose a model or a pair with the same label space"
        )
    has_rule = isinstance(model.size, InputSize)  # such as "the shorter side to 512", of a model of another library
    domain = domain.at(fitted_size(domain.videos[0].size, model.size) if has_rule else model.size)
    return _evaluate_network(model, model.network, domain, device)


def _evaluate_network(
    model: Model,
    network: VideoNetwork,
    domain: Domain,
    device: torch.device,
    reference: VideoNetwork | None = None,
    options: Options | None = None,
) -> Evaluation:
    """Evaluate a model's network on a domain, and add the mIoU by distance from the last key frame, if it has any."""
    domain = unseen_by(model, domain)
    result = evaluate(
        network,
        domain,
        checkpoint=model.checkpoint,
        reference=reference,
        device=device,
        options=options,
        steady=model.steady,
    )
    return with_distances(result, network, domain, device)


def measure_gaps(pair: DomainPair, reference: Model, model: Model, device: torch.device) -> Gaps:
    """Measure the domain gap (proxy A-distance) in the features of the source model `reference` and of `model`.

    Each frame model is measured once, because recipes share their source model, and a memory leaves its start as it is.
    """
    gaps, features = {}, dict[str, np.ndarray]()
    for name, each in (("before", reference), ("after", model)):
        arrays = _cached_gap(pair, each, device)
        gaps[name] = None if math.isnan(gap := float(arrays.pop("gap"))) else gap
        features |= {name + key: values for key, values in arrays.items()}
    return gaps, features


def _cached_gap(pair: DomainPair, model: Model, device: torch.device) -> dict[str, np.ndarray]:
    """Return the arrays of `measure_gap` for a network without a name, and its "gap"."""
    assert pair.source is not None
    sides = [sha256(pair.workspace.side(pair.name, side)) for side in pair.sides]
    frame = model.config.frame.model_dump_json(), module_hash(model.network.frame)
    inputs = [*sides, pair.config.model_dump_json(), *frame, DOMAIN_GAP_PIXELS, TRAINED_BY]
    file = pair.workspace.checkpoints("domain_gap", f"{hashlib.sha256(repr(inputs).encode()).hexdigest()[:32]}.npz")
    try:
        with np.load(file) as kept:
            return dict(kept)
    except DAMAGED_ZIP:  # or missing
        gaps, arrays = measure_gap({"": model.network}, pair.source, pair.evaluation, device)
    arrays["gap"] = np.array(gaps[""], np.float64)
    with atomic_path(file) as temporary, temporary.open("wb") as opened:
        np.savez(opened, allow_pickle=False, **arrays)
    return arrays


def measure_gap(networks: dict[str, VideoNetwork], source: Domain, target: Domain, device: torch.device) -> Gaps:
    """Measure the domain gap in the features of each network, which must be on `device` and in eval mode.

    Classes come from the labels in the source and from the predictions in the target, whose labels are not read.

    Returns:
        The proxy A-distance of each network, in [0, 2] or None with too few features, and the feature arrays by name.
    """
    gap: dict[str, float | None] = {}
    arrays: dict[str, np.ndarray] = {}
    frames = min(DOMAIN_GAP_FRAMES, max(MIN_DOMAIN_GAP_FRAMES, DOMAIN_GAP_PIXELS // math.prod(target.size)))
    for name, network in networks.items():
        sides = {
            SOURCE: category_features(network, source, labels=True, device=device, frames=frames),
            TARGET: category_features(network, target, labels=False, device=device, frames=frames),
        }
        distance = domain_gap(sides[SOURCE], sides[TARGET])
        gap[name] = round(distance, 6) if math.isfinite(distance) else None
        for side, features in sides.items():
            arrays[f"{name}_{side}_vectors"] = features.vectors.astype(np.float16)
            arrays[f"{name}_{side}_classes"] = features.classes.astype(np.uint8)
    return gap, arrays


@torch.inference_mode()
def category_features(
    network: VideoNetwork,
    domain: Domain,
    labels: bool,
    device: torch.device | str = "cpu",
    frames: int = DOMAIN_GAP_FRAMES,
) -> CategoryFeatures:
    """Compute the mean feature of each class in each of `frames` evenly spaced frames of a domain.

    Args:
        network: in eval mode, on `device`. The features are its frame model's embedding, or its logits if it has none.
        labels: True takes classes from the labels and skips unlabeled frames; False takes them from the predictions.

    Returns:
        One vector per frame and class with at least `MIN_PIXELS` pixels. The groups are the videos, or consecutive
            segments of the frames if there are fewer than `FOLDS` videos.
    """
    known = [
        (number, frame)
        for number, video in enumerate(domain.videos)
        for frame in video.frames
        if frame.label is not None or not labels
    ]
    vectors, classes, groups = [np.zeros((0, 0), np.float32)], [np.zeros(0, np.int64)], []
    chosen = spread_evenly(known, frames)
    few = len({video for video, _ in chosen}) < FOLDS
    outputs = _embed_frames(network, domain, [frame for _, frame in chosen], device)
    outputs = tracked(outputs, f"domain gap: features of {domain.manifest.data_set}", len(chosen))
    for place, ((video, frame), (embedding, logits)) in enumerate(zip(chosen, outputs, strict=True)):
        group = place * FOLDS // len(chosen) if few else video
        grid = (embedding.shape[-2], embedding.shape[-1])
        if labels:
            assert frame.label is not None
            ids = torch.from_numpy(resize_labels(domain.label(frame.label), grid).astype(np.int64))[None].to(device)
        else:
            ids = best_classes(network.enlarged(logits, grid))
        means, present = class_centroids(embedding, ids, network.frame.num_classes, min_pixels=MIN_PIXELS)
        vectors.append(means[present].cpu().numpy())
        classes.append(present.nonzero().flatten().cpu().numpy())
        groups += [group] * int(present.sum())
    return CategoryFeatures(np.concatenate(vectors[1:] or vectors), np.concatenate(classes), np.array(groups, np.int64))


def _embed_frames(
    network: VideoNetwork, domain: Domain, frames: Sequence[Frame], device: torch.device | str
) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
    """Yield each frame's embedding (1, D, h, w) and logits (1, K, h', w'); small frames are run in batches."""
    batch = max(1, BATCH_PIXELS // math.prod(domain.size))
    for first in range(0, len(frames), batch):
        images = [
            frame_to_tensor(domain.manifest.image(f.image), domain.size)[1] for f in frames[first : first + batch]
        ]
        output = network.frame(torch.cat(images).to(device))
        embedding = output.embedding if output.embedding.shape[1] else output.logits
        yield from zip(embedding.split(1), output.logits.split(1), strict=True)


def record_changes(tracker: Tracker, changes: Changes, folder: Path) -> None:
    """Log the measures of each class, and the picture that `Changes.save` has written into a folder."""
    if (consistency := mean_consistency(changes.classes)) is not None:
        tracker.metrics({"eval/scale_consistency": consistency.after})
    columns = "class", "findings", "source", "area_before", "area_after", "steadiness_before", "steadiness_after"
    rows = [
        (c.name, ", ".join(c.findings()), c.source, *c.shares, *(c.steadiness or (None, None))) for c in changes.classes
    ]
    tracker.table("changes", [dict(zip(columns, row, strict=True)) for row in rows])
    tracker.file(folder / DIFFERENCES)


def _record(tracker: Tracker, result: Evaluation, pictures: Path) -> None:
    """Log an evaluation's metrics, tables, figures and files to the tracker."""
    values = {n.name: n.read(result.metrics) for n in NUMBERS.values() if n not in SPEED_NUMBERS}
    tracker.metrics({f"eval/{name}": value for name, value in values.items() if value is not None})
    tracker.scores({short: 100 * value for name, short in SCORES.items() if (value := values[name]) is not None})
    scored = result.metrics["frames"] > 0
    if scored:
        tracker.table("per_class", result.per_class())
    if result.strips:  # MLflow compares only files at the top of the runs' artifacts, and by their names
        tracker.file(pictures / OVERLAYS)
    for path in sorted((pictures / "strips").glob("*.png")):
        tracker.file(path, "strips")
    for name in ("confusion.csv", "side_by_side.mp4") if scored else ("side_by_side.mp4",):
        if (pictures / name).is_file():
            tracker.file(pictures / name, "evaluation")
    if scored and not isinstance(tracker, NoTracker):
        from crossfade.evaluation.report.figures import confusion_figure, figure_image

        tracker.figure("confusion", figure_image(confusion_figure(result.confusion, list(result.classes))))
