"""A head on a fixed transformer: what learns, weights from huggingface.co, model folders without the encoder."""

from unittest.mock import Mock

import pytest
import timm
import torch
import torch.nn.functional as F
from helpers.shallow import shorten_encoders
from huggingface_hub.errors import LocalEntryNotFoundError
from safetensors.torch import save_file

from crossfade.core.errors import DownloadError, UserError
from crossfade.data.label_space import load_label_space
from crossfade.models.checkpoint_io import WEIGHTS, halve_model, load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig, encoder_weights
from crossfade.models.frame.merged_classes import ClassMerging
from crossfade.models.weight_files import weights_hash
from crossfade.training.optim import OptimizerConfig, build_optimizer

ENCODER = "vit_small_patch14_dinov2"


def config(encoder="vit_tiny_patch16_224", **options):
    return VideoNetworkConfig(frame=FrameModelConfig(kind="frozen_vit", encoder=encoder, channels=16, **options))


def published(state):
    """The tensors of a timm DINOv2 under the names of transformers."""
    names = {"cls_token": "embeddings.cls_token", "pos_embed": "embeddings.position_embeddings"}
    renamed = {"embeddings.mask_token": torch.zeros(1, 384)}
    for key, value in state.items():
        key = names.get(key, key).replace("patch_embed.proj.", "embeddings.patch_embeddings.projection.")
        key = key.replace("blocks.", "encoder.layer.").replace("attn.proj.", "attention.output.dense.")
        for k in "12":
            key = key.replace(f"ls{k}.gamma", f"layer_scale{k}.lambda1")
        key = key.replace("norm.", "layernorm.") if key.startswith("norm.") else key
        if "attn.qkv" in key:
            for part, tensor in zip(("query", "key", "value"), value.chunk(3), strict=True):
                renamed[key.replace("attn.qkv", f"attention.attention.{part}")] = tensor.contiguous()
        else:
            renamed[key] = value
    return renamed


@pytest.fixture(scope="module")
def dinov2(tmp_path_factory):
    """A file with random weights for DINOv2, and the same with timm's names."""
    torch.manual_seed(0)
    with pytest.MonkeyPatch.context() as patch:
        shorten_encoders(patch)
        state = timm.create_model(ENCODER, num_classes=0).state_dict()
    file = tmp_path_factory.mktemp("hub") / "model.safetensors"
    save_file(published(state), file)
    return file, state


@pytest.fixture
def hub(dinov2, monkeypatch):
    """A hub with random weights for DINOv2, which are returned with timm's names."""
    file, state = dinov2
    shorten_encoders(monkeypatch)
    monkeypatch.setattr(encoder_weights, "_download_weights", lambda *_, **__: file)
    monkeypatch.setitem(
        encoder_weights.HUB, ENCODER, encoder_weights.Published("facebook/dinov2-small", weights_hash(file))
    )
    return state


def test_the_head_alone_learns():
    torch.manual_seed(0)
    network = build_video_network(config(pretrained=False, dropout=0.0), 2).train()
    before = {name: value.clone() for name, value in network.state_dict().items()}
    image = torch.zeros(1, 3, 65, 96)
    image[..., 48:] = 1.0
    optimizer, found = build_optimizer(network, OptimizerConfig(lr=1e-2)), []
    for _ in range(6):
        output = network.frame(image)
        assert output.logits.shape == (1, 2, 10, 12)  # half the stride of the patches, whose rows are rounded up
        found.append(F.cross_entropy(F.interpolate(output.logits, (65, 96)), image[:, 0].long()))
        optimizer.zero_grad()
        found[-1].backward()
        optimizer.step()
    assert found[-1] < 0.8 * found[0]
    for name, value in network.state_dict().items():
        assert torch.equal(value, before[name]) == name.startswith("frame.encoder."), name


def test_weights_with_the_names_of_transformers(hub):
    loaded = build_video_network(config(ENCODER), 5).frame.encoder.state_dict()
    assert loaded.keys() == hub.keys()
    assert all(torch.equal(loaded[name], value) for name, value in hub.items())


