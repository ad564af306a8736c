"""Optimizer and learning-rate schedule."""

from typing import Any, Literal, final

import torch
from pydantic import Field, NonNegativeFloat, NonNegativeInt, PositiveFloat, PositiveInt
from torch import nn

from crossfade.core.validation import Section
from crossfade.models.frame.detailed_vit import find_coarse
from crossfade.models.video_network import VideoNetwork

Schedule = Literal["poly", "step", "constant"]


class OptimizerConfig(Section):
    """Options of the optimizer and its learning-rate schedule.

    Attributes:
        name: "adamw", "adam", "sgd" with momentum 0.9 (the published setting), or "muon": Muon (Jordan et al., 2024)
            for a detail branch, which learns faint lines in far fewer steps with it, and NAdamW for all else.
            "muon_adamw" has the fused AdamW in place of NAdamW, which is much faster for an encoder that learns.
        lr: peak learning rate.
        encoder_multiplier: factor of `lr` for the encoder; below 1 its pretrained weights change more slowly.
        layer_decay: in a `detailed_vit`, the learning rate of each block of the encoder over that of the next one.
        head_multiplier: factor of `lr` for the heads and the temporal module.
        detail_multiplier: factor of `lr` for the detail branch of a `detailed_vit`.
        frozen_stride: the encoder's stages up to this stride are frozen; 0: none. A stride of 4 saves at least a
            quarter of a step's time.
        weight_decay: factor of the weight decay, which is decoupled for adamw.
        norm_decay: whether weight decay applies to the encoder's normalization layers (published for transformers: no).
        warmup: steps of linear warm-up.
        warmup_start: the learning-rate factor at the first warm-up step; None: 1 / warmup.
        schedule: "poly": polynomial decay, see `power`; "step": a tenth of the rate in the second half of `horizon`
            (DAVSS); or "constant".
        head_schedule: schedule of the heads and the temporal module; None: the same (ADVENT, TPS and STCL: constant).
        power: exponent of the polynomial decay: end + (lr - end) · (1 - step / horizon) ** power.
        horizon: number of steps after which the schedule ends; None: that of the training (ADVENT, TPS and STCL:
            250,000, of which 40,000 are run).
        end: learning rate at the end of the schedule, before the multipliers.
        clip_norm: the largest gradient norm; 0: no clipping.
    """

    name: Literal["adamw", "adam", "sgd", "muon", "muon_adamw"] = "adamw"
    lr: PositiveFloat = 5e-4
    encoder_multiplier: PositiveFloat = 1.0
    head_multiplier: PositiveFloat = 4.0
    detail_multiplier: PositiveFloat = Field(default=5.0, repr=False)  # few networks have such a branch
    frozen_stride: NonNegativeInt = 0
    weight_decay: NonNegativeFloat = 0.01
    norm_decay: bool = True
    warmup: NonNegativeInt = 20
    warmup_start: float | None = Field(default=None, ge=0.0, le=1.0)
    schedule: Schedule = "poly"
    head_schedule: Schedule | None = None
    power: float = Field(default=0.9, ge=0.0)
    horizon: PositiveInt | None = None
    end: NonNegativeFloat = 0.0
    clip_norm: NonNegativeFloat = 0.0
    layer_decay: float = Field(default=1.0, gt=0.0, le=1.0, repr=False)


