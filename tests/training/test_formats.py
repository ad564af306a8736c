"""One switch turns all lower number formats off, and a training names those that it uses."""

from contextlib import nullcontext

import pytest
import torch
from helpers.toy_training import toy_method

from crossfade.models.frozen.precision import FastestProducts, Precision
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.trainer import Trainer

INT8 = "int8 with weights of 7 bits"


@pytest.mark.parametrize(("precision", "steps"), [("fastest", INT8), ("bf16", "bf16"), ("fp32", "fp32")])
def test_the_switch_overrides_every_precision(precision, steps, monkeypatch):
    monkeypatch.setattr(torch.cpu, "get_capabilities", lambda: {"avx2": True, "avx512_bf16": True})
    monkeypatch.setattr(torch.backends.cpu, "get_cpu_capability", lambda: "AVX512")
    monkeypatch.setattr(torch.backends.mkldnn, "is_available", lambda: True)
    monkeypatch.setattr("crossfade.models.frozen.precision._multiplies_exactly", lambda bits: bits == 7)
    trainer = Trainer(TrainingConfig(precision=precision), Runtime(device="cpu"))
    method = toy_method()
    assert trainer.precision(method)["steps"] == steps.replace(INT8, "fp32")  # nothing is frozen
    method.network.frozen = torch.nn.Linear(4, 4).requires_grad_(False)
    assert trainer.precision(method) == {"steps": steps, "features": f"{INT8} and bf16"}
    monkeypatch.setenv("CROSSFADE_FLOAT32", "on")
    assert trainer.precision(method) == {"steps": "fp32", "features": "fp32"}
    assert Precision.fastest(torch.device("cuda")) == Precision()


@pytest.mark.parametrize("has_bf16", [True, False])
def test_layers_that_learn_use_bfloat16_only_on_a_cpu_that_has_it(has_bf16, monkeypatch):
    monkeypatch.setattr(Precision, "fastest", lambda device: Precision(bf16=has_bf16))
    torch.manual_seed(0)
    network = torch.nn.Sequential(torch.nn.Linear(32, 32), torch.nn.Linear(32, 32, bias=False))
    tokens, products = torch.randn(8, 32), FastestProducts(network)

    def results(context):
        with context:
            output = network(tokens)
        return output, *torch.autograd.grad(output.square().mean(), network.parameters())

    assert products.precision == Precision(bf16=has_bf16)
    for fast, exact in zip(results(products), results(nullcontext()), strict=True):
        assert fast.dtype == torch.float32
        assert torch.equal(fast, exact) != has_bf16
        assert (fast - exact).norm() < 0.02 * exact.norm()


def test_a_training_names_bfloat16_if_a_linear_layer_learns(monkeypatch):
    monkeypatch.setattr(Precision, "fastest", lambda device: Precision(bf16=True))
    method = toy_method()
    method.network.learning = torch.nn.Linear(4, 4)
    assert Trainer(TrainingConfig(precision="fastest"), Runtime(device="cpu")).precision(method)["steps"] == "bf16"
