"""Contracts over every per-frame network, and the published key names of DeepLab-v2."""

import pytest
import timm
import torch
from helpers.shallow import shorten_encoders, shorten_resnet
from safetensors.torch import save_file

from crossfade.core.errors import UserError
from crossfade.models.factory import VideoNetworkConfig, WithoutInitialization, build_video_network
from crossfade.models.frame import FRAME_MODELS, FrameModelConfig, build_frame_model, deeplab_v2
from crossfade.models.frame.deeplab_v2 import DeepLabV2, DeepLabV2Config
from crossfade.models.frame.encoder_weights import PACKAGED, packaged_weights
from crossfade.models.frame.third_party import LOADED
from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module
from crossfade.models.temporal.score_fusion import ScoreFusion, ScoreFusionConfig

pytestmark = pytest.mark.slow

SMALL = {
    "deeplab": {"encoder": "tf_efficientnet_lite0", "pretrained": False, "channels": 16, "skip_channels": 8},
    "deeplab_v2": {},
    "hrda": {
        "inner": {
            "kind": "deeplab",
            "encoder": "tf_efficientnet_lite0",
            "pretrained": False,
            "channels": 16,
            "skip_channels": 8,
        },
        "width": 8,
    },
    "deeplab_xception": {"pretrained": False},
    "psp": {"pretrained": False, "channels": 16},
    "correction": {"width": 0.1},
    "segformer": {"encoder": "mit_b0", "channels": 16, "pretrained": False},
    "daformer": {"encoder": "mit_b0", "channels": 16, "pretrained": False},
    "fcn": {"encoder": "resnet18", "pretrained": False, "channels": 16},
    "frozen_vit": {"encoder": "vit_tiny_patch16_224", "pretrained": False, "channels": 16},
    "detailed_vit": {"encoder": "vit_tiny_patch16_224", "pretrained": False, "channels": 16},
    "own": {"library": "module", "config": {"name": "small"}, "mean": [0.5, 0.5, 0.5]},
}
EDITED = {
    "deeplab": (4, 8, 16),
    "deeplab_v2": (4, 8),
    "deeplab_xception": (4, 16),
    "psp": (4, 8),
    "correction": (2, 4, 8, 16, 32, 64),
    "segformer": (4, 8, 16, 32),
    "daformer": (4, 8, 16, 32),
    "fcn": (2, 4),  # its head sits on the stage before the last, which is the one at stride 8
    "hrda": (8, 16, 32),
    "frozen_vit": (16,),
    "detailed_vit": (16,),
    "own": (),
}


def test_wrappers_resize_logits_like_the_frame_model():
    inner = {"kind": "psp", **SMALL["psp"], "align_corners": True}
    assert build_frame_model(FrameModelConfig(kind="hrda", inner=inner, width=8), 5).align_corners
    network = FrameModelConfig(**inner)
    for asked, expected in ({}, True), ({"align_corners": False}, False):
        temporal = {"kind": "davss", "width": 0.1, **asked}
        assert build_video_network(VideoNetworkConfig(frame=network, temporal=temporal), 5).align_corners == expected


def test_unknown_frame_model_is_explained():
    with pytest.raises(UserError, match="did you mean 'deeplab'"):
        build_video_network(VideoNetworkConfig(frame=FrameModelConfig(kind="deplab")).untrained(), 5)


def test_deeplab_v2_loads_the_weights_of_torchvision(monkeypatch):
    torch.manual_seed(0)
    body = timm.create_model("resnet101").eval()
    body.default_cfg["mean"] = tuple(value / 255 for value in reversed(deeplab_v2.MEAN_BGR))  # caffe's, to compare
    monkeypatch.setattr(deeplab_v2, "create_body", lambda *_, **__: body)
    network = DeepLabV2(DeepLabV2Config(pretrained=True), 5).eval()
    image = torch.rand(1, 3, 65, 97)  # where rounding up or down in the pooling is the same
    config = {name: torch.tensor(body.default_cfg[name]).view(1, 3, 1, 1) for name in ("mean", "std")}
    stem = body.maxpool(body.act1(body.bn1(body.conv1((image - config["mean"]) / config["std"]))))
    torch.testing.assert_close(network.encode(image)[4], body.layer1(stem), atol=1e-4, rtol=1e-4)
    mine, theirs = network.state_dict(), body.state_dict()
    assert all(torch.equal(mine[key], theirs[key]) for key in theirs if key.split(".")[0] not in ("conv1", "fc"))


