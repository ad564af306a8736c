"""TMANet (Wang et al., ICIP 2021): the current frame attends over keys and values of the frames before it."""

from typing import final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Arguments, Dropout
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.frame.layers import conv_bn_relu, draw_head
from crossfade.models.temporal.base import Reading, Slot, TemporalModule
from crossfade.models.temporal.schedule import SlidingMemory

FRAME_WEIGHT = 0.4
"""Weight of the frame model's own logits in training, as published for the auxiliary head."""


class TMANetConfig(Arguments):
    """Arguments of `TMANet`.

    Attributes:
        frames: T, the number of previous frames; published: 2 for Cityscapes, 4 for CamVid.
        key_channels, value_channels: number of channels of keys and values.
        dropout: probability of dropping a channel before the classifier.
    """

    frames: PositiveInt = 2
    key_channels: PositiveInt = 64
    value_channels: PositiveInt = 256
    dropout: Dropout = 0.1


@final
class TMANet(TemporalModule):
    """Temporal memory attention on the deepest features of a frame model; logits at their stride.

    With query q and value v of the current frame and keys k_i and values v_i of the T frames before it:
    [v; softmax(q·k) v_i] → 3x3 → 1x1 convolution. The softmax runs over all positions of all T frames, without scaling.
    Each of the T positions in time has encoders of its own, so the order of the frames matters; a slot therefore holds
    a frame's deepest features rather than its keys and values, whose encoders change from step to step.

    At the beginning of a video the oldest frame replaces missing ones; the first frame attends over itself.
    """

    config_class = TMANetConfig
    learns_through_past = True
    reads_features_only = True

    def __init__(self, config: TMANetConfig, frame: FrameModel, num_classes: int) -> None:
        super().__init__()
        self.schedule = SlidingMemory(range(-config.frames, 0))
        self.stride = max(frame.channels)
        width = frame.channels[self.stride]
        self.query_key, self.query_value = _encoder(width, config.key_channels), _encoder(width, config.value_channels)
        self.memory_keys = nn.ModuleList([_encoder(width, config.key_channels) for _ in range(config.frames)])
        self.memory_values = nn.ModuleList([_encoder(width, config.value_channels) for _ in range(config.frames)])
        self.bottleneck = conv_bn_relu(2 * config.value_channels, 2 * config.value_channels, 3)
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(2 * config.value_channels, num_classes, 1)
        draw_head(self, classifier=self.classifier)

    def encode(self, output: FrameOutput) -> Slot:
        """Store the deepest features."""
        return {"features": output.features[self.stride]}

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Attend from the frame's features over those of the earlier frames, and classify the result."""
        places = len(self.memory_keys)
        slots = slots or [self.encode(output)]
        memory = [slot["features"] for slot in [slots[0]] * (places - len(slots)) + slots]
        now = output.features[self.stride]
        keys = [_tokens(encode(m)) for encode, m in zip(self.memory_keys, memory, strict=True)]
        values = [_tokens(encode(m)) for encode, m in zip(self.memory_values, memory, strict=True)]
        query, value = _tokens(self.query_key(now)), self.query_value(now)
        # Padding with zeros changes no product. With keys as wide as values, torch chooses a kernel that never holds
        # the N x T·N attention matrix (0.7 GB at 769²).
        wider = (0, max(0, value.shape[1] - query.shape[-1]))
        query, key = F.pad(query, wider), F.pad(torch.cat(keys, 2), wider)
        read = F.scaled_dot_product_attention(query, key, torch.cat(values, 2), scale=1.0)
        read = read[:, 0].transpose(1, 2).reshape(value.shape)
        embedding = self.bottleneck(torch.cat([value, read], 1))
        logits = self.classifier(self.dropout(embedding))
        also = {"frame": (output.logits, FRAME_WEIGHT)} if self.training else {}
        return Reading(logits, also, maps={"embedding": embedding})


def _encoder(inputs: int, outputs: int) -> nn.Sequential:
    return nn.Sequential(conv_bn_relu(inputs, outputs), conv_bn_relu(outputs, outputs, 3))


def _tokens(x: Tensor) -> Tensor:
    """Flatten a feature map to tokens: (B, C, H, W) → (B, 1, H·W, C)."""
    return x.flatten(2).transpose(1, 2)[:, None]