def test_another_file_than_the_published_one_is_refused(hub, monkeypatch):
    monkeypatch.setitem(encoder_weights.HUB, ENCODER, encoder_weights.Published("facebook/dinov2-small", "0" * 64))
    with pytest.raises(DownloadError, match="has other weights than crossfade expects"):
        build_video_network(config(ENCODER), 5)


def test_a_damaged_download_is_replaced(hub, dinov2, tmp_path, monkeypatch):
    """The cache of Hugging Face finds a damaged file again even if what the cache shows of it is deleted."""
    monkeypatch.undo()
    whole, damaged = dinov2[0], tmp_path / "damaged"
    damaged.write_bytes(whole.read_bytes()[:-1])
    download = Mock(side_effect=lambda *_, force_download=False, **__: str(whole if force_download else damaged))
    monkeypatch.setattr("huggingface_hub.hf_hub_download", download)
    monkeypatch.setitem(
        encoder_weights.HUB, ENCODER, encoder_weights.Published("facebook/dinov2-small", weights_hash(whole))
    )
    assert encoder_weights.hub_weights(ENCODER).keys() == hub.keys()


def test_a_connection_that_breaks_off_is_a_download_that_failed(monkeypatch):
    """Libraries of the network raise errors of their own, which no common class describes."""
    failing = Mock(side_effect=[*[LocalEntryNotFoundError("not there")] * 2, Exception("reset by peer")])
    monkeypatch.setattr("huggingface_hub.hf_hub_download", failing)
    with pytest.raises(DownloadError, match="run this once on a machine with an internet connection"):
        encoder_weights.hub_weights(ENCODER)


def test_without_a_connection_it_says_what_to_do(tmp_path, monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path))
    with pytest.raises(DownloadError, match="run this once on a machine with an internet connection"):
        build_video_network(config(ENCODER), 5)


def test_a_model_folder_without_its_encoder(hub, tmp_path):
    network, space = build_video_network(config(ENCODER), 11).eval(), load_label_space("camvid11")
    save_model(tmp_path / "whole", network, config(ENCODER), space, (64, 96))
    halve_model(tmp_path / "whole", tmp_path / "head", with_encoder=False)
    assert (tmp_path / "head" / WEIGHTS).stat().st_size < 100_000
    image = torch.rand(1, 3, 64, 96)
    with torch.no_grad():
        logits = load_model(tmp_path / "head").network.frame(image).logits
        torch.testing.assert_close(logits, network.frame(image).logits, rtol=0.01, atol=0.01)


def test_a_model_without_its_encoder_is_halved_again(hub, tmp_path):
    network, space = build_video_network(config(ENCODER), 11).eval(), load_label_space("camvid11")
    save_model(tmp_path / "whole", network, config(ENCODER), space, (64, 96))
    halve_model(tmp_path / "whole", tmp_path / "head", with_encoder=False)
    halve_model(tmp_path / "head", tmp_path / "again")
    assert load_model(tmp_path / "again").network.state_dict().keys() == network.state_dict().keys()


def test_an_encoder_beside_merged_classes_is_left_out(hub, tmp_path):
    merged = config(ENCODER).model_copy(
        update={"merging": ClassMerging(classes=11, merged=((0, 1), tuple(range(2, 11))))}
    )
    network = build_video_network(merged, 2)
    save_model(tmp_path / "whole", network, merged, load_label_space("camvid11"), (64, 96))
    halve_model(tmp_path / "whole", tmp_path / "head", with_encoder=False)
    assert (tmp_path / "head" / WEIGHTS).stat().st_size < 100_000


def test_an_encoder_that_learned_is_not_left_out(tmp_path):
    frame = FrameModelConfig(kind="deeplab", pretrained=False, channels=8, skip_channels=4)
    trained = VideoNetworkConfig(frame=frame)
    save_model(tmp_path / "a", build_video_network(trained, 11), trained, load_label_space("camvid11"), (64, 96))
    with pytest.raises(UserError, match="can be downloaded, so it cannot be left out: use --format half"):
        halve_model(tmp_path / "a", tmp_path / "b", with_encoder=False)
