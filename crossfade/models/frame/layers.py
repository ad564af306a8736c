"""Layers shared by several networks."""

from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.core.errors import UserError


def conv_bn_relu(inputs: int, outputs: int, size: int = 1, eps: float = 1e-5, dilation: int = 1) -> nn.Sequential:
    """Build a convolution without bias, BatchNorm and ReLU: (B, inputs, H, W) → (B, outputs, H, W)."""
    return nn.Sequential(
        nn.Conv2d(inputs, outputs, size, padding=dilation * (size // 2), dilation=dilation, bias=False),
        nn.BatchNorm2d(outputs, eps=eps),
        nn.ReLU(inplace=True),
    )


def draw_convolutions(*modules: nn.Module) -> None:
    """Initialize all convolutions from N(0, 2 / fan-out) (He et al., ICCV 2015), with zero biases."""
    for layer in (layer for module in modules for layer in module.modules()):
        if isinstance(layer, nn.Conv2d):
            nn.init.kaiming_normal_(layer.weight, mode="fan_out", nonlinearity="relu")
            if layer.bias is not None:
                nn.init.zeros_(layer.bias)


def draw_head(*modules: nn.Module, classifier: nn.Conv2d) -> None:
    """Initialize a head as in PSPNet and TMANet: He initialization, and N(0, 0.01²) for the classifier."""
    draw_convolutions(*modules, classifier)
    nn.init.normal_(classifier.weight, std=0.01)


def check_statistics(kind: str, branch: nn.Module, values: int) -> None:
    """Raise a UserError if a training BatchNorm layer in a pooling branch would see one value per channel.

    A single value has no variance to normalize by. `values` is the batch size times the pixels of the pooled map.
    """
    if values < 2 and any(isinstance(norm, nn.BatchNorm2d) and norm.training for norm in branch.modules()):
        raise UserError(
            f"frame model '{kind}' needs at least two clips per step in training: raise `batch` in params.yaml"
        )


def separable_conv_bn_relu(inputs: int, outputs: int, dilation: int = 1) -> nn.Sequential:
    """Build a 3x3 depthwise and a 1x1 convolution, each with BatchNorm and ReLU; the spatial size is kept."""
    return nn.Sequential(
        nn.Conv2d(inputs, inputs, 3, padding=dilation, dilation=dilation, groups=inputs, bias=False),
        nn.BatchNorm2d(inputs),
        nn.ReLU(inplace=True),
        *conv_bn_relu(inputs, outputs),
    )


class DilatedDepthwise(nn.Conv2d):
    """A dilated depthwise convolution whose backward pass is several times faster on a CPU.

    oneDNN has fast gradients only for undilated depthwise convolutions. With dilation d, an output pixel depends only
    on every d-th input pixel, so the layer equals an undilated convolution over d * d subsampled images.
    """

    @classmethod
    def replace_in(cls, network: nn.Module) -> None:
        """Convert a network's dilated depthwise convolutions to this class in place, keeping their weights."""
        for layer in network.modules():
            if (
                type(layer) is nn.Conv2d
                and layer.groups == layer.in_channels > 1
                and layer.dilation[0] == layer.dilation[1] > 1
                and layer.stride == (1, 1)
                and layer.padding == tuple(layer.dilation[0] * (size // 2) for size in layer.kernel_size)
                and layer.padding_mode == "zeros"
            ):
                layer.__class__ = cls

    def forward(self, input: Tensor) -> Tensor:
        """Convolve (B, C, H, W) as `nn.Conv2d` does, in a form whose gradient is faster when training on a CPU."""
        d = self.dilation[0]
        # With sub-images of one or two rows, the dilated convolution is the faster one.
        if not _trains_on_cpu(input) or min(input.shape[2:]) <= 2 * d:
            return super().forward(input)
        b, c, h, w = input.shape
        rows, columns = -(-h // d), -(-w // d)
        x = F.pad(input, (0, columns * d - w, 0, rows * d - h)).permute(0, 2, 3, 1)  # channels last, as the network
        x = x.reshape(b, rows, d, columns, d, c).permute(2, 4, 0, 1, 3, 5).reshape(d * d * b, rows, columns, c)
        padding = [size // 2 for size in self.kernel_size]
        x = F.conv2d(x.permute(0, 3, 1, 2), self.weight, self.bias, padding=padding, groups=self.groups)
        x = x.permute(0, 2, 3, 1)
        x = x.reshape(d, d, b, rows, columns, -1).permute(2, 3, 0, 4, 1, 5).reshape(b, rows * d, columns * d, -1)
        return x[:, :h, :w].permute(0, 3, 1, 2)


class LargeDepthwise(nn.Conv2d):
    """A depthwise convolution larger than 3x3 whose weight gradient is several times faster on a CPU.

    oneDNN has a fast weight gradient only up to 3x3, but a fast forward pass for any size. The gradient is therefore
    computed by a forward pass, which correlates the input with the gradient of the output.
    """

    @classmethod
    def replace_in(cls, network: nn.Module) -> None:
        """Convert a network's large depthwise convolutions to this class in place, keeping their weights."""
        for layer in network.modules():
            if (
                type(layer) is nn.Conv2d
                and layer.groups == layer.in_channels == layer.out_channels > 1
                and min(layer.kernel_size) > 3
                and layer.dilation == layer.stride == (1, 1)
                and not isinstance(layer.padding, str)
                and layer.padding_mode == "zeros"
            ):
                layer.__class__ = cls

    def forward(self, input: Tensor) -> Tensor:
        """Convolve (B, C, H, W) as `nn.Conv2d` does, in a form whose gradient is faster when training on a CPU."""
        if not _trains_on_cpu(input) or not self.weight.requires_grad:
            return super().forward(input)
        output = F.conv2d(input, self.weight.detach(), padding=self.padding, groups=self.groups)
        output = _WeightGradient.apply(output, input.detach(), self.weight, self.padding)
        # The gradient of a convolution's own bias would run the slow kernel too.
        return output if self.bias is None else output + self.bias.to(output.dtype)[:, None, None]


class _WeightGradient(torch.autograd.Function):
    """Passes on the output of a depthwise convolution, and gives its weights (C, 1, h, w) their gradient."""

    @staticmethod
    def forward(context: Any, output: Tensor, image: Tensor, weight: Tensor, padding: tuple[int, int]) -> Tensor:
        context.save_for_backward(image)
        context.padding, context.shape = padding, weight.shape
        context.mark_dirty(output)  # or it would count as a view, which an in-place activation must not change
        return output

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Tensor, None, Tensor, None]:
        (image,) = context.saved_tensors
        # The batch becomes one image with B · C channels, in the channels-last layout.
        stacked = image.to(gradient.dtype).permute(2, 3, 0, 1).flatten(2)[None].permute(0, 3, 1, 2)
        sums = F.conv2d(stacked, gradient.flatten(0, 1)[:, None], padding=context.padding, groups=stacked.shape[1])
        return gradient, None, sums.reshape(len(image), *context.shape).sum(0), None


def speed_up_depthwise(network: nn.Module) -> None:
    """Convert the depthwise convolutions whose gradients are slow on a CPU, in place."""
    DilatedDepthwise.replace_in(network)
    LargeDepthwise.replace_in(network)


def _trains_on_cpu(batch: Tensor) -> bool:
    return batch.is_cpu and batch.ndim == 4 and torch.is_grad_enabled() and not torch.compiler.is_compiling()
