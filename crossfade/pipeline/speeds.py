"""Time the models of a pair in turn in one process, the only way in which their speeds can be compared."""

from dataclasses import replace
from typing import Any

from crossfade.core.device import choose_device
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.models.checkpoint_io import DESCRIPTION, load_model
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.workspace import Workspace

FRAMES, ROUNDS = 12, 2
"""Each model segments so many frames so often; its fastest round counts, because other work only slows it."""


def measure_speeds(workspace: Workspace, params: Params, name: str) -> dict[str, dict[str, Any]]:
    """Return the `frames_per_second` of each recipe that has a model, as an evaluation gives them."""
    pair = indexed_pair(workspace, params, name)
    domain, later, count = pair.evaluation, {}, 0
    for video in domain.videos:
        later[f"{video.split}/{video.name}"] = range(max(0, FRAMES - count), len(video.frames))
        count += len(video.frames)
    manifest = domain.manifest.without(later)
    domain = replace(domain, manifest=replace(manifest, videos=tuple(replace(v, truth=None) for v in manifest.videos)))
    found: dict[str, list[dict[str, Any]]] = {}
    for recipe in params.recipe_names * ROUNDS:
        if ((folder := workspace.model(name, recipe, params.seeds[0])) / DESCRIPTION).is_file():
            model, options = load_model(folder, pair.label_space), Options(strips=0, clip_frames=0)
            result = evaluate(
                model.network, domain.at(model.size), device=choose_device(None), options=options, steady=model.steady
            )
            found.setdefault(recipe, []).append(result.metrics["frames_per_second"])
    return {recipe: max(rounds, key=lambda each: each["network"]) for recipe, rounds in found.items()}