@pytest.fixture(scope="module", params=FRAME_MODELS)
def named(request):
    torch.manual_seed(0)
    module = torch.nn.Sequential(torch.nn.Conv2d(3, 8, 3, 2, 1), torch.nn.ReLU(), torch.nn.Conv2d(8, 5, 1))
    with pytest.MonkeyPatch.context() as patch:
        shorten_resnet(patch)
        shorten_encoders(patch)
        patch.setitem(LOADED, "small", module)
        network = build_frame_model(FrameModelConfig(kind=request.param, **SMALL[request.param]), 5)
    return request.param, network


@pytest.mark.parametrize("kind", ["deeplab_v2", "deeplab_xception", "psp", "daformer", "fcn"])
def test_align_corners_is_taken_from_the_configuration(kind):
    for asked in ({}, {"align_corners": True}):
        config = VideoNetworkConfig(frame=FrameModelConfig(kind=kind, **SMALL[kind], **asked))
        with torch.device("meta"), WithoutInitialization():
            assert build_video_network(config, 5).align_corners == bool(asked)


@pytest.mark.parametrize("size", [(64, 96), (65, 97)])
def test_shapes_at_even_and_odd_sizes(named, size):
    _, network = named
    with torch.no_grad():
        output = network.eval()(torch.rand(1, 3, *size))
    assert output.logits.shape[:2] == (1, 5)
    assert output.embedding.shape[-2:] == output.logits.shape[-2:]
    for stride, features in output.features.items():
        assert abs(features.shape[-1] - size[1] / stride) <= 2


def test_every_parameter_is_in_one_group(named):
    _, network = named
    groups = network.parameter_groups()
    ids = [id(p) for group in groups.values() for p in group]
    assert sorted(ids) == sorted(id(p) for p in network.parameters())


def test_prediction_does_not_depend_on_the_other_images_of_a_batch(named):
    _, network = named
    network.eval()
    images = torch.rand(2, 3, 64, 64)
    with torch.no_grad():
        together, alone = network(images).logits, network(images[:1]).logits
    torch.testing.assert_close(together[:1], alone, rtol=1e-4, atol=1e-5)


def test_edits_reach_the_logits_and_gradients_reach_the_edit(named):
    name, network = named
    network.eval()
    image = torch.rand(1, 3, 64, 64)
    plain = network(image).logits
    for stride in EDITED[name]:
        offset = torch.zeros((), requires_grad=True)
        edited = network(image, {stride: lambda f, offset=offset: f * 0.5 + offset}).logits
        assert not torch.equal(plain, edited), stride
        (gradient,) = torch.autograd.grad(edited.sum(), offset)
        assert gradient.abs() > 0
    with pytest.raises(ValueError, match="no stride"):
        network(image, {3: lambda f: f})


def test_published_keys_of_deeplab_v2():
    """specs: 641 tensors with layer6 and score fusion, 642 with layer7; parameter counts as published."""
    expected = {
        (12, "layer6"): (641, 43_827_648),
        (12, "layer7"): (642, 61_821_328),
        (15, "layer7"): (642, 61_932_862),
    }
    for (classes, head), (tensors, config) in expected.items():
        with torch.device("meta"):
            network = DeepLabV2(DeepLabV2Config(head=head), classes)
            fusion = ScoreFusion(ScoreFusionConfig(), network, classes)
        state = {**network.state_dict(), **fusion.state_dict()}
        assert len(state) == tensors
        assert sum(p.numel() for m in (network, fusion) for p in m.parameters()) == config
        assert state["layer1.0.conv3.weight"].shape == (256, 64, 1, 1)
        assert state["layer3.0.conv1.weight"].shape == (256, 512, 1, 1)
        assert state["layer3.22.conv3.weight"].shape == (1024, 256, 1, 1)
        assert state["layer5.conv2d_list.3.weight"].shape == (classes, 1024, 3, 3)
        assert state["sf_layer.weight"].shape == (classes, 2 * classes, 1, 1)
        if head == "layer7":
            assert state["layer7.head.1.weight"].shape == (classes, 256, 1, 1)


