"""DAVSS (Zhuang et al., "Video semantic segmentation with distortion-aware feature correction", TCSVT 2021)."""

from typing import Annotated, Literal, final

import torch
import torch.nn.functional as F
from pydantic import Field, PositiveInt
from torch import Tensor, nn

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp
from crossfade.models.config import Arguments, Factor
from crossfade.models.frame.base import FrameModel, FrameOutput, upsample
from crossfade.models.frame.correction import Correction, CorrectionConfig, FlowNetS
from crossfade.models.temporal.base import Reading, Slot, TemporalModule
from crossfade.models.temporal.schedule import KeyFrames


class DAVSSModuleConfig(Arguments):
    """Arguments of `DAVSS`.

    Attributes:
        interval: frames from one key frame to the next; 1: the frame model alone.
        reach: frames between the key frame and the current one when a method other than `davss` unrolls a clip, limited
            to `interval` - 1.
        threshold: a frame whose mean distortion, in [0, 1], exceeds this also becomes a key frame.
        width: the channel multiplier of the optical flow and correction networks; 1 as published.
        optical_flow: "own": estimated by a network of this module; "clip": the optical flow of the clip.
        stride: the stride at which logits are warped; 4 as published. At 1 they blur less from frame to frame.
        align_corners: how maps, also the logits of key frames, are resized; True as published; None: as in the frame
            model.
    """

    interval: PositiveInt = 10
    reach: PositiveInt = 2
    threshold: Annotated[float, Field(ge=0.0, le=1.0)] | None = None
    width: Factor = 1.0
    optical_flow: Literal["own", "clip"] = "own"
    stride: Literal[1, 2, 4] = 4
    align_corners: bool | None = None


