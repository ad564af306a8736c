"""The losses of every recipe of every experiment, trained for a few steps: `make golden` writes them to a file.

The network is a toy, with the recipe's temporal module, method and optimizer. The tests compare them with the file.
"""

import json
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import torch
from helpers.toy_frames import with_uncropped
from helpers.toy_network import TOY, ToyFrame, decide, toy_clip
from helpers.versioned_results import stored

from crossfade.core.migrations.params import upgraded_params
from crossfade.core.versions import TRAINING
from crossfade.core.yaml_files import dump, parse
from crossfade.data.label_space import load_label_space
from crossfade.methods import MethodConfig, build_method
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frozen.precision import Precision
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.experiments import experiment_names, experiment_text
from crossfade.pipeline.config.schema import Params, check_params
from crossfade.training.optim import OptimizerConfig, build_optimizer, set_learning_rate

FILE = Path(__file__).parents[1] / "golden/loss_curves.json"
STEPS = 3
TOLERANCE = 1e-5
"""Relative difference of losses that another machine may have; instruction sets and threads gave up to 1.4e-6."""
SURE = 6.0
"""The spread of the logits that a toy network starts with."""
STREET = parse(experiment_text("street"))["recipes"]
EXPERIMENTS = ["street", *(name for name in experiment_names() if parse(experiment_text(name))["recipes"] != STREET)]


def params_of(experiment: str) -> Params:
    """An experiment; that of the default recipe has it under its presets' names, beside those of stored projects."""
    raw = parse(experiment_text(experiment))
    if experiment == "street_dinov2":
        recipes, network = raw["recipes"], raw["networks"]["dinov2_small"]
        del network["adaptation"], network["pretraining"]  # stored projects have those of the preset
        for name in ("detail_stcl", "detail_source"):
            recipes[name] = {"preset": name, "network": "dinov2_small", "training": {"crop": [144, 192]}}
        recipes["tuned_mean_teacher"] = recipes.pop("adapted") | {"control": "tuned_source"}
        recipes["tuned_source"] = recipes.pop("control")
        raw = upgraded_params(raw, has_old_files=True)
    return check_params(dump(raw, sort_keys=False))


def trained_recipes(params: Params) -> list[str]:
    """The recipes that have a loss and can train a toy network."""
    others = ("adabn", "temporal_only", "frozen_head", "memory")
    return [name for name in params.recipe_names if params.recipe(name).method.name not in others]


def setting(params: Params, recipe: str) -> tuple:
    """What `train` takes: all of an experiment that the losses of a recipe depend on.

    A recipe without steps shows its network, so that one is pretrained.
    """
    classes = load_label_space(next(iter(params.pairs.values())).label_space).classes
    config, training = params.recipe(recipe).method, params.training_of(recipe)
    if not training.steps:
        config, training = params.pretraining.method, params.pretraining.training
    return classes, config, training.optimizer, params.temporal_of(params.recipe(recipe)), params.adaptation.batch


def toy_of(temporal: TemporalModuleConfig, classes: int) -> VideoNetwork:
    """A temporal module, made small, around a toy network that is sure enough to give pseudo labels."""
    frame = ToyFrame(classes).train()
    decide(frame, torch.rand(4, 3, 24, 32))
    with torch.no_grad():
        frame.classifier.weight *= SURE
        frame.classifier.bias *= SURE
    config = TemporalModuleConfig(kind=temporal.kind, **{**temporal.arguments, **TOY.get(temporal.kind, {})})
    return VideoNetwork(frame, build_temporal_module(config, frame, classes)).train()


def toy_with_detail(temporal: TemporalModuleConfig, classes: int) -> VideoNetwork:
    """A tiny frozen transformer with a detail branch, the only kind of network that `whole_frames` takes."""
    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
    return build_video_network(VideoNetworkConfig(frame=frame, temporal=temporal), classes).train()


@patch.object(Precision, "fastest", lambda _: Precision())  # the fastest formats differ between CPUs
def train(
    classes: Sequence[str],
    config: MethodConfig,
    optimization: OptimizerConfig,
    temporal: TemporalModuleConfig,
    batch: int,
) -> tuple[list[float], set[str]]:
    """Train a method on random clips.

    Returns:
        The loss of every step, and the names of its terms.
    """
    size = (64, 128) if config.name == "davss" else (24, 32)  # its light network goes down to stride 64
    has_whole_frames = getattr(config, "whole_frames", 0) > 0
    toy, size = (toy_with_detail, (32, 48)) if has_whole_frames else (toy_of, size)
    torch.manual_seed(0)
    method = build_method(config, toy(temporal, len(classes)), classes)
    if config.other_teacher and config.name != "mean_teacher":
        method.set_teacher(VideoNetwork(ToyFrame(len(classes)), NoMemory()))
    source, target = method.source_needs, method.target_needs
    if config.has_pseudo_labels:
        target = replace(target, labels=True)
    optimizer, losses, terms = build_optimizer(method.network, optimization), [], {}
    for step in range(1, STEPS + 1):
        torch.manual_seed(step)
        set_learning_rate(optimizer, optimization, step, STEPS + 1)
        optimizer.zero_grad()
        sides = [
            None if needs is None else toy_clip(needs, min(2, batch), size, seed=step) for needs in (source, target)
        ]
        if has_whole_frames:
            named = replace(sides[1], names=tuple(f"{step} {k}" for k in range(min(2, batch))))
            sides[1] = with_uncropped(named, toy_clip(target, min(2, batch), (64, 96), seed=step))
        terms = method.step(step, STEPS + 1, *sides).terms
        loss = torch.stack(list(terms.values())).sum()
        loss.backward()
        optimizer.step()
        method.after_step(step)
        losses.append(loss.item())
    return losses, set(terms)


def _changes(before: dict, after: dict) -> Iterator[tuple[float, str]]:
    """The largest relative change of every curve that is in both files, with its name."""
    for experiment, curves in after.items():
        for recipe, losses in curves.items():
            known = before.get(experiment, {}).get(recipe, losses)
            yield max(abs(a - b) / abs(a) for a, b in zip(known, losses, strict=True)), f"{experiment}: {recipe}"


def main() -> None:
    """Write the file, and print what has changed most."""
    before = json.loads(FILE.read_text("utf-8")) if FILE.exists() else {}
    curves = {}
    for experiment in EXPERIMENTS:
        params = params_of(experiment)
        curves[experiment] = {name: train(*setting(params, name))[0] for name in trained_recipes(params)}
    changes = sorted(_changes(before, curves), reverse=True)
    if changes and changes[0][0] > TOLERANCE and f"TRAINING {TRAINING}" in stored():
        sys.exit(f"{changes[0][1]} has other losses: raise TRAINING in crossfade/core/versions.py first")
    FILE.write_text(json.dumps(curves, indent=1) + "\n", "utf-8")
    for change, name in changes[:3]:
        print(f"{change:.1e}  {name}")


if __name__ == "__main__":
    main()
