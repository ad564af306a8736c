"""DTERN: stores every previous frame as two small sets of exemplars."""

import math
from collections.abc import Sequence
from typing import Annotated, final

import torch
import torch.nn.functional as F
from pydantic import Field, NegativeInt, PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Arguments, AsTuple, Dropout, OddSide
from crossfade.models.frame.base import FrameModel, FrameOutput, upsample
from crossfade.models.frame.layers import conv_bn_relu, draw_convolutions
from crossfade.models.temporal.base import Reading, Slot, TemporalModule
from crossfade.models.temporal.schedule import SlidingMemory

FRAME_WEIGHT, EXEMPLAR_WEIGHT = 2.0, 1.0
"""Weights in training of the frame model's logits and of the class keys' logits; the module's own logits weigh 1."""


class DTERNConfig(Arguments):
    """Arguments of `DTERN`.

    Attributes:
        exemplars: number of exemplars E of a frame and layer; published: 250, 200, 150, 124 with MiT-B0, B1, B2, B5.
        channels: the number of channels C of the features and exemplars.
        offsets: the offsets of the earlier frames that are used, relative to the current one, oldest first.
        heads: attention heads of each of the two layers.
        kernels: odd side lengths of the context's kernels; published: 13, 11, 9, 7 with MiT-B0 and for Cityscapes.
        dropout: probability of dropping a channel before the classifier.
    """

    exemplars: PositiveInt = 150
    channels: PositiveInt = 256
    offsets: Annotated[tuple[NegativeInt, ...], AsTuple, Field(min_length=1)] = (-9, -6, -3)
    heads: Annotated[tuple[PositiveInt, ...], AsTuple, Field(min_length=2, max_length=2)] = (2, 4)
    kernels: Annotated[tuple[OddSide, ...], AsTuple] = (11, 9, 7, 5)
    dropout: Dropout = 0.1


@final
class DTERN(TemporalModule):
    """Local and global temporal exemplars on the feature pyramid of a frame model; logits at the frame model's size.

    The trunk X is the pyramid (strides 4 and up) at the size of its second level. A previous frame matters only through
    the exemplars of two layers, both computed from its own X: a slot holds these 2·E·C numbers, and every frame of a
    video passes through the encoder once.

    Without a slot (the first frames of a video, see `SlidingMemory` "spread") it returns the frame's own logits.
    """

    config_class = DTERNConfig
    learns_through_past = True
    untrained_arguments = frozenset({"offsets"})

    def __init__(self, config: DTERNConfig, frame: FrameModel, num_classes: int) -> None:
        super().__init__()
        widths = frame.channels
        self.levels = [s for s in sorted(widths) if s >= 4] if sum(s >= 4 for s in widths) >= 2 else sorted(widths)
        if len(self.levels) < 2:
            raise ValueError(
                f"it needs features at two or more strides, and the frame model has the strides {sorted(widths)}"
            )
        if any(config.channels % h for h in config.heads):
            raise ValueError(
                f"heads must be two numbers that divide channels ({config.channels}), not {list(config.heads)}"
            )
        self.schedule = SlidingMemory(tuple(config.offsets), start="spread")
        self.embed = nn.ModuleList([conv_bn_relu(widths[stride], config.channels) for stride in self.levels])
        self.fuse = conv_bn_relu(config.channels * len(self.levels), config.channels)
        self.first = LocalExemplarLayer(config.channels, config.exemplars, config.heads[0], config.kernels, fuses=False)
        self.second = LocalExemplarLayer(config.channels, config.exemplars, config.heads[1], config.kernels, fuses=True)
        self.overall = GlobalExemplarModule(config.channels, num_classes)
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(frame.embedding_channels + config.channels, num_classes, 1)

    def encode(self, output: FrameOutput) -> Slot:
        """Store the frame's exemplars (weighted means of its pixel features) for both layers, (B, E, C) each."""
        trunk = self._trunk(output)
        first = self.first.assign(trunk)
        second = self.second.assign(trunk, first)
        return {"first": gather(trunk, first), "second": gather(trunk, second)}

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Let the frame's features attend over its own exemplars and those of earlier frames, and classify them."""
        if not slots:
            return Reading(output.logits)
        x = self._trunk(output)
        first = self.first.assign(x)
        x = self.first(x, gather(x, first), [slot["first"] for slot in slots])
        second = self.second.assign(x, first)
        x = self.second(x, gather(x, second), [slot["second"] for slot in slots])
        x, of_classes = self.overall(x)
        both = torch.cat([upsample(output.embedding, (x.shape[-2], x.shape[-1])), x], 1)
        logits = self.classifier(self.dropout(both))
        return Reading(
            upsample(logits, (output.logits.shape[-2], output.logits.shape[-1])),
            also={"frame": (output.logits, FRAME_WEIGHT), "exemplar": (of_classes, EXEMPLAR_WEIGHT)},
            maps={"embedding": both},
        )

    def _trunk(self, output: FrameOutput) -> Tensor:
        """Fuse the encoder's feature pyramid into one map (B, C, H, W), at the size of its second level."""
        size = output.features[self.levels[1]].shape[-2:]
        maps = [embed(output.features[s]) for embed, s in zip(self.embed, self.levels, strict=True)]
        maps = [F.interpolate(x, size, mode="bilinear", align_corners=False) for x in maps]
        return self.fuse(torch.cat(maps[::-1], 1))  # deepest first, as published