@final
class DAVSS(TemporalModule):
    """The frame model on key frames; in between, its propagated logits, corrected by a light network.

    A slot holds the logits of the key frame (S̃) and a small copy of it (Ĩ), both warped from frame to frame, S̃ at
    `stride`, Ĩ at a quarter of the input's size, and the previous full frame. At frame I the result is (1 − D)·S̃ +
    D·CF(I) at the input's size, where D is the distortion between Ĩ and I and CF the correction network; the result
    is not fed back. A frame without a slot is a key frame, and the result is its own logits.
    """

    config_class = DAVSSModuleConfig
    trained_by = "davss"
    reads_validity = False
    untrained_arguments = frozenset({"interval", "reach", "threshold", "stride"})

    def __init__(self, config: DAVSSModuleConfig, frame: FrameModel, num_classes: int) -> None:
        super().__init__()
        self.schedule = KeyFrames(config.interval, config.reach, config.threshold)
        self.align_corners = frame.align_corners if config.align_corners is None else config.align_corners
        self.uses_optical_flow = config.optical_flow == "clip"
        self.stride = config.stride
        self.correction = Correction(CorrectionConfig(width=config.width), num_classes)
        self.optical_flow = FlowNetS(config.width) if config.optical_flow == "own" else None
        self.distortion = Distortion()

    @property
    def light(self) -> FrameModel:
        """The correction network, which processes the frames between key frames."""
        return self.correction

    def encode(self, output: FrameOutput) -> Slot:
        """Store the logits, a downscaled copy of the image, and the image itself."""
        image = output.features[1]
        logits = self.resized(output.logits, _size(image, self.stride))
        return {"logits": logits, "small": self.quarter(image), "image": image}

    def advance(self, slot: Slot, image: Tensor, optical_flow: OpticalFlow | None) -> Slot:
        """Warp the logits and the downscaled image to the next frame.

        If the clip's optical flow is unknown, they stay in place; the distortion then shows where they no longer fit.
        """
        if self.optical_flow is not None:
            flow = self.optical_flow(image, slot["image"])
            optical_flow = OpticalFlow(flow, torch.ones_like(flow[:, :1], dtype=torch.bool))
        if optical_flow is None:
            return {**slot, "image": image}
        logits, _ = warp(slot["logits"], optical_flow.resized(_size(slot["logits"])).flow)
        small, _ = warp(slot["small"], optical_flow.resized(_size(slot["small"])).flow)
        return {"logits": logits, "small": small, "image": image}

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Blend the propagated and the corrected logits at the input size; `maps` holds the parts before upsampling."""
        if not slots:
            return Reading(output.logits)
        slot, image = slots[-1], output.features[1]
        maps = {"propagated": slot["logits"], "distortion": self.distorted(slot, image), "correction": output.logits}
        return Reading(self.blend(**maps, size=_size(image)), maps=maps)

    def mismatch(self, slot: Slot, image: Tensor) -> Tensor:
        """Return the mean predicted distortion between the warped key frame in `slot` and the current `image`."""
        return self.distorted(slot, image).mean()

    def distorted(self, slot: Slot, image: Tensor) -> Tensor:
        """Predict where the warped key frame in `slot` differs from `image`, as a map (B, 1, h, w) in [0, 1]."""
        return self.distortion(self.quarter(image), slot["small"])

    def blend(self, propagated: Tensor, distortion: Tensor, correction: Tensor, size: tuple[int, int]) -> Tensor:
        """Blend logits as (1 − distortion) · propagated + distortion · correction, after resizing all three to `size`.

        `propagated` and `correction` have K channels, and `distortion` has one.
        """
        share = self.resized(distortion, size)
        return torch.lerp(self.resized(propagated, size), self.resized(correction, size), share)

    def quarter(self, image: Tensor) -> Tensor:
        """Resize an image (B, 3, H, W) to (B, 3, ⌈H/4⌉, ⌈W/4⌉)."""
        return self.resized(image, _size(image, 4))

    def resized(self, maps: Tensor, size: tuple[int, int]) -> Tensor:
        """Resize maps (B, C, h, w) to (B, C, *size), bilinear."""
        return upsample(maps, size, bool(self.align_corners))


def _size(maps: Tensor, stride: int = 1) -> tuple[int, int]:
    """Return (⌈H / stride⌉, ⌈W / stride⌉) of maps (B, C, H, W)."""
    return -(-maps.shape[-2] // stride), -(-maps.shape[-1] // stride)


def _block(inputs: int, outputs: int) -> nn.Sequential:
    """Build a depthwise 3x3 and a 1x1 convolution, each with BatchNorm and ReLU, then another BatchNorm and ReLU."""
    return nn.Sequential(
        nn.Conv2d(inputs, inputs, 3, padding=1, groups=inputs),
        nn.BatchNorm2d(inputs),
        nn.ReLU(inplace=True),
        nn.Conv2d(inputs, outputs, 1),
        nn.BatchNorm2d(outputs),
        nn.ReLU(inplace=True),
        nn.BatchNorm2d(outputs),
        nn.ReLU(inplace=True),
    )


@final
class Distortion(nn.Module):
    """DAVSS's distortion network, which computes ½ − ½·cosine similarity between the features of two images.

    It has 764 parameters (Zhuang et al., TCSVT 2021).
    """

    def __init__(self) -> None:
        super().__init__()
        self.layers = nn.Sequential(_block(3, 4), _block(4, 8), _block(8, 16), nn.Conv2d(16, 16, 1))

    def forward(self, real: Tensor, propagated: Tensor) -> Tensor:
        """Compare images (B, 3, h, w), RGB in [0, 1]; return (B, 1, h, w) in [0, 1], 0 where they look alike."""
        if self.training:  # each image has BatchNorm statistics of its own
            features = self.layers(real), self.layers(propagated)
        else:
            features = self.layers(torch.cat([real, propagated])).chunk(2)
        likeness = F.cosine_similarity(*features, dim=1)[:, None]
        return (0.5 - 0.5 * likeness).clamp(0, 1)
