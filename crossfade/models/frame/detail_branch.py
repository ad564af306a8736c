"""A light convolutional network that refines coarse class probabilities along the pixels of a frame.

It reads nothing but the frame and the probabilities, so it does not matter where these come from: a head on a
transformer, or a memory of key frames. The head's embedding as a further input gains nothing.
"""

from typing import final

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.models.frame.base import WINDOW
from crossfade.models.frame.layers import conv_bn_relu
from crossfade.models.frame.windows import cells, in_windows

SURROUNDINGS, CONTRAST = 16, 4.0
"""It also reads each pixel's difference from the mean of a square of this side, times this factor. Faint lines then
stand out from the first step on."""
MIDDLE_STRIDE = 4
"""The stride of the level at which the probabilities join the pixels."""
LEAST_PROBABILITY = 0.01
"""Is added to the coarse probabilities, so that the pixels can bring back a thin thing that they have missed."""


@final
class DetailBranch(nn.Module):
    """A U-Net of three levels, with `channels`, twice and three times as many. Untrained, it only enlarges."""

    def __init__(self, num_classes: int, channels: int) -> None:
        super().__init__()
        fine, middle, coarse = channels, 2 * channels, 3 * channels
        self.stem = nn.Sequential(_halving(6, fine, 4), conv_bn_relu(fine, fine, 3))
        self.down = _halving(fine, middle, 2)
        self.classes = nn.Conv2d(num_classes, middle, 1)
        self.before, self.after = conv_bn_relu(middle, middle, 3), conv_bn_relu(middle, middle, 3)
        self.context = nn.Sequential(
            _halving(middle, coarse, 2),
            conv_bn_relu(coarse, coarse, 3),
            conv_bn_relu(coarse, coarse, 3, dilation=2),
            nn.Conv2d(coarse, middle, 1),
        )
        self.up = nn.Conv2d(middle, fine, 1)
        self.fuse = conv_bn_relu(fine, fine, 3)
        self.classifier = nn.Conv2d(fine, num_classes, 1)
        for weights in self.classifier.parameters():
            nn.init.zeros_(weights)

    def forward(self, image: Tensor, logits: Tensor) -> tuple[Tensor, Tensor]:
        """Return logits (B, K, H / 2, W / 2) and their embedding, for images (B, 3, H, W) and logits of any size."""
        # All levels cover the same area only if no pooling leaves a remainder.
        image = _resized(image, [(side + SURROUNDINGS - 1) // SURROUNDINGS * SURROUNDINGS for side in image.shape[-2:]])
        probabilities = logits.float().softmax(1)
        hints = self.classes(4 * probabilities)
        is_whole = self.training or torch.compiler.is_compiling() or torch.jit.is_tracing()  # a graph takes any size
        embedding = self._embed(image, hints) if is_whole else self._embed_in_windows(image, hints)
        coarse = _resized((probabilities + LEAST_PROBABILITY).log(), embedding.shape[-2:])
        return coarse + self.classifier(embedding), embedding

    def _embed(self, image: Tensor, hints: Tensor) -> Tensor:
        image = image.contiguous(memory_format=torch.channels_last)
        surroundings = _resized(F.avg_pool2d(image, SURROUNDINGS), image.shape[-2:])
        fine = self.stem(torch.cat([image - 0.5, CONTRAST * (image - surroundings)], 1))
        middle = self.down(fine)
        middle = middle + _resized(hints, middle.shape[-2:])
        middle = middle + self.before(middle)
        middle = middle + _resized(self.context(middle), middle.shape[-2:])
        middle = middle + self.after(middle)
        embedding: Tensor = self.fuse(fine + _resized(self.up(middle), fine.shape[-2:]))
        return embedding

    def _embed_in_windows(self, image: Tensor, hints: Tensor) -> Tensor:
        """Give the same as `_embed`, because no output depends on pixels beyond a window's margin."""
        hints = _resized(hints, [side // MIDDLE_STRIDE for side in image.shape[-2:]])

        def embed(rows: slice, columns: slice) -> Tensor:
            own = hints[..., cells(rows, MIDDLE_STRIDE), cells(columns, MIDDLE_STRIDE)]
            return self._embed(image[..., rows, columns], own)

        return in_windows(embed, image.shape[-2:], WINDOW)


def _halving(inputs: int, outputs: int, size: int) -> nn.Sequential:
    """Halve the resolution. A kernel of even size keeps the cells centered, as bilinear resizing assumes."""
    convolution = nn.Conv2d(inputs, outputs, size, 2, size // 2 - 1, bias=False)
    return nn.Sequential(convolution, nn.BatchNorm2d(outputs), nn.ReLU(inplace=True))


def _resized(maps: Tensor, size: torch.Size | list[int]) -> Tensor:
    """Resize bilinearly; unlike `upsample`, it compares no sizes, which would fix them in a traced graph."""
    return F.interpolate(maps, size, mode="bilinear", align_corners=False)
