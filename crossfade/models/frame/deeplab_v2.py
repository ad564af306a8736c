"""DeepLab-v2 (Chen et al., TPAMI 2017) on ResNet-101 as ADVENT, DA-VSN, TPS and STCL use it: the published setting.

Module names are those of the published checkpoints (`layer1.0.conv1.weight`, `layer5.conv2d_list.0.weight`, …), so
their state dicts load without renaming. The caffe-style bottleneck has its stride on the first 1x1 convolution, the
max-pool rounds up; layer3 and layer4 are dilated by 2 and 4: output stride 8, 512x1024 → 65x129.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar, Literal, final

import torch
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.models.config import Arguments, PositiveInts
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, check_edits, without_middle
from crossfade.models.frame.encoders import create_body, encoder_groups
from crossfade.models.weight_files import read_state

MEAN_BGR = (104.00698793, 116.66876762, 122.67891434)


class Bottleneck(nn.Module):
    """ResNet bottleneck with its stride on the first 1x1 convolution, as in caffe."""

    def __init__(self, inputs: int, width: int, stride: int, dilation: int, project: bool) -> None:
        super().__init__()
        self.conv1 = nn.Conv2d(inputs, width, 1, stride=stride, bias=False)
        self.bn1 = nn.BatchNorm2d(width)
        self.conv2 = nn.Conv2d(width, width, 3, padding=dilation, dilation=dilation, bias=False)
        self.bn2 = nn.BatchNorm2d(width)
        self.conv3 = nn.Conv2d(width, 4 * width, 1, bias=False)
        self.bn3 = nn.BatchNorm2d(4 * width)
        self.relu = nn.ReLU(inplace=True)
        self.downsample = (
            nn.Sequential(nn.Conv2d(inputs, 4 * width, 1, stride=stride, bias=False), nn.BatchNorm2d(4 * width))
            if project
            else None
        )

    def forward(self, x: Tensor) -> Tensor:
        """Apply the block: (B, inputs, H, W) → (B, 4 * width, H / stride, W / stride)."""
        y = self.relu(self.bn1(self.conv1(x)))
        y = self.relu(self.bn2(self.conv2(y)))
        y = self.bn3(self.conv3(y))
        return self.relu(y + (x if self.downsample is None else self.downsample(x)))


class DilatedSum(nn.Module):
    """Sum of 3x3 convolutions with several dilations (the ASPP of DeepLab-v2)."""

    def __init__(self, inputs: int, outputs: int, dilations: Sequence[int]) -> None:
        super().__init__()
        self.conv2d_list = nn.ModuleList([nn.Conv2d(inputs, outputs, 3, padding=d, dilation=d) for d in dilations])

    def forward(self, x: Tensor) -> Tensor:
        """Sum the branches: (B, inputs, H, W) → (B, outputs, H, W)."""
        return torch.stack([conv(x) for conv in self.conv2d_list]).sum(0)


class DeepLabV2Config(Arguments):
    """Arguments of `DeepLabV2`.

    Attributes:
        head: the main head.
        dilations: the dilations of the convolutions that are summed in each head; published for images: 6 and 12.
        pretrained: start from torchvision's ImageNet weights (downloaded once); False: draw weights from N(0, 0.01).
        encoder_weights: a file with Caffe's ImageNet weights, from which the published trainings start
            (DeepLab_resnet_pretrained_imagenet.pth); used instead.
        align_corners: how logits are resized to the image; True as published.
    """

    head: Literal["layer6", "layer7"] = "layer7"
    dilations: PositiveInts = (6, 12, 18, 24)
    pretrained: bool = False
    encoder_weights: str | None = None
    align_corners: bool = False


@final
class DeepLabV2(FrameModel):
    """ResNet-101 DeepLab-v2 with auxiliary head `layer5` and main head `layer6` (TPS) or `layer7` (STCL).

    The auxiliary head runs in training only: `FrameOutput.aux` is None in eval mode.
    """

    config_class = DeepLabV2Config
    channels: ClassVar[dict[int, int]] = {4: 256, 8: 2048}

    def __init__(self, config: DeepLabV2Config, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.align_corners = config.align_corners
        self.conv1 = nn.Conv2d(3, 64, 7, stride=2, padding=3, bias=False)
        self.bn1 = nn.BatchNorm2d(64)
        self.relu = nn.ReLU(inplace=True)
        self.maxpool = nn.MaxPool2d(3, 2, padding=1, ceil_mode=True)
        self.layer1 = _build_stage(64, 64, 3, 1, 1)
        self.layer2 = _build_stage(256, 128, 4, 2, 1)
        self.layer3 = _build_stage(512, 256, 23, 1, 2)
        self.layer4 = _build_stage(1024, 512, 3, 1, 4)
        self.layer5 = DilatedSum(1024, num_classes, config.dilations)
        if config.head == "layer6":
            self.layer6 = DilatedSum(2048, num_classes, config.dilations)
        else:
            self.layer7 = DilatedSum(2048, 256, config.dilations)
            classifier = nn.Sequential(nn.Dropout2d(0.1), nn.Conv2d(256, num_classes, 1, bias=False))
            self.layer7.add_module("head", classifier)  # inside layer7, as in STCL's checkpoints
        self.head = config.head
        self.register_buffer("mean", torch.tensor(MEAN_BGR).view(1, 3, 1, 1), persistent=False)
        self.mean: Tensor
        for module in self.modules():
            if isinstance(module, nn.Conv2d):
                nn.init.normal_(module.weight, std=0.01)
            elif isinstance(module, nn.BatchNorm2d):  # as published
                module.weight.requires_grad_(False)
                module.bias.requires_grad_(False)
        if config.encoder_weights is not None:
            self._load_caffe(Path(config.encoder_weights))
        elif config.pretrained:
            self.load_state_dict(self.state_dict() | _imagenet_weights())

    def _load_caffe(self, file: Path) -> None:
        """Load the encoder's Caffe weights, which expect BGR input in 0…255; a head in the file is ignored."""
        state = read_state(file, ("module.", "Scale."))
        encoder = {key: value for key, value in self.state_dict().items() if re.match(r"conv1|bn1|layer[1-4]\.", key)}
        for key, value in encoder.items():
            if key.endswith(".num_batches_tracked"):  # missing in files of early versions of torch
                state.setdefault(key, torch.zeros_like(value))
        other = [key for key, value in encoder.items() if key not in state or state[key].shape != value.shape]
        if "fc.weight" in state or other:
            found = (
                "is for RGB, as the classifier fc shows"
                if "fc.weight" in state
                else f"has no {other[0]} of the expected shape"
            )
            raise UserError(
                f"{file} does not hold Caffe's weights of ResNet-101 (it {found}): give the file from which ADVENT, "
                "DA-VSN and TPS start, or set pretrained: true for torchvision's weights"
            )
        self.load_state_dict(self.state_dict() | {key: state[key] for key in encoder})

    @property
    def embedding_channels(self) -> int:
        """Return the number of channels that the main head's classifier takes."""
        return 2048 if self.head == "layer6" else 256

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Return the features at strides 4 (layer1) and 8 (layer4); key 0 holds layer3 for the auxiliary head."""
        edits = check_edits(edits, self.channels)
        bgr = image.flip(1) * 255 - self.mean
        x = self.layer1(self.maxpool(self.relu(self.bn1(self.conv1(bgr)))))
        low = edits[4](x) if 4 in edits else x
        middle = self.layer3(self.layer2(low))
        deep = self.layer4(middle)
        return {4: low, 0: middle, 8: edits[8](deep) if 8 in edits else deep}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the heads; the embedding has layer7's 256 channels, or layer4's 2048 if the head is layer6."""
        deep, aux = features[8], self.layer5(features[0]) if self.training else None
        strided = without_middle(features)
        if self.head == "layer6":
            return FrameOutput(self.layer6(deep), strided, deep, aux)
        embedding = self.layer7.get_submodule("head.0")(self.layer7(deep))
        return FrameOutput(self.layer7.get_submodule("head.1")(embedding), strided, embedding, aux)

    def freeze(self, stride: int) -> None:
        """Freeze the stem and layer1; stride 4 is the only choice for this network."""
        if stride != 4:
            raise UserError(f"a DeepLabV2 has no stage of frozen_stride {stride}: choose 0 or 4")
        for module in (self.conv1, self.bn1, self.layer1):
            module.requires_grad_(False)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Put layer5 to layer7 into the group "head", and the ResNet into "encoder"."""
        heads = ("layer5.", "layer6.", "layer7.")
        return encoder_groups(self, [p for name, p in self.named_parameters() if not name.startswith(heads)])


def _build_stage(inputs: int, width: int, blocks: int, stride: int, dilation: int) -> nn.Sequential:
    first = Bottleneck(inputs, width, stride, dilation, project=True)
    return nn.Sequential(first, *(Bottleneck(4 * width, width, 1, dilation, project=False) for _ in range(blocks - 1)))


def _imagenet_weights() -> dict[str, Tensor]:
    """Return torchvision's ResNet-101 weights, with the first layer converted to BGR input in 0…255.

    They were trained with the stride on the 3x3 convolution.
    """
    body = create_body("resnet101.tv_in1k", 32, pretrained=True)
    weights = {key: value for key, value in body.state_dict().items() if not key.startswith("fc.")}
    deviation = torch.tensor(body.default_cfg["std"]).view(1, 3, 1, 1)
    weights["conv1.weight"] = (weights["conv1.weight"] / (255 * deviation)).flip(1)
    return weights
