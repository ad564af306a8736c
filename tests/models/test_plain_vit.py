"""Plain transformers have features at strides 4 to 32 and train, whole or with adapters alone."""

import copy

import pytest
import torch
import torch.nn.functional as F
from helpers.shallow import shorten_encoders

from crossfade.core.errors import UserError
from crossfade.data.label_space import load_label_space
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig, build_frame_model
from crossfade.training.optim import OptimizerConfig, build_optimizer

pytestmark = pytest.mark.slow

VITS = ["vit_small_patch14_dinov2", "vit_small_patch16_dinov3", "vit_tiny_patch16_224"]
SIZE = (64, 96)


@pytest.fixture(autouse=True)
def _shallow(monkeypatch):
    shorten_encoders(monkeypatch)


def config(encoder, **options):
    frame = FrameModelConfig(kind="segformer", encoder=encoder, pretrained=False, channels=16, dropout=0.0, **options)
    return VideoNetworkConfig(frame=frame)


def network(encoder, **options):
    torch.manual_seed(0)
    return build_video_network(config(encoder, **options), 11)


def losses(built, steps=4):
    """The losses of a few training steps on one image of two halves."""
    image = torch.zeros(1, 3, *SIZE)
    image[..., SIZE[1] // 2 :] = 1.0
    label = image[:, 0].long()
    optimizer = build_optimizer(built.train(), OptimizerConfig(lr=1e-3))
    found = []
    for _ in range(steps):
        loss = F.cross_entropy(F.interpolate(built.frame(image).logits, SIZE), label)
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        found.append(loss.item())
    return found


@pytest.mark.parametrize("encoder", VITS)
def test_a_plain_transformer_has_a_pyramid_and_trains(encoder):
    built = network(encoder)
    with torch.no_grad():
        features = built.frame.eval()(torch.rand(1, 3, 65, 96)).features
    sizes = {stride: tuple(x.shape[-2:]) for stride, x in features.items() if stride > 1}
    assert sizes == {4: (17, 24), 8: (9, 12), 16: (5, 6), 32: (3, 3)}
    vit = built.frame.encoder.body.vit
    assert {id(p) for p in built.frame.parameter_groups()["encoder"]} == {id(p) for p in vit.parameters()}
    before = vit.patch_embed.proj.weight.clone()
    first, *_, last = losses(built)
    assert last < 0.95 * first
    assert not torch.equal(before, vit.patch_embed.proj.weight)


def test_the_largest_stride_is_the_output_stride():
    options = {"kind": "deeplab", "encoder": VITS[2], "pretrained": False}
    assert list(build_frame_model(FrameModelConfig(**options, output_stride=16), 5).channels) == [4, 8, 16]
    with pytest.raises(UserError, match="no output_stride 2"):
        build_frame_model(FrameModelConfig(**options, output_stride=2), 5)


@pytest.mark.parametrize("encoder", [*VITS[1:], "mit_b0"])
def test_adapters_learn_beside_a_fixed_encoder(encoder, tmp_path):
    plain, adapted = network(encoder), network(encoder, adapter_rank=4)
    weights = adapted.state_dict()
    weights = {name.replace("parametrizations.weight.original", "weight"): x for name, x in weights.items()}
    plain.load_state_dict({name: weights[name] for name in plain.state_dict()})
    image = torch.rand(1, 3, *SIZE)
    with torch.no_grad():
        torch.testing.assert_close(adapted.eval().frame(image).logits, plain.eval().frame(image).logits)
    before = copy.deepcopy(adapted)  # as a teacher is made
    first, *_, last = losses(adapted)
    assert last < 0.95 * first
    changed = {
        name
        for name, value in before.frame.encoder.body.named_parameters()
        if not torch.equal(value, adapted.frame.encoder.body.get_parameter(name))
    }
    assert any(name.endswith(".up") for name in changed)
    assert all(name.endswith((".up", ".down")) or name.startswith("levels.") for name in changed)
    space = load_label_space("camvid11")
    save_model(tmp_path / "model", adapted, config(encoder, adapter_rank=4), space, SIZE)
    with torch.no_grad():
        logits = adapted.eval().frame(image).logits
        torch.testing.assert_close(load_model(tmp_path / "model").network.frame(image).logits, logits)


def test_adapters_need_linear_layers():
    with pytest.raises(UserError, match="'resnet18' has no linear layers"):
        network("resnet18", adapter_rank=4)
