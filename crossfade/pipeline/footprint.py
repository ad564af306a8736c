"""Measure a network and a training step on torch's meta device, whose tensors have only a shape."""

import logging
import math
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple, final
from weakref import WeakSet

import torch
import torch.nn.functional as F
from torch import Tensor, UntypedStorage, nn
from torch.overrides import TorchFunctionMode

from crossfade.core.errors import first_line
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import MethodConfig, build_method
from crossfade.methods.base import Method
from crossfade.models.factory import VideoNetworkConfig, WithoutInitialization, build_video_network
from crossfade.models.frame.detailed_vit import find_coarse
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import Pair
from crossfade.training.config import TrainingConfig

MIN_TRACED_PIXELS = 2**18
"""The pixels of a batch from which on a step is traced. That takes a second or two, and smaller steps need little."""

_log = logging.getLogger(__name__)


class Size(NamedTuple):
    """The bytes of a network's weights, of those that learn, and of a patch's features; and the side of a patch."""

    weights: int = 0
    learned: int = 0
    patch: int = 0
    stride: int = 1


def size_of(config: VideoNetworkConfig) -> Size:
    """Measure a network without allocating or downloading its weights."""
    size = Size()
    with as_far_as_possible("the weights of a network"):
        network = _without_weights(config, 2)
        weights = [*network.parameters()]
        size = Size(sum(each.nbytes for each in weights), sum(each.nbytes for each in weights if each.requires_grad))
        if (vit := find_coarse(network.frame)) is not None:
            size = size._replace(patch=2 * vit.channels[vit.stride], stride=vit.stride)
    return size


def step_bytes(model: VideoNetworkConfig, config: MethodConfig, training: TrainingConfig, pair: Pair) -> int:
    """Return what a step holds beside the network: the method's copies, the optimizer's moments and activations."""
    size = [*map(min, training.crop or pair.size, pair.size)]
    if not training.steps or training.batch * math.prod(size) < MIN_TRACED_PIXELS:
        return 0
    held, saved = 0, _SavedTensors()
    with as_far_as_possible(f"a step of {config.name}"):
        method = _method_without_weights(model, config, pair)
        network = method.network
        weights = {*nn.ModuleList(each for each in vars(method).values() if isinstance(each, nn.Module)).parameters()}
        held = sum(each.nbytes for each in weights - {*network.parameters()})
        saved.ignored = {each.untyped_storage() for each in weights}
        if method.trains:
            if training.optimizer.frozen_stride:
                network.frame.freeze(training.optimizer.frozen_stride)
            if training.steps > 1:  # the first update creates the moments
                moments = 1 if training.optimizer.name == "sgd" else 2
                held += moments * sum(each.nbytes for each in network.parameters() if each.requires_grad)
            source, target = (_clips(each, training.batch, size) for each in (method.source_needs, method.target_needs))
            with _LikeCPU(), torch.autograd.graph.saved_tensors_hooks(saved.add, lambda tensor: tensor):
                method.step(0, training.steps, source, target)
    return held + saved.peak // (2 if training.precision == "bf16" else 1)


def frames_per_step(model: VideoNetworkConfig, config: MethodConfig, pair: Pair) -> int:
    """Count the frames of both domains that a method trains on in a step, with a batch of one."""
    frames = 1
    with as_far_as_possible(f"the frames of {config.name}"):
        method = _method_without_weights(model, config, pair)
        frames = method.trains * sum(len(each.offsets) for each in (method.source_needs, method.target_needs) if each)
    return frames


@contextmanager
def as_far_as_possible(what: str) -> Iterator[None]:
    """End a count where the code needs real tensors. The training itself reports any other error."""
    try:
        with warnings.catch_warnings(action="ignore"), torch.random.fork_rng(devices=[]):
            yield
    except Exception as error:  # a user's own network or method may raise anything
        _log.info("the estimated needs lack a part of %s (%s)", what, first_line(error))


def _without_weights(config: VideoNetworkConfig, classes: int) -> VideoNetwork:
    with torch.device("meta"), WithoutInitialization():
        return build_video_network(config.untrained(), classes)


def _method_without_weights(model: VideoNetworkConfig, config: MethodConfig, pair: Pair) -> Method:
    config = config.model_copy(update={"feature_distance": None, "whole_frames": 0.0})  # they need real encoders
    return build_method(config, _without_weights(model, len(pair.space.classes)), pair.space.classes).to("meta")


def _clips(needs: ClipNeeds | None, batch: int, size: list[int]) -> Clip | None:
    if needs is None:
        return None
    with torch.device("meta"):
        frames = torch.empty(batch, len(needs.offsets), 3, *size)
        flow = OpticalFlow(torch.empty(batch, 2, *size), torch.empty(batch, 1, *size, dtype=torch.bool))
    return Clip(frames, frames[:, :, 0].long(), dict.fromkeys(needs.optical_flow, flow), ("",) * batch)


@final
class _SavedTensors:
    """Finds the most bytes that autograd keeps at once; views of a tensor count once."""

    def __init__(self) -> None:
        self.peak = 0
        self.ignored: set[UntypedStorage] = set()
        self._alive: WeakSet[UntypedStorage] = WeakSet()

    def add(self, tensor: Tensor) -> Tensor:
        if (storage := tensor.untyped_storage()) not in self.ignored:
            self._alive.add(storage)
            self.peak = max(self.peak, sum(each.nbytes() for each in self._alive))
        return tensor.detach()


@final
class _LikeCPU(TorchFunctionMode):
    """Lets the meta device stand in for a CPU: its values read as zeros, and attention keeps no matrix of weights."""

    def __torch_function__(self, func: Callable[..., Any], types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func is Tensor.cpu and args[0].is_meta:
            return torch.zeros_like(args[0], device="cpu")
        return (_fused_attention if func is F.scaled_dot_product_attention else func)(*args, **kwargs or {})


def _fused_attention(query: Tensor, key: Tensor, value: Tensor, *_: object, **__: object) -> Tensor:
    """Return a tensor of an attention's shape, whose gradient needs little but the inputs, as in a fused kernel."""
    return query @ (key.mT @ value)
