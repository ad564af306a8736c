"""Re-estimates, blends, tracks and copies the running statistics of BatchNorm layers."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import TypeVar

import torch
from torch import Tensor, nn
from torch.nn.modules.batchnorm import _BatchNorm

from crossfade.core.errors import UserError

Item = TypeVar("Item")

Statistics = list[tuple[Tensor, Tensor]]
"""Running mean and variance (C,) of every BatchNorm layer of a network, in order."""


def batch_norms(module: nn.Module) -> list[_BatchNorm]:
    """List the BatchNorm layers of a module that keep running statistics."""
    return [m for m in module.modules() if isinstance(m, _BatchNorm) and m.track_running_stats]


def adaptable_norms(network: nn.Module) -> list[_BatchNorm]:
    """List the BatchNorm layers whose statistics a training would change.

    A network freezes the others by keeping them in eval mode. Its weights depend on their statistics as they are, which
    need not be those of any data.
    """
    with _modes_kept(network):
        return [layer for layer in batch_norms(network.train()) if layer.training]


@contextmanager
def _modes_kept(network: nn.Module) -> Iterator[None]:
    modes = {module: module.training for module in network.modules()}
    yield
    for module, mode in modes.items():
        module.training = mode


def reestimate_statistics(network: nn.Module, forward: Callable[[Item], object], batches: Iterable[Item]) -> int:
    """Replace the running statistics by their average over the given batches (AdaBN, Li et al., 2016).

    Every layer normalizes by the statistics of its own batch (train mode); dropout is off. Weights do not change, and
    the modes of all modules are restored afterwards. Layers that the network has frozen keep their statistics, and so
    do those that do not run, as in heads for training only.

    Returns:
        The number of batches.

    Raises:
        UserError: The network has no BatchNorm layers.
        ValueError: There are no batches.
    """
    layers = adaptable_norms(network)
    if not batch_norms(network):
        raise UserError("the network has no BatchNorm layers, so it has no statistics to adapt: choose another recipe")
    before, seen = [(layer.momentum, statistics_of(layer)) for layer in layers], 0
    with _modes_kept(network), torch.no_grad():
        network.eval()
        for layer in layers:
            layer.reset_running_stats()
            layer.momentum = None  # cumulative average
            layer.train()
        for batch in batches:
            forward(batch)
            seen += 1
    for layer, (momentum, statistics) in zip(layers, before, strict=True):
        layer.momentum = momentum
        if layer.num_batches_tracked == 0:
            set_statistics(layer, statistics)
    if seen == 0:
        raise ValueError("there are no frames to estimate BatchNorm statistics from")
    return seen


def statistics_of(module: nn.Module) -> Statistics:
    """Return a copy of the running mean and variance of every BatchNorm layer."""
    return [(mean.clone(), variance.clone()) for mean, variance in map(_running_statistics, batch_norms(module))]


@torch.no_grad()
def set_statistics(module: nn.Module, statistics: Statistics) -> None:
    """Replace the running mean and variance of every BatchNorm layer by the given ones."""
    for layer, (mean, variance) in zip(batch_norms(module), statistics, strict=True):
        _set_running_statistics(layer, mean, variance)


@torch.no_grad()
def blend_statistics(module: nn.Module, other: Statistics, share: float) -> None:
    """Blend a module's BatchNorm means and variances with `other`: (1 − share) · its own + share · other.

    Few or uniform target frames give a poor estimate of the target's statistics; the source's are a prior for them
    (Schneider et al., NeurIPS 2020, equation 3, share = N / (N + n)).
    """
    for layer, (mean, variance) in zip(batch_norms(module), other, strict=True):
        own_mean, own_variance = _running_statistics(layer)
        own_mean.lerp_(mean, share)
        own_variance.lerp_(variance, share)


def copy_statistics(to: nn.Module, source: nn.Module) -> None:
    """Copy the running statistics of one network into another one of the same structure."""
    set_statistics(to, [_running_statistics(layer) for layer in batch_norms(source)])


def _running_statistics(layer: _BatchNorm) -> tuple[Tensor, Tensor]:
    assert layer.running_mean is not None
    assert layer.running_var is not None
    return layer.running_mean, layer.running_var


def _set_running_statistics(layer: _BatchNorm, mean: Tensor, variance: Tensor) -> None:
    for own, given in zip(_running_statistics(layer), (mean, variance), strict=True):
        own.copy_(given)


@contextmanager
def following_statistics(
    module: nn.Module, momentum: float, anchor: Statistics | None = None, share: float = 0.0
) -> Iterator[None]:
    """Make BatchNorm layers in eval mode update their running statistics from their inputs, within this context.

    The layers keep normalizing with the running statistics, so a prediction does not depend directly on its batch's
    statistics. A teacher that gets only target frames thus tracks the statistics of the target domain.

    With an `anchor`, the statistics converge to (1 − share) · inputs + share · anchor. `momentum`, in (0, 1], is the
    update rate per forward pass. Raises a UserError if a layer gets a single value per channel.
    """
    layers = batch_norms(module)
    held = dict(zip(layers, anchor, strict=True)) if anchor is not None and share > 0 else {}
    # This rate makes the updates toward the inputs and toward the anchor converge to the given shares.
    back = momentum * share / (1 + momentum * share)

    def follow(layer: nn.Module, inputs: tuple[Tensor, ...]) -> None:
        assert isinstance(layer, _BatchNorm)
        mean, variance = _running_statistics(layer)
        if inputs[0].numel() == inputs[0].shape[1]:
            raise UserError(
                "this network pools each frame to a single value, so BatchNorm has no statistics at batch size 1: "
                "raise `batch` in params.yaml to 2 or more"
            )
        with torch.no_grad():
            if mean.is_cpu or mean.is_cuda:
                torch.batch_norm_update_stats(inputs[0], mean, variance, momentum * (1 - share))
            else:  # Apple's GPU has no kernel for the update alone
                nn.functional.batch_norm(
                    inputs[0].float(), mean, variance, training=True, momentum=momentum * (1 - share)
                )

    @torch.no_grad()
    def hold(layer: nn.Module, _inputs: object, _output: object) -> None:
        assert isinstance(layer, _BatchNorm)
        for own, source in zip(_running_statistics(layer), held[layer], strict=True):
            own.lerp_(source, back)

    following = [layer for layer in adaptable_norms(module) if not layer.training]
    handles = [layer.register_forward_pre_hook(follow) for layer in following]
    # This runs after each pass through a layer, not once at the end, because some networks use a layer twice (HRDA).
    handles += [layer.register_forward_hook(hold) for layer in following if layer in held]
    try:
        yield
    finally:
        for handle in handles:
            handle.remove()


def train_only(network: nn.Module, parts: Iterable[nn.Module]) -> None:
    """Put `parts` in train mode and the rest of the network in eval mode, which freezes its BatchNorm statistics."""
    network.eval()
    for part in parts:
        part.train()
