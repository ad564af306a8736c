"""The teacher's encoder in int8 and bfloat16."""

import os
import subprocess
import sys
from contextlib import nullcontext

import numpy as np
import pytest
import torch
from torch import nn

from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frame.plain_vit import block_outputs
from crossfade.models.frozen.features import FeatureCache
from crossfade.models.frozen.precision import Int8Linear, Precision, ReducedEncoder
from crossfade.models.weight_files import module_hash


@pytest.fixture
def model():
    torch.manual_seed(0)
    return FrozenViT(FrozenViTConfig(encoder="test_vit", pretrained=False), 2).eval()


def test_a_huge_token_does_not_round_the_others_away():
    torch.manual_seed(0)
    layer, tokens = nn.Linear(64, 32), torch.randn(2, 10, 64)
    tokens[0, 0] *= 1000
    tokens[1, 1] = 0
    exact, reduced = layer(tokens), Int8Linear(layer, 7)(tokens)
    assert ((reduced - exact).norm(dim=2) / exact.norm(dim=2)).max() < 0.02


@pytest.mark.parametrize(
    "precision", [Precision(True, False, 7), Precision(False, True), Precision(True, True, 7)], ids=str
)
def test_features_stay_close_and_the_model_stays_unchanged(model, precision):
    frame, weights = torch.rand(1, 3, 32, 48), module_hash(model)
    exact, reduced = ReducedEncoder(model, Precision())(frame), ReducedEncoder(model, precision)(frame)
    assert 0 < (reduced - exact).norm() / exact.norm() < 0.05
    assert module_hash(model) == weights


def test_features_of_another_precision_are_cached_apart(model, tmp_path):
    image = np.random.default_rng(0).integers(0, 255, (32, 48, 3), np.uint8)
    for precision in (Precision(), Precision(int8=True), Precision(int8=True, weight_bits=7)):
        FeatureCache(model, tmp_path, precision).of(image)
    assert len(list(tmp_path.iterdir())) == 3


def test_only_instructions_that_the_cpu_has_are_used(monkeypatch):
    monkeypatch.setattr(torch.cpu, "get_capabilities", lambda: {"avx2": True})
    assert Precision.fastest(torch.device("cpu")).int8
    assert not Precision.fastest(torch.device("cpu")).bf16
    monkeypatch.setattr(torch.cuda, "device", nullcontext)
    for title, gpu, name in (
        ("NVIDIA GeForce GTX 1080", (6, 1), "fp32"),
        ("Tesla V100-SXM2-16GB", (7, 0), "fp16"),
        ("Tesla T4", (7, 5), "fp16"),
        ("NVIDIA GeForce GTX 1660 Ti", (7, 5), "fp32"),
        ("NVIDIA T400 4GB", (7, 5), "fp32"),
        ("NVIDIA A100-SXM4-40GB", (8, 0), "bf16"),
    ):
        monkeypatch.setattr(torch.cuda, "get_device_name", lambda title=title: title)
        monkeypatch.setattr(torch.cuda, "get_device_capability", lambda gpu=gpu: gpu)
        monkeypatch.setattr(torch.cuda, "is_bf16_supported", lambda including_emulation, gpu=gpu: gpu >= (8, 0))
        assert str(Precision.fastest(torch.device("cuda"))) == name
    monkeypatch.setattr(torch.cpu, "get_capabilities", lambda: {"neon": True})
    assert Precision.fastest(torch.device("cpu")) == Precision()


def test_weights_have_seven_bits_where_products_of_eight_overflow():
    """Without VNNI, which this variable hides from oneDNN but not from torch, sums of two products saturate."""
    program = (
        "import torch; from crossfade.models.frozen.precision import Int8Linear, Precision; "
        "bits = Precision.fastest(torch.device('cpu')).weight_bits; "
        "layer, tokens = torch.nn.Linear(384, 300), torch.randn(300, 384).sign(); "
        "print(bits, float((Int8Linear(layer, bits)(tokens) - layer(tokens)).abs().max().detach()) < 0.05)"
    )
    limited = os.environ | {"ONEDNN_MAX_CPU_ISA": "AVX2"}
    assert subprocess.check_output([sys.executable, "-c", program], env=limited, text=True).split() == ["7", "True"]


def test_the_first_block_is_not_quantized(model):
    frame, precision = torch.rand(1, 3, 32, 48), Precision(True, False, 7)
    exact, reduced = ReducedEncoder(model, Precision()).model, ReducedEncoder(model, precision).model
    first, second = zip(*(block_outputs(each.encoder, frame, [0, 1]) for each in (exact, reduced)), strict=True)
    assert torch.equal(*first)
    assert not torch.equal(*second)
