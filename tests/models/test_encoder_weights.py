"""`encoder_weights`: published files of encoders are loaded exactly, and files that do not fit are one sentence."""

import pytest
import timm
import torch
from helpers.golden_rule import key_list, random_weights
from helpers.published_forward import deeplab_keys
from helpers.shallow import shorten_encoders, shorten_resnet
from safetensors.torch import save_file

from crossfade.core.errors import UserError
from crossfade.models.frame import FrameModelConfig, build_frame_model
from crossfade.models.pretrained import IMPORTERS
from crossfade.models.pretrained.convert import converted

pytestmark = pytest.mark.slow


def built(file, **config):
    return build_frame_model(FrameModelConfig(**config, encoder_weights=str(file)), 5)


def same(ours, theirs):
    assert ours.keys() == theirs.keys()
    assert all(torch.equal(ours[key], theirs[key]) for key in ours)


def test_a_published_mit(tmp_path):
    """DTERN's checkpoint contains a MiT under the names of SegFormer's file, whose classifier is left out."""
    state = random_weights(key_list("dtern_b0"))
    inside = {key.removeprefix("backbone."): x for key, x in state.items() if key.startswith("backbone.")}
    torch.save(
        inside | {"head.weight": torch.zeros(1000, 256), "head.bias": torch.zeros(1000)}, tmp_path / "mit_b0.pth"
    )
    network = built(tmp_path / "mit_b0.pth", kind="segformer", encoder="mit_b0")
    same(network.encoder.state_dict(), converted(IMPORTERS["dtern"], state, "file").network.frame.encoder.state_dict())


def test_caffes_resnet_101(tmp_path, monkeypatch):
    shorten_resnet(monkeypatch)
    raw = random_weights({key: x for key, x in deeplab_keys("layer6", 19, fusion=False).items() if "layer6" not in key})
    published = {f"Scale.{key}": x for key, x in raw.items() if not key.endswith("num_batches_tracked")}
    file = tmp_path / "DeepLab_resnet_pretrained_imagenet.pth"
    torch.save(published, file)
    loaded = built(file, kind="deeplab_v2", head="layer6").state_dict()
    assert all(torch.equal(value, loaded[key]) for key, value in raw.items() if not key.startswith("layer5"))
    assert loaded["layer5.conv2d_list.0.weight"].shape[0] == 5  # the head in the file has 19 classes
    torch.save(published | {"fc.weight": torch.zeros(1000, 2048)}, file)
    with pytest.raises(UserError, match="it is for RGB, as the classifier fc shows"):
        built(file, kind="deeplab_v2")


@pytest.mark.parametrize("name", ["resnet18", "tf_efficientnet_lite0", "convnext_atto", "vit_tiny_patch16_224"])
def test_a_local_file_of_any_timm_model(tmp_path, name):
    torch.manual_seed(0)
    whole = timm.create_model(name).eval()
    save_file(whole.state_dict(), tmp_path / "model.safetensors")
    network = built(tmp_path / "model.safetensors", kind="segformer", encoder=name, channels=8).eval()
    image = torch.rand(1, 3, 224, 224)
    mean, std = (torch.tensor(whole.default_cfg[key]).view(1, 3, 1, 1) for key in ("mean", "std"))
    with torch.no_grad():
        deepest = whole.forward_intermediates((image - mean) / std, norm="vit" in name, intermediates_only=True)[-1]
        ours = network.encode(image)[32]
    if "vit" in name:
        deepest = torch.nn.functional.max_pool2d(deepest, 2)
    torch.testing.assert_close(ours, deepest, rtol=1e-4, atol=1e-4)


def test_dinov2_in_the_form_of_its_authors(tmp_path, monkeypatch):
    shorten_encoders(monkeypatch)
    name = "vit_small_patch14_dinov2"
    state = timm.create_model(name, num_classes=0).state_dict()
    torch.save(state | {"mask_token": torch.zeros(1, 384)}, tmp_path / "dinov2_vits14_pretrain.pth")
    network = built(tmp_path / "dinov2_vits14_pretrain.pth", kind="segformer", encoder=name, channels=8)
    same(network.encoder.body.vit.state_dict(), state)


def test_files_that_do_not_fit_are_one_sentence(tmp_path):
    file = tmp_path / "resnet34.pth"
    torch.save(timm.create_model("resnet34").state_dict(), file)
    for encoder in ("resnet18", "mit_b0"):
        with pytest.raises(UserError, match=f"are not those of encoder '{encoder}'") as raised:
            built(file, kind="segformer", encoder=encoder)
        assert "\n" not in str(raised.value)
    with pytest.raises(UserError, match="does not hold Caffe's weights"):
        built(file, kind="deeplab_v2")
    with pytest.raises(UserError, match="there is no file"):
        built(tmp_path / "absent.pth", kind="psp")
