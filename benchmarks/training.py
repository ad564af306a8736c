"""Training steps of the methods on the same clips, and of STCL against its published form, which keeps five graphs.

A step is everything from the clips to the changed weights of student and teacher.
"""

from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor, nn

from benchmarks.measure import compared, cost, in_turns
from crossfade.config.experiments import experiment_text
from crossfade.config.schema import check_params
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.label_space import load_label_space
from crossfade.methods import build_method
from crossfade.methods.base import Method
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.base import FrameOutput, upsample
from crossfade.optical_flow.field import OpticalFlow
from crossfade.training.optim import OptimizerConfig, build_optimizer

SIZE = (192, 256)
CLASSES = load_label_space("camvid11").classes
METHODS = {
    "supervised": "none",
    "self_training": "none",
    "mic": "none",
    "etc": "none",
    "tps": "fusion",
    "da_vsn": "fusion",
    "stcl": "fusion",
}
"""The methods, each with its temporal module."""

DEFAULT = FrameModelConfig(kind="deeplab", pretrained=False)
STREET = check_params(experiment_text("street"))
"""The parameters of the built-in pair, which are those in params.yaml."""

CYCLE = 4
"""Steps of the built-in pair's recipes that are measured together, because STCL reads clips in one of them."""

Step = Callable[[], object]


def rows() -> list[dict[str, Any]]:
    """Time and peak memory of a step with batch 4 + 4."""
    costs = {name: cost(_step, name, temporal) for name, temporal in METHODS.items()}
    base = costs["self_training"]
    named = {name: f"{name} ({METHODS[name]}), batch 4 + 4, 256x192" for name in METHODS}
    five = "STCL as published: five graphs"
    return [
        *(compared(named[name], costs[name], "self_training, per frame", base, "s/step") for name in METHODS),
        compared(named["stcl"], costs["stcl"], five, cost(_published_stcl, DEFAULT), "s/step"),
        *built_in_rows(),
    ]


def built_in_rows() -> list[dict[str, Any]]:
    """Time of a step of the built-in pair's recipes, against other forms of their methods on the same network."""
    stcl, every, published, self_training, plain = in_turns(
        _shipped("stcl"),
        _shipped("stcl", {"clips_every": 1}),
        _published_stcl(_network_of("stcl")),
        _shipped("self_training"),
        _step("self_training", "none", _network_of("self_training")),
        times=5,
    )
    return [
        {"what": f"{name} as in params.yaml", "value": ours, "unit": "s/step", "against": than, "ratio": other / ours}
        for name, ours, than, other in (
            ("stcl", stcl / CYCLE, "STCL as published: five graphs", published),
            ("stcl", stcl / CYCLE, "the same with clips_every: 1", every / CYCLE),
            ("self_training", self_training / CYCLE, "self_training with its defaults", plain),
        )
    ]


def _step(name: str, temporal: str, frame: FrameModelConfig = DEFAULT) -> Step:
    """Prepare a training step of a method with its default options."""
    return _work(_method(name, temporal, {}, frame), OptimizerConfig())


def _shipped(recipe: str, changed: dict[str, Any] | None = None) -> Step:
    """Prepare `CYCLE` training steps of a recipe of the built-in pair, with its network."""
    config = STREET.recipe(recipe)
    options = config.method.model_dump(exclude_unset=True) | (changed or {})
    method = _method(options.pop("name"), config.temporal or "none", options, _network_of(recipe))
    return _work(method, STREET.training_of(recipe).optimizer, range(4, 4 + CYCLE))


def _network_of(recipe: str) -> FrameModelConfig:
    """The frame model of a recipe of the built-in pair, without its ImageNet weights."""
    frame: FrameModelConfig = STREET.networks[STREET.recipe(recipe).network].model.untrained().frame
    return frame


def _work(method: Method, config: OptimizerConfig, steps: Sequence[int] = (5,)) -> Step:
    source, target = _clip(method.source_needs), _clip(method.target_needs)
    optimizer = build_optimizer(method.network, config)
    return lambda: [_update(method, optimizer, method.step(step, 10, source, target).terms) for step in steps]


def _published_stcl(frame: FrameModelConfig) -> Step:
    """Prepare a step of STCL as its published code computes it.

    Besides the source, S~ and T~ it forwards the pure target twice, over one span and over two, and keeps all five
    graphs for one backward pass. It upsamples the head's features of S~ and T~ to the frame's size without using them.
    """
    method = _method("stcl", "fusion", {"self_training": 1.0}, frame)
    network = method.network
    source, target = _clip(method.source_needs), _clip(method.target_needs)
    optimizer = build_optimizer(network, OptimizerConfig())
    kept: list[Tensor] = []
    forwards = 0

    def enlarge(module: nn.Module, given: Any, output: FrameOutput) -> None:
        nonlocal forwards
        if output.logits.requires_grad:
            forwards += 1
            if forwards in (2, 3):  # the first is the source
                kept.append(upsample(output.embedding, SIZE))

    network.frame.register_forward_hook(enlarge)

    def work() -> None:
        nonlocal forwards
        forwards = 0
        _update(method, optimizer, method.step(5, 10, source, target).terms)
        assert len(kept) == 2
        kept.clear()

    return work


def _method(name: str, temporal: str, config: dict[str, Any], frame: FrameModelConfig) -> Method:
    torch.manual_seed(0)
    network = build_video_network(VideoNetworkConfig(frame=frame, temporal=temporal), len(CLASSES))
    if name == "mic":
        config = {"feature_distance": {"to": "start"}, **config}  # the same cost as the published encoder's
    return build_method(name, network, CLASSES, **config)


def _update(method: Method, optimizer: torch.optim.Optimizer, terms: dict[str, Tensor]) -> None:
    torch.stack(list(terms.values())).sum().backward()
    optimizer.step()
    method.after_step(5)
    optimizer.zero_grad()


def _clip(needs: ClipNeeds | None, batch: int = 4) -> Clip | None:
    if needs is None:
        return None
    torch.manual_seed(0)
    length = len(needs.offsets)
    blocks = torch.randint(0, len(CLASSES), (batch, length, SIZE[0] // 32, SIZE[1] // 32))
    labels = blocks.repeat_interleave(32, 2).repeat_interleave(32, 3)
    optical_flow = {
        pair: OpticalFlow(torch.randn(batch, 2, *SIZE), torch.ones(batch, 1, *SIZE, dtype=torch.bool))
        for pair in needs.optical_flow
    }
    frames = torch.rand(batch, length, 3, *SIZE)
    return Clip(frames, labels if needs.labels else None, optical_flow, tuple(map(str, range(batch))))
