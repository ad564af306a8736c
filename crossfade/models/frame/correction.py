"""The auxiliary networks of DAVSS: CFNet corrects frames between key frames, and FlowNetS estimates optical flow."""

from typing import final

import torch
from torch import Tensor, nn

from crossfade.models.config import Arguments, Factor
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, check_edits

_NAMES = ("conv1", "conv2", "conv3", "conv3_1", "conv4", "conv4_1", "conv5", "conv5_1", "conv6", "conv6_1")
STRIDES = {name: 1 if name.endswith("_1") else 2 for name in _NAMES}
"""The stride of each encoder convolution, by its published name and in order."""
STAGES = {2: "conv1", 4: "conv2", 8: "conv3_1", 16: "conv4_1", 32: "conv5_1", 64: "conv6_1"}
"""The name of the last convolution at each stride."""


def scaled(channels: int, width: float) -> int:
    """Scale a published number of channels by the width multiplier, to at least 4."""
    return max(4, round(channels * width))


def convolution(inputs: int, outputs: int, size: int, stride: int, norm: bool) -> nn.Sequential:
    """Build a convolution with leaky ReLU 0.1; with `norm`, BatchNorm replaces the bias."""
    conv = nn.Conv2d(inputs, outputs, size, stride, padding=size // 2, bias=not norm)
    return nn.Sequential(conv, *([nn.BatchNorm2d(outputs)] if norm else []), nn.LeakyReLU(0.1, inplace=True))


def deconvolution(inputs: int, outputs: int) -> nn.Sequential:
    """Build a transposed convolution that doubles the resolution, followed by leaky ReLU 0.1."""
    return nn.Sequential(doubling(inputs, outputs), nn.LeakyReLU(0.1, inplace=True))


def doubling(inputs: int, outputs: int) -> nn.ConvTranspose2d:
    """Build a 4x4 transposed convolution of stride 2 without bias: (B, inputs, h, w) → (B, outputs, 2h, 2w)."""
    return nn.ConvTranspose2d(inputs, outputs, 4, stride=2, padding=1, bias=False)


def cropped(maps: Tensor, like: Tensor) -> Tensor:
    """Crop upsampled maps to the size of `like`, which is one pixel smaller where its size is odd."""
    return maps[..., : like.shape[-2], : like.shape[-1]]


CHANNELS = (32, 64, 128, 128, 256, 256, 256, 256, 512, 512)
DECODER_CHANNELS = {32: 256, 16: 128, 8: 64, 4: 32}


class CorrectionConfig(Arguments):
    """Arguments of `Correction`.

    Attributes:
        width: the multiplier of all channel counts; 1 is the published network (9.49 million parameters).
    """

    width: Factor = 1.0


@final
class Correction(FrameModel):
    """The correction network of DAVSS: a U-Net that goes down to stride 64 and predicts logits at stride 4.

    The input, RGB in [0, 1], is not normalized any further. Nothing is pretrained.
    """

    config_class = CorrectionConfig

    def __init__(self, config: CorrectionConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.widths = dict(zip(STRIDES, (scaled(channels, config.width) for channels in CHANNELS), strict=True))
        inputs = 3
        for name, stride in STRIDES.items():
            self.add_module(name, convolution(inputs, self.widths[name], 3, stride, norm=True))
            inputs = self.widths[name]
        for level, (stride, channels) in zip((5, 4, 3, 2), DECODER_CHANNELS.items(), strict=True):
            outputs = scaled(channels, config.width)
            self.add_module(f"deconv{level}", deconvolution(inputs, outputs))
            inputs = self.widths[STAGES[stride]] + outputs
        self.predict_cc = nn.Conv2d(inputs, num_classes, 1)

    @property
    def channels(self) -> dict[int, int]:
        """Return the encoder's channels at strides 2 to 64."""
        return {stride: self.widths[name] for stride, name in STAGES.items()}

    @property
    def embedding_channels(self) -> int:
        """Return the number of channels of the last decoder stage."""
        return self.predict_cc.in_channels

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Return the feature maps at strides 2 to 64, with `edits` applied."""
        edits = check_edits(edits, STAGES)
        strides = {name: stride for stride, name in STAGES.items()}
        x, features = image, {}
        for name in STRIDES:
            x = self.get_submodule(name)(x)
            if name in strides:
                stride = strides[name]
                x = edits[stride](x) if stride in edits else x
                features[stride] = x
        return features

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Upsample through the skip connections, and predict logits at stride 4."""
        x = features[64]
        for level, stride in zip((5, 4, 3, 2), DECODER_CHANNELS, strict=True):
            up = self.get_submodule(f"deconv{level}")(x)
            x = torch.cat([features[stride], cropped(up, features[stride])], 1)
        return FrameOutput(self.predict_cc(x), features, x)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Put all parameters into the optimizer group "head", since none is pretrained."""
        return {"encoder": [], "head": list(self.parameters())}


FLOW_CHANNELS = (24, 48, 96, 96, 192, 192, 192, 192, 384, 384)
FLOW_DECODER_CHANNELS = {32: 192, 16: 96, 8: 48, 4: 24}
FLOW_KERNEL_SIZES = {"conv1": 7, "conv2": 5, "conv3": 5}


@final
class FlowNetS(nn.Module):
    """Estimates optical flow at a quarter of the frames' size; the network of DAVSS has 5.46 million parameters."""

    def __init__(self, width: float = 1.0) -> None:
        super().__init__()
        widths = dict(zip(STRIDES, (scaled(channels, width) for channels in FLOW_CHANNELS), strict=True))
        inputs = 6
        for name, stride in STRIDES.items():
            self.add_module(name, convolution(inputs, widths[name], FLOW_KERNEL_SIZES.get(name, 3), stride, norm=False))
            inputs = widths[name]
        self.predict_flow6 = nn.Conv2d(inputs, 2, 3, padding=1)
        for level, (stride, channels) in zip((5, 4, 3, 2), FLOW_DECODER_CHANNELS.items(), strict=True):
            outputs = scaled(channels, width)
            self.add_module(f"deconv{level}", deconvolution(inputs, outputs))
            self.add_module(f"upsample_flow{level + 1}to{level}", doubling(2, 2))
            inputs = widths[STAGES[stride]] + outputs + 2
            self.add_module(f"predict_flow{level}", nn.Conv2d(inputs, 2, 3, padding=1))

    def pyramid(self, now: Tensor, past: Tensor) -> list[Tensor]:
        """Estimate the optical flow from `now` to `past`, both (B, 3, H, W) RGB in [0, 1], at five resolutions.

        The result has one (B, 2, h, w) tensor for each of the strides 64, 32, 16, 8 and 4, in units of 20 input pixels.
        """
        x, skips = torch.cat([now, past], 1), {}
        for name in STRIDES:
            x = self.get_submodule(name)(x)
            skips[name] = x
        optical_flows = [self.predict_flow6(x)]
        for level, stride in zip((5, 4, 3, 2), FLOW_DECODER_CHANNELS, strict=True):
            skip = skips[STAGES[stride]]
            up = cropped(self.get_submodule(f"deconv{level}")(x), skip)
            coarse = cropped(self.get_submodule(f"upsample_flow{level + 1}to{level}")(optical_flows[-1]), skip)
            x = torch.cat([skip, up, coarse], 1)
            optical_flows.append(self.get_submodule(f"predict_flow{level}")(x))
        return optical_flows

    def forward(self, now: Tensor, past: Tensor) -> Tensor:
        """Estimate the optical flow from `now` to `past` as (B, 2, ⌈H/4⌉, ⌈W/4⌉), in pixels of that resolution."""
        return self.pyramid(now, past)[-1] * 5