def test_output_of_deeplab_v2_has_the_published_size():
    with torch.device("meta"):
        network = DeepLabV2(DeepLabV2Config(), 12)
        output = network(torch.rand(1, 3, 512, 1024))
    assert output.logits.shape[-2:] == (65, 129)


def test_packaged_weights_fit_the_encoder():
    pytest.importorskip(PACKAGED["tf_efficientnet_lite0"], reason="needs the extra offline")
    weights = packaged_weights("tf_efficientnet_lite0")
    assert weights is not None
    network = build_frame_model(FrameModelConfig(kind="deeplab"), 11)
    loaded = network.state_dict()["encoder.body.conv_stem.weight"]
    assert torch.equal(loaded, weights["conv_stem.weight"])
    assert sum(p.numel() for p in network.parameters()) < 3.5e6


def test_without_the_package_weights_come_from_the_hub_or_are_an_error(tmp_path, monkeypatch):
    weights = timm.create_model("tf_efficientnet_lite0").state_dict()
    monkeypatch.setitem(PACKAGED, "tf_efficientnet_lite0", "not_installed")
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path))
    config = FrameModelConfig(kind="deeplab")
    with pytest.raises(UserError, match=r"cannot be downloaded .* or pip install not-installed"):
        build_frame_model(config, 11)
    with pytest.raises(UserError, match=r"cannot be downloaded .* or set encoder_weights"):
        build_frame_model(FrameModelConfig(kind="deeplab", encoder="resnet18"), 11)
    cached, commit = tmp_path / "models--timm--tf_efficientnet_lite0.in1k", "0" * 40
    for folder in ("refs", f"snapshots/{commit}"):
        (cached / folder).mkdir(parents=True)
    (cached / "refs/main").write_text(commit)
    save_file(weights, cached / f"snapshots/{commit}/model.safetensors")
    network = build_frame_model(FrameModelConfig(kind="deeplab"), 11)
    assert torch.equal(network.state_dict()["encoder.body.conv_stem.weight"], weights["conv_stem.weight"])
    assert config.initial_weights() == "encoder: ImageNet; head: random"


@pytest.mark.parametrize("kind", ["segformer", "daformer"])
def test_transformer_heads_accept_other_encoders(kind):
    network = build_frame_model(
        FrameModelConfig(kind=kind, encoder="resnet18", channels=16, pretrained=False), 5
    ).eval()
    with torch.no_grad():
        output = network(torch.rand(1, 3, 64, 96))
    assert output.logits.shape == (1, 5, 16, 24)
    assert network.levels == [4, 8, 16, 32]


def test_mit_has_the_published_number_of_parameters():
    for name, millions in {"mit_b0": 3.32, "mit_b1": 13.15, "mit_b2": 24.20}.items():
        with torch.device("meta"), WithoutInitialization():
            network = build_frame_model(FrameModelConfig(kind="segformer", encoder=name, pretrained=False), 5)
        assert sum(p.numel() for p in network.encoder.parameters()) / 1e6 == pytest.approx(millions, abs=0.005)


def test_invalid_names_are_explained():
    with pytest.raises(UserError, match="did you mean mit_b5"):
        build_frame_model(FrameModelConfig(kind="segformer", encoder="mit_b6"), 5)
    with pytest.raises(UserError, match="no freely licensed ImageNet weights for encoder 'mit_b0'"):
        build_frame_model(FrameModelConfig(kind="segformer", pretrained=True), 5)
    with pytest.raises(UserError, match="output_stride 16 cannot be built"):
        build_frame_model(FrameModelConfig(kind="deeplab", encoder="mit_b0", pretrained=False), 5)
    with pytest.raises(UserError, match="did you mean 'deeplab'"):
        build_frame_model(FrameModelConfig(kind="deplab"), 5)
    with pytest.raises(UserError, match="unknown key 'chanels'; did you mean 'channels'"):
        build_frame_model(FrameModelConfig(kind="deeplab", chanels=3), 5)
    with pytest.raises(UserError, match="tf_efficientnet_lite0"):
        build_frame_model(FrameModelConfig(kind="deeplab", encoder="tf_efficientnet_lit0"), 5)


