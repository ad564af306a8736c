"""HRDA (Hoyer et al., ECCV 2022): a low-resolution context view of the frame, fused with high-resolution detail crops.

One inner frame model predicts both. Within a crop, a scale attention that is learned from the context weights the two
predictions per class. Training uses one random crop. Evaluation uses sliding windows over the whole frame, and averages
the predictions where they overlap.
"""

import itertools
from collections.abc import Mapping
from typing import Any, final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.models.config import Arguments
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, check_edits, upsample, without_middle


class HRDAConfig(Arguments):
    """Arguments of `HRDA`.

    Attributes:
        inner: `kind` and arguments of the inner frame model.
        width: channels of the hidden layer of the attention.
        overlap: in evaluation, slide windows by half their size (9 windows, as published) or tile them (4 windows).
        pretrained: False builds the inner frame model without pretrained weights, whatever `inner` specifies.
    """

    inner: Mapping[str, Any]
    width: PositiveInt = 64
    overlap: bool = True
    pretrained: bool = True


@final
class HRDA(FrameModel):
    """Multi-resolution fusion with scale attention, wrapped around another frame model.

    The features are those of the half-resolution context, so their strides are twice the inner model's. Logits and
    embedding are fused at the inner model's stride on the full frame. The auxiliary logits are the detail prediction
    inside the crops and the context prediction elsewhere; an auxiliary weight of 0.1 gives the published detail loss,
    λ_d = 0.1. Frames are resized to the nearest multiple of twice the deepest stride.
    """

    config_class = HRDAConfig

    def __init__(self, config: HRDAConfig, num_classes: int) -> None:
        from crossfade.models.frame import FrameModelConfig, build_frame_model

        super().__init__()
        if not isinstance(config.inner.get("kind"), str) or config.inner["kind"] == "hrda":
            raise UserError("inner: HRDA needs another frame model inside; give its `kind` and arguments")
        inner = FrameModelConfig.model_validate(dict(config.inner))
        self.num_classes = num_classes
        self.overlap = config.overlap
        self.inner = build_frame_model(inner if config.pretrained else inner.untrained(), num_classes)
        self.align_corners = self.inner.align_corners
        embedding = self.inner.embedding_channels
        self.attention = nn.Sequential(
            nn.Conv2d(embedding, config.width, 3, padding=1, bias=False),
            nn.BatchNorm2d(config.width),
            nn.ReLU(inplace=True),
            nn.Conv2d(config.width, num_classes, 1),
        )
        self.unit = max(self.inner.channels)

    @property
    def channels(self) -> dict[int, int]:
        """Return the channels by stride; strides are twice those of the inner model, which sees half the resolution."""
        return {2 * stride: width for stride, width in self.inner.channels.items()}

    @property
    def embedding_channels(self) -> int:
        """Return the number of channels of the inner model's embedding."""
        return self.inner.embedding_channels

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Run the inner encoder on the whole frame at half resolution, which HRDA calls the context."""
        halved = {stride // 2: edit for stride, edit in check_edits(edits, self.channels).items()}
        features = self.inner.encode(_halve_resolution(_resize_to_multiple(image, self.unit)), halved)
        return {2 * stride: maps for stride, maps in features.items()}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Segment high-resolution crops of the frame, `features[1]`, and fuse them with the half-resolution result."""
        image = _resize_to_multiple(features[1], self.unit)
        halved = {stride // 2: maps for stride, maps in features.items() if stride != 1}
        context = self.inner.decode({1: _halve_resolution(image), **halved})
        attention = self.attention(context.embedding).sigmoid()
        corners, size = self._detail_crops(image.shape[-2], image.shape[-1])
        crops = [image[:, :, y : y + size[0], x : x + size[1]] for y, x in corners]
        detail = self.inner(torch.cat(crops))
        stride = round(size[0] / detail.logits.shape[-2])
        grid = (image.shape[-2] // stride, image.shape[-1] // stride)
        aligned = self.align_corners
        wide, embedding, weight = (upsample(x, grid, aligned) for x in (context.logits, context.embedding, attention))
        places = [(y // stride, x // stride) for y, x in corners]
        window = (size[0] // stride, size[1] // stride)
        logits, seen = _paste_crops(upsample(detail.logits, window, aligned), places, grid)
        fine, _ = _paste_crops(upsample(detail.embedding, window, aligned), places, grid)
        weight = weight * seen
        fused = wide + weight * (logits - wide)
        embedding = embedding + weight.mean(1, keepdim=True) * (fine - embedding)
        aux = torch.where(seen, logits, wide)
        return FrameOutput(fused, without_middle(features), embedding, aux)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the inner model's groups, with the scale attention added to "head"."""
        groups = self.inner.parameter_groups()
        return {"encoder": groups["encoder"], "head": [*groups["head"], *self.attention.parameters()]}

    def freeze(self, stride: int) -> None:
        """Freeze the inner model's encoder up to this stride."""
        self.inner.freeze(stride)

    def published_encoder(self) -> nn.Module | None:
        """Build the inner model's ImageNet encoder, wrapped to run on the half-resolution context."""
        encoder = self.inner.published_encoder()
        return None if encoder is None else _ContextEncoder(self.unit, encoder)

    def _detail_crops(self, height: int, width: int) -> tuple[list[tuple[int, int]], tuple[int, int]]:
        """Return the top left corners (y, x) of the detail crops, and their size (h, w), half that of the frame."""
        size = (height // 2, width // 2)
        if self.training:
            last = [(whole - part) // self.unit for whole, part in zip((height, width), size, strict=True)]
            y, x = (int(torch.randint(count + 1, ())) * self.unit for count in last)
            return [(y, x)], size
        starts = []
        for whole, part in zip((height, width), size, strict=True):
            step = max(self.unit, part // 2 // self.unit * self.unit) if self.overlap else part
            starts.append(sorted({*range(0, whole - part, step), whole - part}))
        return list(itertools.product(*starts)), size


class _ContextEncoder(nn.Module):
    """An encoder applied to the context; its features are keyed by their stride relative to the full frame."""

    def __init__(self, unit: int, encoder: nn.Module) -> None:
        super().__init__()
        self.unit = unit
        self.encoder = encoder

    def forward(self, image: Tensor) -> dict[int, Tensor]:
        """Encode images (B, 3, H, W) at half resolution, and return the features by stride."""
        return {
            2 * stride: maps
            for stride, maps in self.encoder(_halve_resolution(_resize_to_multiple(image, self.unit))).items()
        }


def _resize_to_multiple(image: Tensor, unit: int) -> Tensor:
    """Resize the frame to the nearest multiple of twice `unit`."""
    size = [max(2 * unit, round(length / (2 * unit)) * 2 * unit) for length in image.shape[-2:]]
    return upsample(image, (size[0], size[1]))


def _halve_resolution(image: Tensor) -> Tensor:
    """Halve the frame's resolution by averaging areas."""
    return F.avg_pool2d(image, 2)


def _paste_crops(parts: Tensor, places: list[tuple[int, int]], grid: tuple[int, int]) -> tuple[Tensor, Tensor]:
    """Paste crop predictions (crops·B, C, h, w) into a map of size `grid`, averaging where they overlap.

    `places` are the crops' top left corners (y, x).

    Returns:
        The map (B, C, H, W), which is 0 outside all crops, and a mask (1, 1, H, W) that is True inside them.
    """
    height, width = parts.shape[-2:]
    total: Tensor | None = None
    count = torch.zeros(1, 1, *grid, dtype=parts.dtype, device=parts.device)
    for part, (y, x) in zip(parts.chunk(len(places)), places, strict=True):
        around = (x, grid[1] - x - width, y, grid[0] - y - height)
        laid = F.pad(part, around)
        total = laid if total is None else total + laid
        count[:, :, y : y + height, x : x + width] += 1
    assert total is not None
    return total / count.clamp_min(1), count > 0
