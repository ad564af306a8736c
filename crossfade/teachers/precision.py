"""Run a frozen transformer in lower precision on CPUs that have instructions for it.

Nearly all of the encoder's time goes into matrix products. Its linear layers are computed in 8-bit integers, and the
attention in bfloat16. Activations get one scale for each token, because a few tokens of DINOv2 are many times as large
as the others: with one scale for the whole tensor, the others would be rounded to zero.
"""

import copy
import logging
from dataclasses import dataclass
from typing import Self, final

import torch
from torch import Tensor, nn

from crossfade.models.frame.frozen_vit import FrozenViT

MAX_INT8 = 127
"""The integer that the largest magnitude of a token, or of a row of weights, is mapped to."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Precision:
    """The number formats of an encoder; the default is float32 throughout.

    Attributes:
        int8: whether the linear layers multiply 8-bit integers.
        bf16: whether everything else is computed in bfloat16.
    """

    int8: bool = False
    bf16: bool = False

    @classmethod
    def fastest(cls, device: torch.device) -> Self:
        """Return the formats that a device has instructions for; emulating them is slower than float32."""
        has = torch.cpu.get_capabilities() if device.type == "cpu" else {}
        return cls(bool(has.get("avx512_vnni")) and _multiplies_int8_exactly(), bool(has.get("avx512_bf16")))

    def __str__(self) -> str:
        return " and ".join(name for name in ("int8", "bf16") if getattr(self, name)) or "fp32"


def _multiplies_int8_exactly() -> bool:
    """Try a product of large integers, which overflows without an error if oneDNN leaves the CPU's VNNI unused."""
    matrix = torch.full((64, 64), MAX_INT8, dtype=torch.int8, device="cpu")
    matrix[::2] *= -1
    is_exact = torch.equal(torch._int_mm(matrix, matrix.T), matrix.int() @ matrix.int().T)
    if not is_exact:
        _log.warning("the encoder does without int8, because its products are wrong here: is ONEDNN_MAX_CPU_ISA set?")
    return is_exact


@final
class ReducedEncoder:
    """The encoder of a `FrozenViT` in some precision. The model itself is not changed."""

    def __init__(self, model: FrozenViT, precision: Precision) -> None:
        """Copy the model if its weights have to be converted."""
        self.precision, self.model = precision, model if precision == Precision() else copy.deepcopy(model)
        for parent in self.model.encoder.modules():
            if precision.bf16 and hasattr(parent, "fused_attn"):
                parent.fused_attn = False  # the CPU's fused kernel is slow in bfloat16
        reduce_linear_layers(self.model.encoder, precision)

    @torch.no_grad()
    def __call__(self, frame: Tensor) -> Tensor:
        """Compute the features (B, C, h, w) of frames (B, 3, H, W) in [0, 1], on the model's device."""
        with torch.autocast("cpu", torch.bfloat16, self.precision.bf16):
            (features,) = self.model.encode(frame.to(self.model.mean.device)).values()
        return features


def reduce_linear_layers(module: nn.Module, precision: Precision) -> None:
    """Replace the linear layers of a module by `Int8Linear`, if the precision has int8."""
    for parent in list(module.modules()) if precision.int8 else ():
        for name, layer in parent.named_children():
            if type(layer) is nn.Linear:
                setattr(parent, name, Int8Linear(layer))


@final
class Int8Linear(nn.Module):
    """A linear layer with 8-bit weights, which quantizes each token of its input with a scale of its own."""

    def __init__(self, layer: nn.Linear) -> None:
        """Quantize the weights of a layer, with one scale for each output channel."""
        super().__init__()
        self.weight, scales = quantize_rows(layer.weight.detach())
        self.scales = scales.flatten()
        self.bias = torch.zeros_like(self.scales) if layer.bias is None else layer.bias.detach()

    def forward(self, tokens: Tensor) -> Tensor:
        """Map (..., inputs) to (..., outputs); the result is in bfloat16 under autocast, as that of `nn.Linear` is."""
        integers, scales = quantize_rows(tokens.flatten(0, -2).float())
        # torch has no public name for this product; its own quantization library, torchao, calls the same function.
        products = torch._int_mm(integers, self.weight.T)
        result = (products * scales).mul_(self.scales).add_(self.bias).unflatten(0, tokens.shape[:-1])
        return result.bfloat16() if torch.is_autocast_enabled("cpu") else result


def quantize_rows(matrix: Tensor) -> tuple[Tensor, Tensor]:
    """Split a matrix (N, C) into int8 values (N, C) and scales (N, 1) whose product approximates it."""
    largest = torch.maximum(matrix.amax(1, keepdim=True), -matrix.amin(1, keepdim=True))
    scales = largest.clamp(min=torch.finfo(matrix.dtype).eps) / MAX_INT8
    return (matrix / scales).round_().to(torch.int8), scales
