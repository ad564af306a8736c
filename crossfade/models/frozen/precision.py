"""Run a transformer in lower precision on devices that have instructions for it.

Nearly all of the encoder's time goes into matrix products. Its frozen linear layers are computed in 8-bit integers, and
the attention in bfloat16. Activations get one scale for each token, because a few tokens of DINOv2 are many times as
large as the others: with one scale for the whole tensor, the others would be rounded to zero.

The first block is not quantized: in DINOv2 and SigLIP, it would cause more error than all other blocks together.
"""

import copy
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, Self, final

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from crossfade.core.environment import only_float32
from crossfade.models.frame.detailed_vit import find_coarse
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frame.windows import in_windows
from crossfade.models.video_network import VideoNetwork

MAX_INT8 = 127
"""The integer that the largest magnitude of a token is mapped to."""
ZERO_POINT = 128
"""The unsigned integer that stands for 0."""
FIRST_TENSOR_CORES = 7, 0
"""The compute capability from which on a CUDA GPU is faster in float16."""
WITHOUT_TENSOR_CORES = re.compile(r"\b(GTX 16\d\d|MX[45]50|T(400|500|550|600|1000|1200|2000))\b")
"""The names of the GPUs that have that capability and no tensor cores; some of them give NaN in float16."""


@dataclass(frozen=True)
class Precision:
    """The number formats of an encoder; the default is float32 throughout.

    Attributes:
        int8: whether the linear layers multiply 8-bit integers.
        bf16: whether everything else is computed in bfloat16.
        weight_bits: how many of these bits the weights use. Without VNNI, a CPU adds pairs of products in 16 bits,
            which overflow with more than 7.
        fp16: whether float16 takes the place of bfloat16, which the tensor cores of a T4 or a V100 lack.
    """

    int8: bool = False
    bf16: bool = False
    weight_bits: int = 8
    fp16: bool = field(default=False, repr=False)

    @classmethod
    def fastest(cls, device: torch.device) -> Self:
        """Return the formats that a device has instructions for; emulating them is slower than float32.

        Encoders, heads and the trainer all take their formats from here, so `CROSSFADE_FLOAT32=on` reaches them all.
        """
        if only_float32():
            return cls()
        if device.type == "cuda":
            with torch.cuda.device(device):
                if torch.cuda.is_bf16_supported(including_emulation=False):
                    return cls(bf16=True)
                is_recent = torch.cuda.get_device_capability() >= FIRST_TENSOR_CORES
                return cls(fp16=is_recent and not WITHOUT_TENSOR_CORES.search(torch.cuda.get_device_name()))
        has = torch.cpu.get_capabilities() if device.type == "cpu" else {}
        bf16 = bool(has.get("avx512_bf16")) and torch.backends.cpu.get_cpu_capability() != "AVX2"  # as the user asks
        if has.get("avx2") and torch.backends.mkldnn.is_available():
            for bits in (8, 7):
                if _multiplies_exactly(bits):
                    return cls(True, bf16, bits)
        return cls(False, bf16)

    def autocast(self, device: torch.device) -> torch.autocast:
        """Return the context in which a device computes in these formats.

        In it, `torch.cat` and `torch.stack` refuse float16, which cached features have: convert these first.
        """
        if self.fp16:
            return torch.autocast(device.type, torch.float16)
        return torch.autocast(device.type if self.bf16 else "cpu", torch.bfloat16, self.bf16)

    def __str__(self) -> str:
        integers = "int8" if self.weight_bits == 8 else f"int8 with weights of {self.weight_bits} bits"
        return " and ".join([integers] * self.int8 + ["bf16"] * self.bf16 + ["fp16"] * self.fp16) or "fp32"


def _multiplies_exactly(weight_bits: int) -> bool:
    """Try a product of the largest integers, because an overflow raises no error."""
    signs = torch.ones((64, 64), dtype=torch.int8, device="cpu")
    signs[::2] = -1
    tokens = MAX_INT8 * signs
    weights = (2 ** (weight_bits - 1) - 1) * signs
    return torch.equal(_IntegerProduct(weights)(tokens).int(), tokens.int() @ weights.int().T)


class _IntegerProduct:
    """Multiplies int8 tokens (N, C) by int8 weights (K, C) in oneDNN, and returns (N, K) float32."""

    def __init__(self, weights: Tensor) -> None:
        self._packed = torch.ops.onednn.qlinear_prepack(weights, None)
        self._scales = weights.new_ones(1, dtype=torch.float32)
        self._zeros = weights.new_zeros(1, dtype=torch.int64)

    def __deepcopy__(self, memo: object) -> Self:
        return self  # packed weights cannot be copied, and never change

    def __call__(self, tokens: Tensor) -> Tensor:
        unsigned = tokens.view(torch.uint8) ^ ZERO_POINT  # which adds it; the instructions take one unsigned factor
        products: Tensor = torch.ops.onednn.qlinear_pointwise(
            *(unsigned, 1.0, ZERO_POINT),
            *(self._packed, self._scales, self._zeros, None),  # the weights, without a bias
            *(1.0, 0, torch.float32, "none", [], ""),  # the result, without an activation
        )
        return products


