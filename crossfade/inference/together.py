"""Segment the same frames with several models. Heads on the same frozen encoder share its pass."""

import math
from collections.abc import Sequence

import numpy as np
import torch

from crossfade.core.device import choose_device
from crossfade.core.threads import parallel_map, per_thread
from crossfade.data.dataset import Domain, Place, fitted_size
from crossfade.inference.enlarging import labels_at
from crossfade.inference.stream import prepared, segment
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.detailed_vit import shrink_of
from crossfade.models.frame.third_party import can_run_in_threads
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.temporal.base import NoMemory


def last_labels(model: Model, frames: Sequence[np.ndarray], device: str | None) -> np.ndarray:
    """Segment the last of some consecutive frames; only a model with a temporal module uses the earlier ones."""
    *_, last = segment(model.with_steady(False), frames[-1 - model.network.context :], device)
    return last.labels


def segment_places(models: Sequence[Model], domain: Domain, places: Sequence[Place], device: str | None) -> np.ndarray:
    """Segment N frames of a domain with each model, as `last_labels` does; returns class ids (models, N, H, W)."""
    chosen, past = choose_device(device), max(model.network.context for model in models)
    for model in models:
        model.network.to(chosen).eval()
    is_shared = len(models) > 1 and all(_reads_alike(models[0], other, domain.size) for other in models[1:])
    parallel = chosen.type == "cpu" and all(can_run_in_threads(model.network) for model in models)
    own = per_thread(models) if parallel else lambda: models

    def label(clip: Sequence[np.ndarray]) -> list[np.ndarray]:
        return _with_one_pass(own(), clip[-1], chosen) if is_shared else [last_labels(m, clip, device) for m in own()]

    clips = [[domain.image(clip, k) for k in range(max(0, now - past), now + 1)] for clip, now in places]
    return np.stack([*parallel_map(label, clips, parallel)], 1)


def _reads_alike(one: Model, other: Model, shape: tuple[int, int]) -> bool:
    """Tell whether two models give single, whole frames of (H, W) to the same transformer at the same size."""
    first, second = find_frozen_vit(one.network), find_frozen_vit(other.network)
    if first is None or second is None:
        return False
    return (
        all(isinstance(model.network.temporal, NoMemory) for model in (one, other))
        and (one.size, shrink_of(one.network.frame)) == (other.size, shrink_of(other.network.frame))
        and math.prod(fitted_size(shape, one.size)) <= one.network.frame.window**2
        and all(map(torch.equal, first.encoder.parameters(), second.encoder.parameters()))
    )


@torch.inference_mode()
def _with_one_pass(models: Sequence[Model], frame: np.ndarray, device: torch.device) -> list[np.ndarray]:
    image, shape = next(prepared([frame], models[0].size, None))[1].to(device), (frame.shape[0], frame.shape[1])
    networks = [model.network for model in models]
    features = {1: image} | networks[0].frame.encode(image)
    labels = (labels_at(each.frame.decode(features).logits, shape, each.align_corners) for each in networks)
    return [each[0].to("cpu", torch.uint8).numpy() for each in labels]