@final
class Context(nn.Module):
    """Context of a pixel: large kernels, gated by the means of its row and column (DTERN, step 1)."""

    def __init__(self, channels: int, kernels: Sequence[int]) -> None:
        super().__init__()
        self.plain = nn.Conv2d(channels, channels, 1)
        self.smooth = nn.Sequential(
            nn.Conv2d(channels, channels, 1), nn.GELU(), nn.Conv2d(channels, channels, 3, padding=1, groups=channels)
        )
        self.around = nn.ModuleList(
            [nn.Conv2d(channels, channels, k, padding=k // 2, groups=channels) for k in kernels]
        )
        self.local = _conv_bn_gelu(channels)
        self.across = _conv_bn(channels, (1, 3))
        self.down = _conv_bn(channels, (3, 1))
        self.strip = nn.Sequential(
            nn.Conv2d(channels, channels, (1, 11), padding=(0, 5), groups=channels),
            nn.GELU(),
            nn.Conv2d(channels, channels, (11, 1), padding=(5, 0), groups=channels),
        )
        self.out = _conv_bn_gelu(channels)

    def forward(self, x: Tensor) -> Tensor:
        """Compute the context of features (B, C, H, W), in the same shape."""
        plain, smooth = F.gelu(self.plain(x)), self.smooth(x)
        local = self.local(torch.stack([plain, *(conv(plain) for conv in self.around)]).sum(0))
        # (B, C, 1, W) + (B, C, H, 1): one row and one column, broadcast to the whole map.
        crossing = self.across(smooth.mean(2, keepdim=True)) + self.down(smooth.mean(3, keepdim=True))
        return self.out(local * self.strip(crossing).sigmoid() + local)


@final
class Gate(nn.Module):
    """Weights each pixel's assignment to the exemplars by its similarity to a learned prompt (DTERN, step 3).

    It computes Mᵀ(a · clamp(cos(a, p), 0, 1)), with a the assignment, p the prompt, and M a learned matrix.
    """

    def __init__(self, exemplars: int) -> None:
        super().__init__()
        self.prompt = nn.Parameter(torch.randn(exemplars))
        self.transform = nn.Parameter(torch.eye(exemplars))

    def forward(self, assignment: Tensor) -> Tensor:
        """Gate an assignment (B, K, N) of N pixels to K exemplars."""
        likeness = F.cosine_similarity(assignment, self.prompt[None, :, None], dim=1).clamp(0, 1)
        return self.transform.T @ (assignment * likeness[:, None])


@final
class LocalExemplarLayer(nn.Module):
    """Pixels attend over exemplars of the current and of previous frames (one of the two stacked layers of DTERN).

    `assign` and `gather` depend on a single frame; the exemplars they give are all that is remembered of it. One layer
    norm is used in three places, as published. A layer that `fuses` takes up the assignment of the layer below.
    """

    def __init__(self, channels: int, exemplars: int, heads: int, kernels: Sequence[int], fuses: bool) -> None:
        super().__init__()
        self.heads = heads
        self.context = Context(channels, kernels)
        self.assignment = nn.Conv2d(channels, exemplars, 1, bias=False)
        self.below = Gate(exemplars) if fuses else None
        self.own = Gate(exemplars) if fuses else None
        self.slope, self.offset = nn.Parameter(torch.ones(1)), nn.Parameter(torch.zeros(1))
        self.norm = nn.LayerNorm(channels)
        self.query, self.key = nn.Linear(channels, channels), nn.Linear(channels, channels)
        self.value, self.project = nn.Linear(channels, channels), nn.Linear(channels, channels)
        self.widen = nn.Conv2d(channels, 4 * channels, 1)
        self.mix = nn.Conv2d(4 * channels, 4 * channels, 3, padding=1, groups=4 * channels)
        self.narrow = nn.Conv2d(4 * channels, channels, 1)

    def assign(self, x: Tensor, below: Tensor | None = None) -> Tensor:
        """Compute the logits (B, K, H·W) that assign the pixels of features (B, C, H, W) to K exemplars."""
        own = self.assignment(self.context(x)).flatten(2)
        if self.below is None or self.own is None or below is None:
            return own
        return (self.below(below) + self.own(own)) / 2

    def forward(self, x: Tensor, own: Tensor, past: Sequence[Tensor]) -> Tensor:
        """Update features (B, C, H, W) by attention over their exemplars (B, K, C) and those of earlier frames.

        These are steps 5 to 7 of DTERN.
        """
        merged = own
        for other in past:
            likeness = F.cosine_similarity(own, other, dim=-1)
            merged = merged + torch.sigmoid(self.offset + self.slope * likeness)[..., None] * other
        exemplars = self.norm(merged)
        tokens = x.flatten(2).transpose(1, 2)
        query, key, value = self.query(tokens), self.key(exemplars), self.value(exemplars)
        attended = F.scaled_dot_product_attention(
            self._split_heads(query), self._split_heads(key), self._split_heads(value)
        )
        attended = self.project(attended.transpose(1, 2).flatten(2))
        x = x + _tokens_to_map(self.norm(attended), x)
        wide = self.narrow(F.gelu(self.mix(self.widen(x))))
        return x + self.norm(wide.permute(0, 2, 3, 1)).permute(0, 3, 1, 2)

    def _split_heads(self, tokens: Tensor) -> Tensor:
        """Split tokens into heads: (B, N, C) → (B, heads, N, C / heads)."""
        return tokens.unflatten(2, (self.heads, -1)).transpose(1, 2)


def gather(x: Tensor, assignment: Tensor) -> Tensor:
    """Compute exemplars (B, K, C) of features (B, C, H, W): means weighted by a softmax of `assignment`, (B, K, H·W),
    over the pixels (step 4)."""
    return assignment.softmax(2) @ x.flatten(2).transpose(1, 2)


@final
class GlobalExemplarModule(nn.Module):
    """Pixels attend over a class context of the whole frame: one learned key and value per class.

    Weights start as published: truncated N(0, 0.02²) in keys, values and linear layers, N(0, 2 / fan-out) in
    convolutions.
    """

    def __init__(self, channels: int, num_classes: int) -> None:
        super().__init__()
        self.class_keys = nn.Parameter(torch.empty(num_classes, channels))
        self.class_values = nn.Parameter(torch.empty(num_classes, channels))
        self.query, self.key = nn.Linear(channels, channels), nn.Linear(channels, channels)
        self.pixel_query, self.pixel_key = conv_bn_relu(channels, channels), conv_bn_relu(channels, channels)
        self.pixel_value, self.out = conv_bn_relu(channels, channels), conv_bn_relu(channels, channels)
        for weight in (self.class_keys, self.class_values, self.query.weight, self.key.weight):
            nn.init.trunc_normal_(weight, std=0.02)
        for linear in (self.query, self.key):
            nn.init.zeros_(linear.bias)
        draw_convolutions(self)

    def forward(self, x: Tensor) -> tuple[Tensor, Tensor]:
        """Add context to (B, C, H, W); also return the logits of the class keys, (B, num_classes, H, W)."""
        tokens = x.flatten(2).transpose(1, 2)
        scores = self.query(tokens) @ self.key(self.class_keys).T / math.sqrt(x.shape[1])
        context = _tokens_to_map(scores.softmax(2) @ self.class_values, x)
        query, key, value = (
            part.flatten(2).transpose(1, 2)[:, None]
            for part in (self.pixel_query(x), self.pixel_key(context), self.pixel_value(context))
        )
        attended = F.scaled_dot_product_attention(query, key, value)
        return x + self.out(_tokens_to_map(attended[:, 0], x)), _tokens_to_map(scores, x)


def _tokens_to_map(tokens: Tensor, like: Tensor) -> Tensor:
    """Reshape tokens (B, H·W, C) to a map (B, C, H, W) with the height and width of `like`."""
    return tokens.transpose(1, 2).unflatten(2, like.shape[-2:])


def _conv_bn(channels: int, size: tuple[int, int]) -> nn.Sequential:
    padding = (size[0] // 2, size[1] // 2)
    return nn.Sequential(nn.Conv2d(channels, channels, size, padding=padding, bias=False), nn.BatchNorm2d(channels))


def _conv_bn_gelu(channels: int) -> nn.Sequential:
    return nn.Sequential(nn.Conv2d(channels, channels, 1), nn.BatchNorm2d(channels), nn.GELU())