@final
class ReducedEncoder:
    """The encoder of a `FrozenViT` in some precision. The model itself is not changed."""

    def __init__(self, model: FrozenViT, precision: Precision) -> None:
        """Copy the model if its weights have to be converted."""
        self.precision = precision
        self.model = model if precision == Precision() else copy.deepcopy(model)
        for parent in self.model.encoder.modules():
            if precision.bf16 and model.mean.is_cpu and hasattr(parent, "fused_attn"):
                parent.fused_attn = False  # the CPU's fused kernel is slow in bfloat16
        reduce_linear_layers(self.model.encoder, precision)

    @torch.no_grad()
    def __call__(self, frame: Tensor) -> Tensor:
        """Compute the features (B, C, h, w) of frames (B, 3, H, W) in [0, 1], on the model's device."""

        def encode(rows: slice, columns: slice) -> Tensor:
            with self.precision.autocast(self.model.mean.device):
                (features,) = self.model.encode(frame[..., rows, columns].to(self.model.mean.device)).values()
            return features

        return in_windows(encode, frame.shape[-2:], self.model.window)  # the same windows as in a prediction


@final
class FastestProducts(TorchFunctionMode):
    """A context in which a CPU computes the linear layers of a network that trains in its fastest formats.

    Frozen layers use int8, as far as no gradient passes them, and layers that learn use bfloat16. Autocast is hardly
    faster, and would round the head and the loss too. The network is not changed, so its checkpoints and its copies
    keep their weights in float32.

    Attributes:
        precision: The formats that are in use, of those that this CPU has.
    """

    def __init__(self, network: nn.Module) -> None:
        super().__init__()
        fastest = Precision.fastest(torch.device("cpu"))
        frozen = [each for each in _later_layers(network) if fastest.int8 and not each.weight.requires_grad]
        linear = (each.weight for each in network.modules() if type(each) is nn.Linear)
        self._frozen = {id(each.weight): Int8Linear(each, fastest.weight_bits) for each in frozen}
        self._learning = {id(weight) for weight in linear if fastest.bf16 and weight.requires_grad}
        self.precision = replace(fastest, int8=bool(self._frozen), bf16=bool(self._learning))

    def __torch_function__(self, func: Callable[..., Any], types: Any, args: Any = (), kwargs: Any = None) -> Any:
        """Replace the products with the network's weights, and run every other function as it is."""
        if func is F.linear and id(args[1]) in self._frozen and not args[0].requires_grad:
            return self._frozen[id(args[1])](args[0])
        if func is F.linear and id(args[1]) in self._learning and not kwargs:
            return func(*(None if each is None else each.bfloat16() for each in args)).to(args[0].dtype)
        return func(*args, **kwargs or {})


def in_int8(network: VideoNetwork) -> VideoNetwork:
    """Copy a network on the CPU for inference with its frozen transformer in int8; return it if it cannot gain."""
    precision = Precision.fastest(next(network.parameters()).device)
    if not precision.int8 or find_coarse(network.frame) is None:
        return network
    network = copy.deepcopy(network)
    for part in network.modules():
        if isinstance(part, FrozenViT):
            reduce_linear_layers(part.encoder, precision)
    return network


def reduce_linear_layers(module: nn.Module, precision: Precision) -> None:
    """Replace a transformer's linear layers after its first block by `Int8Linear`, if the precision has int8."""
    for layer, name in _later_layers(module).items() if precision.int8 else ():
        module.set_submodule(name, Int8Linear(layer, precision.weight_bits))


def _later_layers(module: nn.Module) -> dict[nn.Linear, str]:
    """Return the linear layers of a transformer with their names, without those of its first block."""
    layers = {each: name for name, each in module.named_modules() if type(each) is nn.Linear}
    stacks = (each for each in module.modules() if isinstance(each, nn.Sequential | nn.ModuleList))
    blocks = ({*block.modules()} for stack in stacks for block in stack)
    first = next((block for block in blocks if not block.isdisjoint(layers)), set())
    return {layer: name for layer, name in layers.items() if layer not in first}


@final
class Int8Linear(nn.Module):
    """A linear layer with 8-bit weights, which quantizes each token of its input with a scale of its own."""

    def __init__(self, layer: nn.Linear, weight_bits: int) -> None:
        """Quantize the weights of a layer, with one scale for each output channel."""
        super().__init__()
        weights, scales = quantize_rows(layer.weight.detach(), 2 ** (weight_bits - 1) - 1)
        self._product = _IntegerProduct(weights)
        self.scales = scales.flatten()
        self.bias = torch.zeros_like(self.scales) if layer.bias is None else layer.bias.detach()

    def forward(self, tokens: Tensor) -> Tensor:
        """Map (..., inputs) to (..., outputs); the result is in bfloat16 under autocast, as that of `nn.Linear` is."""
        integers, scales = quantize_rows(tokens.flatten(0, -2).float())
        result = self._product(integers).mul_(scales).mul_(self.scales).add_(self.bias).unflatten(0, tokens.shape[:-1])
        return result.bfloat16() if torch.is_autocast_enabled("cpu") else result


def quantize_rows(matrix: Tensor, limit: int = MAX_INT8) -> tuple[Tensor, Tensor]:
    """Split a matrix (N, C) into int8 values (N, C) up to ±`limit`, and scales (N, 1) whose product approximates it."""
    largest = torch.maximum(matrix.amax(1, keepdim=True), -matrix.amin(1, keepdim=True))
    scales = largest.clamp(min=torch.finfo(matrix.dtype).eps) / limit
    return (matrix / scales).round_().to(torch.int8), scales
