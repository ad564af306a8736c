"""One switch turns all lower number formats off, and a training names those that it uses."""

import pytest
import torch
from helpers.toy_training import toy_method

from crossfade.frozen.precision import Precision
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.trainer import Trainer

INT8 = "int8 with weights of 7 bits"


@pytest.mark.parametrize(("precision", "steps"), [("fastest", INT8), ("bf16", "bf16"), ("fp32", "fp32")])
def test_the_switch_overrides_every_precision(precision, steps, monkeypatch):
    monkeypatch.setattr(torch.cpu, "get_capabilities", lambda: {"avx2": True, "avx512_bf16": True})
    monkeypatch.setattr(torch.backends.cpu, "get_cpu_capability", lambda: "AVX512")
    monkeypatch.setattr(torch.backends.mkldnn, "is_available", lambda: True)
    monkeypatch.setattr("crossfade.frozen.precision._multiplies_exactly", lambda bits: bits == 7)
    trainer = Trainer(TrainingConfig(precision=precision), Runtime(device="cpu"))
    method = toy_method()
    assert trainer.precision(method)["steps"] == steps.replace(INT8, "fp32")  # nothing is frozen
    method.network.frozen = torch.nn.Linear(4, 4).requires_grad_(False)
    assert trainer.precision(method) == {"steps": steps, "features": f"{INT8} and bf16"}
    monkeypatch.setenv("CROSSFADE_FLOAT32", "on")
    assert trainer.precision(method) == {"steps": "fp32", "features": "fp32"}
    assert Precision.fastest(torch.device("cuda")) == Precision()