WRONG = [
    ("deeplab", "dropout", 2.0, "less than 1"),
    ("deeplab", "channels", 0, "greater than 0"),
    ("deeplab", "skip_channels", 2.5, "integer"),
    ("deeplab", "encoder", 3, "string"),
    ("deeplab", "output_stride", 12, "2, 4, 8, 16 or 32"),
    ("psp", "output_stride", 12, "2, 4, 8, 16 or 32"),
    ("psp", "bins", [], "at least 1 item"),
    ("psp", "align_corners", "no way", "boolean"),
    ("deeplab_xception", "dropout", -0.5, "greater than or equal to 0"),
    ("fcn", "dropout", "a", "number"),
    ("fcn", "channels", True, "integer"),
    ("segformer", "channels", 0, "greater than 0"),
    ("daformer", "dilations", [], "at least 1 item"),
    ("correction", "width", 0.0, "greater than 0"),
    ("deeplab_v2", "head", "layer8", "'layer6' or 'layer7'"),
    ("hrda", "width", 0, "greater than 0"),
    ("hrda", "inner", {"kind": "deeplab", "pretrained": False, "dropout": 2.0}, "dropout: .*less than 1"),
    ("hrda", "inner", {"encoder": "resnet18"}, "give its `kind`"),
    ("hrda", "inner", {"kind": "hrda", "inner": {}}, "needs another frame model inside"),
]


@pytest.mark.parametrize(("kind", "key", "value", "allowed"), WRONG)
def test_invalid_value_is_named(kind, key, value, allowed):
    with pytest.raises(UserError, match=f"frame model .*{key}: .*{allowed}" if key != "inner" else allowed):
        build_frame_model(FrameModelConfig(kind=kind, **SMALL[kind] | {key: value}), 5)


def test_unsupported_output_stride_is_explained():
    with pytest.raises(
        UserError, match=r"'resnet18' with output_stride 4 cannot be built .*convolutional ones also 8 and 16"
    ):
        build_frame_model(FrameModelConfig(kind="psp", pretrained=False, output_stride=4), 5)


@pytest.mark.parametrize("kind", ["deeplab_v2", "psp"])
def test_auxiliary_heads_run_in_training_only(kind, monkeypatch):
    shorten_resnet(monkeypatch)
    torch.manual_seed(0)
    network = build_frame_model(FrameModelConfig(kind=kind, **SMALL[kind]), 5)
    head = network.layer5 if kind == "deeplab_v2" else network.aux
    calls = []
    head.register_forward_hook(lambda *_: calls.append(1))
    image = torch.rand(2, 3, 64, 64)
    with torch.no_grad():
        assert network.train()(image).aux is not None
        assert network.eval()(image).aux is None
    assert len(calls) == 1


def test_new_heads_start_with_the_published_spread():
    """Kaiming by fan-out, √(2 / (outputs · side²)), and 0.01 in classifiers (PSPNet, FCN, TMANet)."""
    torch.manual_seed(0)
    wide = {"encoder": "resnet18", "pretrained": False, "channels": 128}
    psp = build_frame_model(FrameModelConfig(kind="psp", **wide), 40)
    fcn = build_frame_model(FrameModelConfig(kind="fcn", **wide), 40)
    tmanet = build_temporal_module(TemporalModuleConfig(kind="tmanet"), fcn, 40)
    spread = {
        psp.pyramid[0][1]: (2 / 128) ** 0.5,  # 512 channels in four branches, side 1
        psp.project[0]: (2 / (128 * 9)) ** 0.5,
        psp.aux[0]: (2 / (128 * 9)) ** 0.5,
        fcn.embed[0]: (2 / (128 * 9)) ** 0.5,
        tmanet.query_key[0][0]: (2 / 64) ** 0.5,
        tmanet.memory_values[1][1][0]: (2 / (256 * 9)) ** 0.5,
        tmanet.bottleneck[0]: (2 / (512 * 9)) ** 0.5,
        **dict.fromkeys((psp.classifier, psp.aux[-1], fcn.classifier, tmanet.classifier), 0.01),
    }
    for layer, expected in spread.items():
        assert float(layer.weight.detach().std()) == pytest.approx(expected, rel=0.05)
        assert layer.bias is None or not layer.bias.any()