def build_optimizer(network: VideoNetwork, config: OptimizerConfig) -> torch.optim.Optimizer:
    """Build an optimizer with one parameter group for the encoder and one for the head and temporal module.

    A detail branch forms a group of its own, and so do the encoder's normalization layers without `norm_decay`. This
    also freezes the stages up to `frozen_stride`.
    """
    if config.frozen_stride:
        network.frame.freeze(config.frozen_stride)
    p, groups = config, network.frame.parameter_groups()
    spared = set() if p.norm_decay else _normalization_parameter_ids(network.frame)
    new = {"multiplier": p.head_multiplier, "schedule": p.head_schedule or p.schedule}
    parts = []
    for depth, layer in enumerate(_encoder_layers(network, p)):
        old = {"multiplier": p.encoder_multiplier * p.layer_decay**depth, "schedule": p.schedule}
        parts.append(([x for x in layer if id(x) not in spared], old))
        parts.append(([x for x in layer if id(x) in spared], {**old, "weight_decay": 0.0}))
    parts += [
        ([*groups["head"], *network.temporal.parameters()], new),
        (groups.get("detail", []), {**new, "multiplier": p.detail_multiplier}),
    ]
    learned = [{"params": [x for x in group if x.requires_grad], **options} for group, options in parts if group]
    if p.name == "sgd":
        return torch.optim.SGD(learned, lr=p.lr, momentum=0.9, weight_decay=p.weight_decay)
    if p.name == "muon":
        for group in learned[: -1 if "detail" in groups else None]:
            group["use_fallback"] = True
        return _muon(learned, p)
    if p.name == "muon_adamw" and "detail" in groups:
        return _Joined(_adam(learned[:-1], p), _muon(learned[-1:], p))
    return _adam(learned, p)


def _encoder_layers(network: VideoNetwork, p: OptimizerConfig) -> list[list[nn.Parameter]]:
    """List the encoder's parameters by learning rate, from the highest one."""
    coarse = find_coarse(network.frame)
    if coarse is None or p.layer_decay == 1:
        return [network.frame.parameter_groups()["encoder"]]
    return [[*block.parameters()] for block in reversed(coarse.encoder.blocks)]


def _adam(groups: list[dict[str, Any]], p: OptimizerConfig) -> torch.optim.Optimizer:
    kind = torch.optim.Adam if p.name == "adam" else torch.optim.AdamW
    return kind(groups, lr=p.lr, weight_decay=p.weight_decay, fused=True)  # one pass over each tensor, not a dozen


def _muon(groups: list[dict[str, Any]], p: OptimizerConfig) -> torch.optim.Optimizer:
    from timm.optim import Muon  # imported here because it takes a while to load

    muon: torch.optim.Optimizer = Muon(groups, p.lr, p.weight_decay, momentum=0.9, nesterov=True)
    return muon


@final
class _Joined(torch.optim.Optimizer):
    """Several optimizers as one, whose parameter groups are theirs."""

    def __init__(self, *parts: torch.optim.Optimizer) -> None:
        super().__init__([group for part in parts for group in part.param_groups], {})
        self._parts = parts

    def step(self, closure: Any = None) -> Any:
        for part in self._parts:
            part.step()

    def state_dict(self) -> dict[str, Any]:
        return {"parts": [part.state_dict() for part in self._parts]}

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        for part, state in zip(self._parts, state_dict["parts"], strict=True):
            part.load_state_dict(state)
        self.param_groups = [group for part in self._parts for group in part.param_groups]  # loading replaces them


def set_learning_rate(optimizer: torch.optim.Optimizer, config: OptimizerConfig, step: int, total: int) -> float:
    """Set each group's learning rate for step `step` of `total`, and return the encoder's."""
    for group in optimizer.param_groups:
        group["lr"] = _scheduled_rate(group["schedule"], config, step, total) * group["multiplier"]
    return _scheduled_rate(config.schedule, config, step, total) * config.encoder_multiplier


def _scheduled_rate(schedule: Schedule, p: OptimizerConfig, step: int, total: int) -> float:
    """Return the scheduled learning rate, before the groups' multipliers."""
    warm, start, until = 1.0, p.warmup_start, p.horizon or total
    if step < p.warmup:
        warm = (step + 1) / p.warmup if start is None else start + (1.0 - start) * step / p.warmup
    if schedule == "constant":
        return p.lr * warm
    if schedule == "step":
        return p.lr * warm * (1.0 if 2 * step < until else 0.1)
    decay: float = max(0.0, 1.0 - step / until) ** p.power
    return p.lr * warm * decay + p.end * warm * (1.0 - decay)


def _normalization_parameter_ids(module: nn.Module) -> set[int]:
    """Return the ids of the parameters of all normalization layers."""
    kinds = (nn.LayerNorm, nn.GroupNorm, nn.modules.batchnorm._BatchNorm)
    return {id(p) for m in module.modules() if isinstance(m, kinds) for p in m.parameters(recurse=False)}
