"""Encoders of many families read images of any size, or say in one sentence that they cannot."""

import pytest
import torch
from helpers.shallow import shorten_encoders

from crossfade.core.errors import UserError
from crossfade.models.frame import FrameModelConfig, build_frame_model

pytestmark = pytest.mark.slow

ANY_SIZE = [
    "convnext_atto",
    "swin_tiny_patch4_window7_224",
    "swinv2_cr_tiny_224",
    "resnetv2_50",
    "mobilenetv3_small_050",
    "test_vit",
    "eva02_tiny_patch14_224",
    "vit_tiny_r_s16_p8_224",  # ViT on a ResNet
    "mvitv2_tiny",
    "pvt_v2_b0",
]


@pytest.fixture(autouse=True)
def _shallow(monkeypatch):
    shorten_encoders(monkeypatch)


def network(encoder):
    torch.manual_seed(0)
    return build_frame_model(FrameModelConfig(kind="segformer", encoder=encoder, pretrained=False, channels=16), 5)


@pytest.mark.parametrize("encoder", ANY_SIZE)
def test_an_encoder_trains_and_predicts_at_another_size_than_its_own(encoder):
    built = network(encoder).train()
    output = built(torch.rand(2, 3, 96, 128))
    assert output.logits.shape == (2, 5, 24, 32)
    output.logits.square().mean().backward()
    first = next(p for p in built.encoder.parameters() if p.grad is not None)
    assert first.grad is not None
    assert first.grad.abs().sum() > 0
    with torch.no_grad():
        features = built.eval()(torch.rand(1, 3, 64, 160)).features
    for stride, width in built.channels.items():
        assert features[stride].shape == (1, width, 64 // stride, 160 // stride)


def test_an_encoder_for_one_size_says_so():
    built = network("levit_128s").eval()
    with pytest.raises(
        UserError, match=r"'levit_128s', .* 224x224 pixels, cannot take images of 96x128 \(.*\): choose"
    ):
        built(torch.rand(1, 3, 96, 128))
    assert built(torch.rand(1, 3, 224, 224)).logits.shape[0] == 1


def test_features_are_edited_with_channels_first():
    """Swin keeps its channels last."""
    built = network("swin_tiny_patch4_window7_224").eval()
    seen = []

    def zero(features):
        seen.append(features.shape)
        return features * 0

    with torch.no_grad():
        edited = built.encode(torch.rand(1, 3, 64, 96), {8: zero})
    assert seen == [(1, 192, 8, 12)]
    assert edited[8].abs().max() == 0
